# A cluster of three nodes that find each other by name. Build the image first: ci/image
#
#   docker-compose -f deploy/compose.yaml up -d
#   curl -X POST localhost:8080 -d '{"record":{"value":"TGV0J3MgR28gIzEK"}}'
#   curl -X GET  localhost:8100 -d '{"offset":0}'
#   kcat -C -b 127.0.0.1:8400 -t default -e          (in another container of this network: -b seedlog-1:8400)
#   docker-compose -f deploy/compose.yaml exec seedlog-1 /seedlog cluster nodes
#   docker-compose -f deploy/compose.yaml down       (with -v, this also deletes the records)
#
# These nodes use no TLS, so anyone who reaches a port can read and write. The ports are published on loopback only.
x-node: &node
  image: ${SEEDLOG_IMAGE:-seedlog:dev}
  user: "65532:65532"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # The node finishes the records in flight, which takes a few seconds at most.
  stop_grace_period: 30s

x-environment: &environment
  SEEDLOG_INSECURE: "true"
  # The nodes create the cluster once all three are present. If the volume already holds a log, this has no effect.
  SEEDLOG_BOOTSTRAP_EXPECT: seedlog-1,seedlog-2,seedlog-3
  SEEDLOG_START_JOIN_ADDRS: seedlog-1:8401,seedlog-2:8401,seedlog-3:8401
  # Clients on this machine arrive at the external port, and learn the published addresses. Other containers of this
  # network use port 8400, and learn the names of the services.
  SEEDLOG_EXTERNAL_PORT: "8403"
  SEEDLOG_ADVERTISE_CLIENT_ADDR: "seedlog-1=127.0.0.1:${SEEDLOG_RPC_1:-8400},\
    seedlog-2=127.0.0.1:${SEEDLOG_RPC_2:-8410},\
    seedlog-3=127.0.0.1:${SEEDLOG_RPC_3:-8420}"

services:
  seedlog-1:
    <<: *node
    environment: { <<: *environment, SEEDLOG_NODE_NAME: seedlog-1, SEEDLOG_ADVERTISE_HOST: seedlog-1 }
    volumes: ["data-1:/data"]
    ports: ["127.0.0.1:${SEEDLOG_HTTP_1:-8080}:8080", "127.0.0.1:${SEEDLOG_RPC_1:-8400}:8403"]
  seedlog-2:
    <<: *node
    environment: { <<: *environment, SEEDLOG_NODE_NAME: seedlog-2, SEEDLOG_ADVERTISE_HOST: seedlog-2 }
    volumes: ["data-2:/data"]
    ports: ["127.0.0.1:${SEEDLOG_HTTP_2:-8090}:8080", "127.0.0.1:${SEEDLOG_RPC_2:-8410}:8403"]
  seedlog-3:
    <<: *node
    environment: { <<: *environment, SEEDLOG_NODE_NAME: seedlog-3, SEEDLOG_ADVERTISE_HOST: seedlog-3 }
    volumes: ["data-3:/data"]
    ports: ["127.0.0.1:${SEEDLOG_HTTP_3:-8100}:8080", "127.0.0.1:${SEEDLOG_RPC_3:-8420}:8403"]

volumes:
  data-1:
  data-2:
  data-3:
