# The rules for `buf lint` and `buf breaking`, which ci/steps/proto runs: the standard rules of buf. The only exceptions
# are comments in log.proto, which give the reason.
version: v2
modules:
  - path: proto
    excludes:
      - proto/released
lint:
  use:
    - STANDARD
breaking:
  # Programs that use code generated from the last release's files compile with code generated from the current files.
  use:
    - FILE
  # Peers only exchange messages, so ci/steps/proto checks only the wire format of raft.v1.
  ignore:
    - proto/raft
