# All values of the chart with their defaults. `helm install --namespace` chooses the namespace. One release serves all
# namespaces of the Kubernetes cluster.

# Metacontroller (https://metacontroller.github.io/metacontroller) creates the services.
metacontroller:
  image: ghcr.io/metacontroller/metacontroller:v4.17.2
  resources:
    requests: { cpu: 50m, memory: 64Mi }
    limits: { memory: 256Mi }

# `seedlog k8s-hook` tells it which ones.
hook:
  image:
    repository: seedlog
    # The default is the chart's appVersion.
    tag: ""
  resources:
    requests: { cpu: 10m, memory: 16Mi }
    limits: { memory: 128Mi }

imagePullSecrets: []
nodeSelector: {}
tolerations: []
