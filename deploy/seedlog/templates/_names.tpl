{{- define "seedlog.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- $both := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- /* The name of a service has at most 63 characters, also with `-headless` or `-external`. */ -}}
{{- default $both .Values.fullnameOverride | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "seedlog.headless" -}}
{{ include "seedlog.fullname" . }}-headless
{{- end -}}

{{- /* The DNS domain of the pods, relative to that of the Kubernetes cluster, which the chart need not know. */ -}}
{{- define "seedlog.podDomain" -}}
{{ include "seedlog.headless" . }}.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "seedlog.selector" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- /* The pods of the backup have another name, so that the services and the disruption budget do not select them. */ -}}
{{- define "seedlog.backupSelector" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride }}-backup
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "seedlog.labels" -}}
{{ include "seedlog.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "seedlog.image" -}}
{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}
{{- end -}}

{{- define "seedlog.serviceAccount" -}}
{{- $created := .Values.serviceAccount.create | ternary (include "seedlog.fullname" .) "default" -}}
{{ default $created .Values.serviceAccount.name }}
{{- end -}}

{{- /* The Secret with the certificate. Empty without TLS. */ -}}
{{- define "seedlog.certificate" -}}
{{- if .Values.tls.existingSecret -}}
{{ .Values.tls.existingSecret }}
{{- else if .Values.tls.issuerRef -}}
{{ include "seedlog.fullname" . }}-tls
{{- end -}}
{{- end -}}

{{- /* The nodes' `advertise-client-addr`. Empty if external clients have no addresses. */ -}}
{{- define "seedlog.externalAddress" -}}
{{- if .Values.service.address -}}
{{ .Values.service.address }}
{{- else if and .Values.service.lb .Values.service.lbDomain -}}
{name}.{{ .Values.service.lbDomain }}:8400
{{- end -}}
{{- end -}}

{{- /* The nodes' `external-port`. Empty if external clients may arrive through the service for internal ones. */ -}}
{{- define "seedlog.externalPort" -}}
{{- $service := .Values.service -}}
{{- $hasOwnServices := or (and $service.externalType $service.address) (and $service.lb $service.lbDomain) -}}
{{- if and $hasOwnServices (eq $service.type "ClusterIP") (not $service.singlePort) -}}
8403
{{- end -}}
{{- end -}}

{{- /* The names of the service for clients. */ -}}
{{- define "seedlog.serviceNames" -}}
{{- $name := include "seedlog.fullname" . -}}
- {{ $name }}
- {{ $name }}.{{ .Release.Namespace }}
- {{ $name }}.{{ .Release.Namespace }}.svc
- {{ $name }}.{{ .Release.Namespace }}.svc.cluster.local
{{- end -}}

{{- /* With TLS: the certificate for commands that run in a pod. */ -}}
{{- define "seedlog.clientEnv" -}}
- name: SEEDLOG_TLS_CERT
  value: /etc/seedlog/tls.crt
- name: SEEDLOG_TLS_KEY
  value: /etc/seedlog/tls.key
- name: SEEDLOG_TLS_CA
  value: /etc/seedlog/ca.crt
{{- end -}}
