"""What a client needs besides the stubs: TLS, the choice of a node, error details, and retries that never write a
record twice."""

import argparse
import itertools
import os
import pathlib
import random
import time
from collections.abc import Iterator

import grpc
from google.rpc import error_details_pb2
from grpc_status import rpc_status

from log.v1 import admin_pb2, admin_pb2_grpc, log_pb2_grpc
from log.v1 import log_pb2 as pb

# The limit of one attempt. A node waits 5 s for a leader and then reports that nothing was written; the client must
# wait longer to receive this answer.
TRY_SECONDS = 6.0
# The limit of all attempts of a call together.
CALL_SECONDS = 30.0
PAUSE_SECONDS = 0.2

CHANNEL_OPTIONS = [
    # A node's messages have up to 8 MiB. The default limit of grpc is 4 MiB.
    ("grpc.max_receive_message_length", 8 << 20),
    # Reconnect soon after a node has restarted.
    ("grpc.max_reconnect_backoff_ms", 1000),
    # A tail notices when its connection is dead.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
]


class LogError(Exception):
    """A call that failed. `reason` comes from the node, such as OFFSET_OUT_OF_RANGE, with its `facts`; it is empty if
    no node answered. `maybe_written`: the records may be in the log although the call failed."""

    # Nothing was written, and another attempt may succeed, at this node or at another one.
    TRANSIENT = {"NO_LEADER", "NOT_READY", "STARTING", "BEING_REPAIRED", "SHUTTING_DOWN", "DISK_FULL", "PRODUCER_LIMIT"}
    # The node does not know whether the records were written.
    OPEN = {"OUTCOME_UNKNOWN", "INTERNAL"}
    # The node refused the call before it read the records.
    REFUSED = {
        grpc.StatusCode.INVALID_ARGUMENT,
        grpc.StatusCode.UNIMPLEMENTED,
        grpc.StatusCode.PERMISSION_DENIED,
        grpc.StatusCode.UNAUTHENTICATED,
    }

    def __init__(self, error: grpc.RpcError):
        super().__init__(error.details())
        self.code: grpc.StatusCode = error.code()
        self.reason, self.facts = "", {}
        status = rpc_status.from_call(error)
        for detail in status.details if status else []:
            info = error_details_pb2.ErrorInfo()
            if detail.Unpack(info) and info.domain == "seedlog":
                self.reason, self.facts = info.reason, dict(info.metadata)
        self.maybe_written = self.reason in self.OPEN or not self.reason and self.code not in self.REFUSED

    @property
    def is_transient(self) -> bool:
        """The cause is a node or the connection, not the request."""
        return self.reason in self.TRANSIENT or self.maybe_written


def arguments() -> list[str]:
    """The arguments of this program. --tls-ca, --tls-cert and --tls-key are taken out: they replace the environment
    variables that `credentials` reads."""
    parser = argparse.ArgumentParser(add_help=False)
    for name in ("ca", "cert", "key"):
        parser.add_argument(f"--tls-{name}", default=os.environ.get(f"SEEDLOG_TLS_{name.upper()}"))
    tls, rest = parser.parse_known_args()
    os.environ |= {f"SEEDLOG_{name.upper()}": path for name, path in vars(tls).items() if path}
    return rest


def credentials() -> grpc.ChannelCredentials | None:
    """TLS with the PEM files that SEEDLOG_TLS_CA, SEEDLOG_TLS_CERT and SEEDLOG_TLS_KEY name. None without the first."""
    paths = [os.environ.get(f"SEEDLOG_TLS_{name}") for name in ("CA", "KEY", "CERT")]
    if not paths[0]:
        return None
    return grpc.ssl_channel_credentials(*(pathlib.Path(path).read_bytes() if path else None for path in paths))


def keep_bookmark(request: pb.ConsumeRequest, response) -> None:
    """Replaces the bookmarks of the request with that of the response. A node refuses the request if the cluster has
    lost what the response showed."""
    if response.HasField("bookmark"):
        del request.bookmarks[:]
        request.bookmarks.append(response.bookmark)


