{{- if .Values.backup.target }}
{{- $backup := .Values.backup }}
{{- $certificate := include "seedlog.certificate" . }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- /* The name of a CronJob has at most 52 characters. */}}
  name: {{ include "seedlog.fullname" . | trunc 45 | trimSuffix "-" }}-backup
  labels:
    {{- include "seedlog.labels" . | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A backup continues where an interrupted one stopped.
      backoffLimit: 2
      template:
        metadata:
          labels:
            {{- include "seedlog.backupSelector" . | nindent 12 }}
        spec:
          restartPolicy: Never
          serviceAccountName: {{ include "seedlog.serviceAccount" . }}
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            {{- toYaml .Values.podSecurityContext | nindent 12 }}
          {{- with .Values.imagePullSecrets }}
          imagePullSecrets:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.nodeSelector }}
          nodeSelector:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.tolerations }}
          tolerations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          containers:
            - name: backup
              image: {{ include "seedlog.image" . }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args:
                - backup
                - create
                - {{ $backup.target | quote }}
                - --alert-after={{ $backup.alertAfter }}
                - --addr={{ include "seedlog.fullname" . }}:8400
              securityContext:
                {{- toYaml .Values.securityContext | nindent 16 }}
              {{- with $backup.resources }}
              resources:
                {{- toYaml . | nindent 16 }}
              {{- end }}
              {{- with $backup.existingSecret }}
              envFrom:
                - secretRef:
                    name: {{ . }}
              {{- end }}
              {{- if or $certificate $backup.caConfigMap }}
              env:
                {{- if $certificate }}
                {{- include "seedlog.clientEnv" . | nindent 16 }}
                {{- end }}
                {{- if $backup.caConfigMap }}
                - name: SSL_CERT_FILE
                  value: /etc/bucket/ca.crt
                {{- end }}
              {{- end }}
              volumeMounts:
                {{- if $certificate }}
                - name: certificate
                  mountPath: /etc/seedlog
                  readOnly: true
                {{- end }}
                {{- if $backup.caConfigMap }}
                - name: bucket-ca
                  mountPath: /etc/bucket
                  readOnly: true
                {{- end }}
                {{- if $backup.existingClaim }}
                - name: backup
                  mountPath: /backup
                {{- end }}
          volumes:
            {{- if $certificate }}
            - name: certificate
              secret:
                secretName: {{ $certificate }}
                defaultMode: 0440
            {{- end }}
            {{- with $backup.caConfigMap }}
            - name: bucket-ca
              configMap:
                name: {{ . }}
            {{- end }}
            {{- with $backup.existingClaim }}
            - name: backup
              persistentVolumeClaim:
                claimName: {{ . }}
            {{- end }}
{{- end }}
