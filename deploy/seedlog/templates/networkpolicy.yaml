{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "seedlog.fullname" . }}
  labels:
    {{- include "seedlog.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "seedlog.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "seedlog.selector" . | nindent 14 }}
      ports:
        - port: gossip
          protocol: UDP
        - port: 8400
    {{- if .Values.backup.target }}
    - from:
        - podSelector:
            matchLabels:
              {{- include "seedlog.backupSelector" . | nindent 14 }}
      ports:
        - port: 8400
    {{- end }}
    {{- with .Values.networkPolicy.from }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: 8400
        - port: http
    {{- end }}
    {{- if or .Values.service.lb .Values.service.address .Values.service.externalType }}
    # Clients outside the Kubernetes cluster, at the load balancers. During an upgrade, the pods differ in their ports.
    - ports:
        - port: 8400
        - port: 8403
    {{- end }}
    {{- if include "seedlog.certificate" . }}
    # With TLS, this port has only health checks and metrics. They name topics and groups, so only pods may connect.
    - from:
        - namespaceSelector: {}
      ports:
        - port: http
    {{- end }}
{{- end }}
