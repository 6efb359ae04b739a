apiVersion: v1
kind: Service
metadata:
  name: {{ include "seedlog.headless" . }}
  labels:
    {{- include "seedlog.labels" . | nindent 4 }}
    # The ServiceMonitor selects this service.
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  # The nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "seedlog.selector" . | nindent 4 }}
  ports:
    - name: grpc
      port: 8400
      targetPort: 8400
    - name: gossip
      port: 8401
      targetPort: gossip
      protocol: UDP
    - name: http
      port: 8080
      targetPort: http
