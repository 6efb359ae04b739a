# The image contains one static binary and nothing else: no shell, no libc, no user database. `ci/image` builds the
# binary with cargo, without network access, and then this image. The build context holds:
#
#   ARCH/seedlog       the static binary for amd64 or arm64; tests also use a debug build, with its libraries in ARCH/
#   ARCH/tmp/          an empty directory that every user may write, for the data of `seedlog dev`
#   data/              an empty directory, so that a new volume belongs to the user below
FROM scratch
# `ci/image` adds the version, the commit and the commit's time.
LABEL org.opencontainers.image.title="seedlog" \
      org.opencontainers.image.description="A Kafka-compatible broker" \
      org.opencontainers.image.licenses="Apache-2.0"
ARG TARGETARCH
COPY $TARGETARCH/ /
COPY --chown=65532:65532 data/ /data/
# Not root. A number, because the image has no user database for a name.
USER 65532:65532
VOLUME /data
ENV SEEDLOG_DATA_DIR=/data \
    SEEDLOG_BIND_ADDR=0.0.0.0:8401 \
    SEEDLOG_HTTP_ADDR=0.0.0.0:8080
# gRPC and Kafka's protocol, gossip, HTTP. Without TLS, the node listens on these ports only with --insecure.
EXPOSE 8400/tcp 8401/udp 8080/tcp
# Docker stops a container with SIGTERM. The node then finishes and syncs the records in flight.
# The check asks whether the node responds, not whether the cluster has a leader: a restart would not help against that.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 CMD ["/seedlog", "node", "ping"]
ENTRYPOINT ["/seedlog"]
CMD ["agent"]
