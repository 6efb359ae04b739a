apiVersion: v2
name: seedlog
description: A replicated commit log
type: application
version: 0.4.0-dev
# The version of seedlog, and the default tag of the image.
appVersion: 0.4.0-dev
kubeVersion: ">=1.25.0-0"
keywords: [log, raft, replication]
