# The pod in which the tests run client commands.
apiVersion: v1
kind: Pod
metadata: { name: client }
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: client
      image: seedlog:test
      # This command only keeps the container running. The image has no `sleep`.
      args: [k8s-hook, --listen, "127.0.0.1:8080"]
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      env:
        - { name: SEEDLOG_ADDR, value: "log-seedlog:8400" }
        - { name: SEEDLOG_TLS_CERT, value: /certs/tls.crt }
        - { name: SEEDLOG_TLS_KEY, value: /certs/tls.key }
        - { name: SEEDLOG_TLS_CA, value: /certs/ca.crt }
      volumeMounts: [{ name: certs, mountPath: /certs }]
  volumes: [{ name: certs, secret: { secretName: root-client } }]
