# `helm test` asks through the service for clients, and with the cluster's TLS, whether the cluster serves reads. The
# command waits for a leader and changes nothing.
{{- $certificate := include "seedlog.certificate" . }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "seedlog.fullname" . }}-test
  labels:
    app.kubernetes.io/managed-by: {{ .Release.Service }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: test
      image: {{ include "seedlog.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [consume, --count, "1", --timeout, 1m, --addr, "{{ include "seedlog.fullname" . }}:8400"]
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      {{- if $certificate }}
      env:
        {{- include "seedlog.clientEnv" . | nindent 8 }}
      volumeMounts:
        - name: certificate
          mountPath: /etc/seedlog
          readOnly: true
      {{- end }}
  {{- if $certificate }}
  volumes:
    - name: certificate
      secret:
        secretName: {{ $certificate }}
        defaultMode: 0440
  {{- end }}
