apiVersion: metacontroller.k8s.io/v1alpha1
kind: DecoratorController
metadata:
  name: seedlog-service-per-pod
  labels:
    {{- include "metacontroller.labels" . | nindent 4 }}
spec:
  # Metacontroller does not notice when a service that it does not own is deleted, as after a change of lbMode. Without
  # this setting, it takes up to 30 minutes to create its own service of that name.
  resyncPeriodSeconds: 30
  resources:
    - apiVersion: apps/v1
      resource: statefulsets
      ignoreStatusChanges: true
      annotationSelector:
        matchExpressions:
          - key: seedlog/service-per-pod
            operator: Exists
  attachments:
    - apiVersion: v1
      resource: services
      updateStrategy:
        method: InPlace
  hooks:
    {{- range list "sync" "finalize" }}
    {{ . }}:
      webhook:
        url: http://{{ $.Release.Name }}-hook.{{ $.Release.Namespace }}.svc/{{ . }}
        timeout: 10s
    {{- end }}
