# The three nodes of ../compose.yaml, and a Prometheus that watches them. Build seedlog's image first: ci/image
#
#   docker-compose -f deploy/compose.yaml -f deploy/observability/compose.yaml up -d
#
# Prometheus then shows the nodes and the alerts at http://localhost:9090. It accepts requests from anyone, so its port
# is published on loopback only.
services:
  prometheus:
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yaml]
    volumes: ["./observability:/etc/prometheus:ro", "metrics:/prometheus"]
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]
    depends_on: [seedlog-1, seedlog-2, seedlog-3]

volumes:
  metrics:
