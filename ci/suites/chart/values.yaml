# The sets of values with which the tests render each chart, and the values that a chart must refuse, each with a part
# of the error message.
seedlog:
  valid:
    without TLS: { insecure: true }
    one node: { insecure: true, replicaCount: 1 }
    five nodes: { insecure: true, replicaCount: 5, persistence: { size: 1Ti, storageClass: fast } }
    other names:
      insecure: true
      nameOverride: log
      image: { repository: registry.example/seedlog, tag: 1.2.3, pullPolicy: Always }
    a long name: { insecure: true, fullnameOverride: a-name-that-is-so-long-that-kubernetes-refuses-it-for-a-service }
    settings: &settings
      insecure: true
      config: { dead-server-grace: 7d, heartbeat-ms: 300, segment-bytes-max: 16MiB, scrub-rate: "0", log: debug, trace-ratio: 0.05 }
      extraEnv: [{ name: SEEDLOG_HTTP_ADDR, value: "[::]:8080" }]
      httpHosts: [log.example.org]
    TLS from a Secret: &tls { tls: { existingSecret: my-certificate }, gossip: { existingSecret: my-gossip-key } }
    TLS from cert-manager: &cert-manager
      tls: { issuerRef: { name: my-ca, kind: ClusterIssuer, group: cert-manager.io } }
      gossip: { existingSecret: my-gossip-key }
    passwords: { <<: *tls, passwords: true }
    tokens:
      <<: *tls
      oidc: &oidc { issuer: "https://login.example.org/realms/shop", audience: [seedlog], caFile: /mnt/issuer/ca.crt }
      mounts: { issuer: { configMap: { name: issuer-ca } } }
    tokens with keys from a file:
      <<: *tls
      oidc:
        issuer: https://login.example.org
        audience: [seedlog, "api://log"]
        audienceClaim: client_id
        userClaim: name
        keys: /mnt/issuer/keys.json
        shareUserNames: true
      mounts: { issuer: { configMap: { name: issuer-keys } } }
    a schema registry:
      insecure: true
      config:
        schema-registry: https://registry.example.org
        schema-registry-credentials-file: /mnt/registry/login
        schema-registry-ca-file: /mnt/registry-ca/ca.crt
      mounts: { registry: { secret: { secretName: registry } }, registry-ca: { configMap: { name: cas } } }
    encrypted gossip without TLS: { insecure: true, gossip: { existingSecret: my-gossip-key } }
    a service per pod from Metacontroller:
      insecure: true
      service: { lb: true, lbMode: metacontroller, insecure: true }
    a service per pod from Helm: &outside
      insecure: true
      service:
        lb: true
        insecure: true
        lbDomain: log.example.org
        lbAnnotations: { example.org/kind: internal }
        lbSourceRanges: [192.0.2.0/24, "2001:db8::/32"]
    TLS for clients outside: { <<: [*cert-manager, *outside], replicaCount: 5 }
    one address: { <<: *cert-manager, service: { type: LoadBalancer, address: "log.example.org:8400" } }
    an external service: { <<: *cert-manager, service: { externalType: LoadBalancer, address: "log.example.org:8400" } }
    a single port: { <<: *tls, service: { lb: true, lbDomain: log.example.org, singlePort: true } }
    a shared service for the bootstrap: { <<: *tls, service: { type: LoadBalancer, lb: true, lbDomain: log.example.org } }
    a proxy in front of the main service: { <<: *tls, service: { address: "log.example.org:8400" } }
    all load balancers:
      <<: *tls
      service: { type: LoadBalancer, externalType: LoadBalancer, lb: true, lbSourceRanges: [192.0.2.0/24] }
    one IP address: { <<: *cert-manager, service: { type: NodePort, address: "192.0.2.1:30400" } }
    a node port: { insecure: true, service: { type: NodePort, insecure: true, annotations: { example.org/a: b } } }
    monitoring:
      insecure: true
      serviceMonitor: { enabled: true, labels: { release: prometheus } }
      prometheusRule: { enabled: true }
    backups to a volume: { insecure: true, backup: { target: "/backup/{month}", existingClaim: backups } }
    backups to a bucket:
      <<: *tls
      fullnameOverride: a-name-that-is-so-long-that-kubernetes-refuses-it-for-a-cron-job
      backup: { target: "s3://bucket/{month}", existingSecret: aws, caConfigMap: cas, schedule: "@daily", alertAfter: 26h }
    backups to a bucket without TLS: { insecure: true, backup: { target: "s3://bucket/a", existingSecret: aws } }
    tiered storage: { insecure: true, tier: { url: "s3://bucket/tier", existingSecret: aws, caConfigMap: cas } }
    racks: { insecure: true, racks: [eu-1a, "2", "no"] }
    placement:
      insecure: true
      spread: { nodes: DoNotSchedule, zones: DoNotSchedule }
      nodeSelector: { disk: ssd }
      tolerations: [{ key: dedicated, operator: Exists }]
      affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [] } }
      priorityClassName: high
      imagePullSecrets: [{ name: registry }]
    a cluster that chooses the user:
      insecure: true
      podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null }
    nothing optional:
      insecure: true
      networkPolicy: { enabled: false }
      podDisruptionBudget: { enabled: false }
      serviceAccount: { create: false }
      resources: null
    clients of two namespaces:
      insecure: true
      networkPolicy:
        from:
          - podSelector: {}
          - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: web } }
    everything: { <<: [*settings, *tls, *outside], podLabels: { a: b }, podAnnotations: { c: d }, racks: [a, b, c] }
  refused:
    - [{}, "enable TLS, or set insecure=true"]
    - [{ service: { type: NodePort, insecure: true } }, "enable TLS, or set insecure=true"]
    - [{ <<: *tls, service: { type: NodePort, lbSourceRanges: [192.0.2.0/24] } }, "cannot restrict a node port"]
    - [{ <<: *tls, service: { externalType: NodePort, lbSourceRanges: [192.0.2.0/24] } }, "cannot restrict a node port"]
    - [{ insecure: true, service: { externalType: LoadBalancer } }, "enable TLS, or set service.insecure"]
    - [{ insecure: true, racks: [a, b] }, "racks needs an entry for each"]
    - [{ replicaCount: 0 }, "replicaCount: Must be greater than or equal to 1"]
    - [{ replicas: 5 }, "Additional property replicas is not allowed"]
    - [{ config: { segment-size: 1MiB } }, "config: Additional property segment-size is not allowed"]
    - [{ config: { heartbeat-ms: 1 } }, "config.heartbeat-ms: Must be greater than or equal to 10"]
    - [{ image: { pullPolicy: Sometimes } }, 'must be one of the following: "Always", "IfNotPresent", "Never"']
    - [{ persistence: { size: 10GB } }, "persistence.size: Does not match pattern"]
    - [{ service: { lbMode: helm } }, 'must be one of the following: "metacontroller", "static"']
    - [{ service: { address: log.example.org } }, "service.address: Does not match pattern"]
    - [{ insecure: true, service: { lb: true } }, "enable TLS, or set service.insecure"]
    - [{ insecure: true, service: { type: NodePort } }, "enable TLS, or set service.insecure"]
    - [{ service: { address: "a.org:1", lb: true, lbDomain: b.org } }, "Set service.address or service.lbDomain"]
    - [{ backup: { target: /backup/a } }, "set backup.existingClaim"]
    - [{ backup: { target: /tmp/a, existingClaim: a } }, "backup.target: Does not match pattern"]
    - [{ passwords: true }, "Passwords need TLS"]
    - [{ insecure: true, oidc: *oidc }, "Tokens need TLS"]
    - [{ <<: *tls, oidc: { <<: *oidc, audience: [] } }, "Set both oidc.issuer and oidc.audience"]
    - [{ <<: *tls, oidc: { <<: *oidc, issuer: "" } }, "Set both oidc.issuer and oidc.audience"]
    - [{ <<: *tls, oidc: { <<: *oidc, caFile: "" } }, "The image has no CAs"]
    - [{ <<: *tls, oidc: { <<: *oidc, keys: /mnt/issuer/keys.json } }, "set either oidc.caFile or oidc.keys"]
    - [{ oidc: { keys: "http://login.example.org/keys" } }, "oidc.keys: Does not match pattern"]
    - [{ mounts: { ../etc: { secret: { secretName: a } } } }, "Does not match pattern"]
    - [{ tls: { existingSecret: a } }, "set gossip.existingSecret to a Secret with gossip.key"]
    - [{ tls: { existingSecret: a, issuerRef: { name: b } }, gossip: { existingSecret: c } }, "not both"]
metacontroller:
  valid:
    defaults: {}
    other images:
      metacontroller: { image: registry.example/metacontroller:v4.17.2 }
      hook: { image: { repository: registry.example/seedlog, tag: 1.2.3 } }
      imagePullSecrets: [{ name: registry }]
      nodeSelector: { disk: ssd }
      tolerations: [{ key: dedicated, operator: Exists }]
  refused:
    - [{ image: a }, "Additional property image is not allowed"]
    - [{ hook: { image: a } }, "hook.image: Invalid type"]
