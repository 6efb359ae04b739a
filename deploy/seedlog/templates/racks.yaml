{{- /* All pods have the same environment, so each reads its rack from the configuration file with its name. */ -}}
{{- with .Values.racks }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "seedlog.fullname" $ }}-racks
  labels:
    {{- include "seedlog.labels" $ | nindent 4 }}
data:
  {{- range $i, $rack := . }}
  {{ include "seedlog.fullname" $ }}-{{ $i }}.yaml: |
    rack: {{ $rack | quote }}
  {{- end }}
{{- end }}
