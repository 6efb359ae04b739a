# The settings of the seedlog node on this machine. Apply a change with: systemctl restart seedlog
#
# `seedlog agent --help` describes all settings. This command shows their values:
# seedlog agent --config-file /etc/seedlog/agent.yaml --print-config

data-dir: /var/lib/seedlog

# Starts a single-node cluster if the data directory is empty. The node listens on loopback only.
bootstrap: true

# For a cluster of three, replace `bootstrap` with these settings before the first start. Give each node its own name
# and address:
#
# node-name: a
# bind-addr: 10.0.0.1:8401
# http-addr: 10.0.0.1:8080
# bootstrap-expect: [a, b, c]
# start-join-addrs: ["10.0.0.1:8401", "10.0.0.2:8401", "10.0.0.3:8401"]
#
# A node that other machines can reach needs TLS, or `insecure: true`. `seedlog certs init` creates these files:
#
# server-tls-cert-file: /etc/seedlog/server.pem
# server-tls-key-file: /etc/seedlog/server-key.pem
# server-tls-ca-file: /etc/seedlog/ca.pem
# gossip-key-file: /etc/seedlog/gossip.key
# acl-model-file: /etc/seedlog/model.conf
# acl-policy-file: /etc/seedlog/policy.csv

# The bucket for tiered storage, the same on all nodes. Put its credentials into /etc/seedlog/agent.env.
# tier: s3://my-archive/tier