class Log:
    """A cluster. `addresses` are those of one or more of its nodes (`host:port`). They name the other nodes. Writes
    go to the leader, and reads to all nodes in turn."""

    def __init__(self, *addresses: str):
        self._given, self._credentials = addresses, credentials()
        self._channels: dict[str, grpc.Channel] = {}
        # Names the cluster that answered first. A node of another cluster refuses calls with this metadata.
        self._cluster: list[tuple[str, str]] = []
        self._leader, self._servers = addresses[0], itertools.cycle(addresses)
        self._find_servers()

    def _stub(self, address: str, service=log_pb2_grpc.LogStub):
        if address not in self._channels:
            self._channels[address] = (
                grpc.secure_channel(address, self._credentials, options=CHANNEL_OPTIONS)
                if self._credentials
                else grpc.insecure_channel(address, options=CHANNEL_OPTIONS)
            )
        return service(self._channels[address])

    def _find_servers(self) -> None:
        """Asks which nodes the cluster has and which one leads. If no node answers, everything stays as it is."""
        for address in dict.fromkeys([*self._channels, *self._given]):
            try:
                servers = self._stub(address).GetServers(pb.GetServersRequest(), TRY_SECONDS, self._cluster).servers
            except grpc.RpcError:
                continue
            if leaders := [server.rpc_addr for server in servers if server.is_leader and server.cluster_id]:
                self._leader, self._cluster = leaders[0], [("seedlog-cluster", servers[0].cluster_id)]
                # In another order each time, because the first may be the one that has failed.
                self._servers = itertools.cycle(random.sample([server.rpc_addr for server in servers], len(servers)))
                return

    def describe(self, topic: str, **fields) -> admin_pb2.DescribeTopicResponse:
        """The id, the partitions and the settings of a topic. `fields` are further fields of DescribeTopicRequest."""
        request, admin = admin_pb2.DescribeTopicRequest(topic=topic, **fields), admin_pb2_grpc.AdminServiceStub
        return self._tried(
            lambda: self._stub(self._leader, admin).DescribeTopic(request, TRY_SECONDS, self._cluster), True
        )

    def register_producer(self) -> int:
        """A new id for exactly-once produces. In each partition, the producer numbers its records from 0."""
        request = pb.RegisterProducerRequest()
        return self._tried(
            lambda: self._stub(self._leader).RegisterProducer(request, TRY_SECONDS, self._cluster), True
        ).producer_id

    def produce(self, topic: str, records: list[pb.Record], **fields) -> pb.ProduceResponse:
        """Appends the records to one partition. When this returns, a majority of the nodes has synced them.

        `fields` are further fields of ProduceRequest. Without a `partition`, the node chooses one by the key. If the
        outcome is unknown, the call is repeated only with a `producer_id`."""
        request = pb.ProduceRequest(topic=topic, records=records, **fields)
        repeatable = bool(request.producer_id)
        return self._tried(lambda: self._stub(self._leader).Produce(request, TRY_SECONDS, self._cluster), repeatable)

    def read(self, topic: str, partition: int, offset: int, records_max: int = 1000) -> list[pb.Record]:
        """Reads records from an offset on, at least one. In a compacted topic, their offsets have gaps."""
        request = pb.ConsumeRequest(topic=topic, partition=partition, offset=offset, max_records=records_max)
        while True:
            answer = self._tried(
                lambda: self._stub(next(self._servers)).Consume(request, TRY_SECONDS, self._cluster), True
            )
            if answer.records:
                return answer.records
            request.offset = answer.next_offset

    def tail(self, topic: str, partition: int, offset: int) -> Iterator[pb.Record]:
        """Yields the records from an offset on, and then new ones, each once. After a failure, it continues at another
        node. Raises a LogError with the reason OTHER_HISTORY if the cluster was rolled back to an earlier copy."""
        request = pb.ConsumeRequest(topic=topic, partition=partition, offset=offset, max_records=1000)
        described = self.describe(topic)
        # With the id, the tail never continues in a new topic of the same name.
        request.topic_id = described.topic.id
        keep_bookmark(request, described)
        failing_since = None
        while True:
            try:
                stub = self._stub(next(self._servers))
                for answer in stub.ConsumeStream(request, metadata=self._cluster):
                    failing_since = None
                    keep_bookmark(request, answer)
                    request.offset = answer.next_offset
                    yield from answer.records
            except grpc.RpcError as broken:
                error = LogError(broken)
                failing_since = failing_since or time.monotonic()
                if not error.is_transient or time.monotonic() - failing_since > CALL_SECONDS:
                    raise error from None
            time.sleep(PAUSE_SECONDS)
            self._find_servers()

    def close(self) -> None:
        for channel in self._channels.values():
            channel.close()

    def _tried(self, call, repeatable: bool):
        deadline = time.monotonic() + CALL_SECONDS
        maybe_written = False
        while True:
            try:
                return call()
            except grpc.RpcError as failed:
                error = LogError(failed)
            # An earlier attempt may have written the records, even if the last one did not.
            maybe_written = error.maybe_written = maybe_written or error.maybe_written
            again = error.is_transient and (repeatable or not error.maybe_written)
            if not again or time.monotonic() + PAUSE_SECONDS > deadline:
                raise error
            time.sleep(PAUSE_SECONDS)
            self._find_servers()
