{{- with .Values.service.externalType }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "seedlog.fullname" $ }}-external
  labels:
    {{- include "seedlog.labels" $ | nindent 4 }}
  {{- with $.Values.service.lbAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ . }}
  {{- with $.Values.service.lbSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    {{- include "seedlog.selector" $ | nindent 4 }}
  ports:
    - name: grpc
      port: 8400
      targetPort: grpc
{{- end }}
