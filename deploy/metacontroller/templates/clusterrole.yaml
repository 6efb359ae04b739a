# Metacontroller watches all namespaces. It may change services, and of a StatefulSet it changes the finalizer.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ .Release.Name }}
  labels:
    {{- include "metacontroller.labels" . | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, update]
  - apiGroups: [apps]
    resources: [statefulsets/finalizers]
    verbs: [update]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, update, patch, delete]
  # Metacontroller caches the namespaces even if no controller uses them, and keeps logging errors if it cannot.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  - apiGroups: [metacontroller.k8s.io]
    resources: [decoratorcontrollers, compositecontrollers, controllerrevisions]
    verbs: [get, list, watch]
  - apiGroups: [metacontroller.k8s.io]
    resources: [decoratorcontrollers]
    verbs: [update, patch]
