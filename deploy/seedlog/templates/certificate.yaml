{{- with .Values.tls.issuerRef }}
{{- $outside := $.Values.service.address | default "" | splitList ":" | first }}
{{- $isIp := regexMatch "^[0-9.]+$" $outside }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "seedlog.fullname" $ }}
  labels:
    {{- include "seedlog.labels" $ | nindent 4 }}
spec:
  secretName: {{ include "seedlog.certificate" $ }}
  issuerRef:
    {{- toYaml . | nindent 4 }}
  # The access control list knows the nodes by this name.
  commonName: server
  usages: [server auth, client auth]
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
  dnsNames:
    - "*.{{ include "seedlog.podDomain" $ }}"
    {{- include "seedlog.serviceNames" $ | nindent 4 }}
    {{- with $.Values.service.lbDomain }}
    - "*.{{ . }}"
    {{- end }}
    {{- if and $outside (not $isIp) }}
    - {{ $outside | quote }}
    {{- end }}
    - localhost
  ipAddresses:
    - 127.0.0.1
    {{- if $isIp }}
    - {{ $outside }}
    {{- end }}
{{- end }}
