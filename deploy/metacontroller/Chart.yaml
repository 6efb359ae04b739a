apiVersion: v2
name: metacontroller
description: Creates a Kubernetes service for each pod of seedlog
type: application
version: 0.4.0-dev
# The version of seedlog, and the default tag of its image.
appVersion: 0.4.0-dev
kubeVersion: ">=1.25.0-0"
