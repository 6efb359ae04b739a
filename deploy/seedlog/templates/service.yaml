apiVersion: v1
kind: Service
metadata:
  name: {{ include "seedlog.fullname" . }}
  labels:
    {{- include "seedlog.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if and .Values.service.lbSourceRanges (eq .Values.service.type "LoadBalancer") }}
  loadBalancerSourceRanges:
    {{- toYaml .Values.service.lbSourceRanges | nindent 4 }}
  {{- end }}
  selector:
    {{- include "seedlog.selector" . | nindent 4 }}
  ports:
    - name: grpc
      port: 8400
      targetPort: 8400
    {{- /* This port needs no login. Without TLS, checks.yaml demands service.insecure for the other types. */}}
    {{- if or (eq .Values.service.type "ClusterIP") (not (include "seedlog.certificate" .)) }}
    - name: http
      port: 8080
      targetPort: http
    {{- end }}
