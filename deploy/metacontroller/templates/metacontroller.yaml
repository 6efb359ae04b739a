apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "metacontroller.labels" . | nindent 4 }}
spec:
  replicas: 1
  # Two of them would create and delete the same services.
  strategy:
    type: Recreate
  selector:
    matchLabels: &selector
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: metacontroller
  template:
    metadata:
      labels: *selector
    spec:
      serviceAccountName: {{ .Release.Name }}
      {{- include "metacontroller.pod" . | nindent 6 }}
      containers:
        - name: metacontroller
          image: {{ .Values.metacontroller.image }}
          # The image has no entry point.
          command: [/usr/bin/metacontroller]
          args: [--discovery-interval=20s, --health-probe-bind-address=:8081]
          {{- include "metacontroller.container" . | nindent 10 }}
          ports:
            - name: health
              containerPort: 8081
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
          resources:
            {{- toYaml .Values.metacontroller.resources | nindent 12 }}
