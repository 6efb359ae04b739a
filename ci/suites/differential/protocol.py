"""Raw requests and responses as dictionaries. kafka-python encodes them according to Kafka's own schemas."""

import contextlib
import select
import socket
import ssl
import time
from collections.abc import Callable
from dataclasses import dataclass

from kafka.errors import ConcurrentTransactionsError, CoordinatorLoadInProgressError
from kafka.protocol.api_key import ApiKey

from fixtures import Node

from .schemas import message_class

TIMEOUT_MS = 60_000
CORRELATION_ID = 7

# Takes the place of the response if the broker closes the connection instead of answering.
DISCONNECTED = "disconnected"
CLOSED = (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError)

# After these errors, a client repeats its request on the same connection. seedlog sends the first to a connection that
# is new to a transaction, and Kafka the second while it writes the markers of the previous transaction.
ASK_AGAIN = {CoordinatorLoadInProgressError.errno, ConcurrentTransactionsError.errno}
ASK_AGAIN_SECONDS = 0.01

ERROR_FIELDS = ("error_code", "partition_error_code")


@dataclass(frozen=True)
class ListForm:
    """From `first_version` on, the requests and responses of an API have a list where they had one item."""

    first_version: int
    single_field: str
    to_list: Callable[[dict], dict]
    response_field: str


LIST_FORMS = {
    "FindCoordinator": ListForm(4, "key", lambda it: {"coordinator_keys": [it["key"]]}, "coordinators"),
    "OffsetFetch": ListForm(
        8, "group_id", lambda it: {"groups": [{"group_id": it["group_id"], "topics": it["topics"]}]}, "groups"
    ),
}


def build(struct_class, fields: dict):
    """Converts nested dictionaries to a message. Omitted fields have the defaults of the schema."""
    values = {}
    for name, value in fields.items():
        field = struct_class.fields[name]
        if field.is_struct_array() and value is not None:
            value = [build(field.data_class, element) for element in value]
        values[name] = value
    return struct_class(**values)


def connect(node: Node, tls: ssl.SSLContext | None = None) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", node.port), timeout=TIMEOUT_MS / 1000)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return tls.wrap_socket(connection, server_hostname="127.0.0.1") if tls else connection


def write(connection: socket.socket, data: bytes) -> None:
    """If the broker has closed the connection, the next read shows it."""
    with contextlib.suppress(*CLOSED):
        connection.sendall(data)


def read_frame(connection: socket.socket) -> bytes | None:
    """Returns None if the broker has closed the connection."""
    with connection.makefile("rb") as stream, contextlib.suppress(*CLOSED):
        if length := stream.read(4):
            return stream.read(int.from_bytes(length))
    return None


def ask(connection: socket.socket, api: str, version: int, **fields) -> dict | str:
    """Returns the response to a request, and leaves the connection open."""
    return Exchange(connection, api, version, fields).receive()


class Exchange:
    """A request that has been sent. Fields that its version lacks are not sent.

    A request for one item may use the fields of the old versions in all versions, and then gets their response.
    """

    def __init__(self, connection: socket.socket, api: str, version: int, fields: dict):
        request_class = message_class(f"{api}Request")
        self.response_class = message_class(f"{api}Response")

        form = LIST_FORMS.get(api)
        self.list_form = form if form and version >= form.first_version and form.single_field in fields else None
        if self.list_form:
            fields = fields | self.list_form.to_list(fields)

        # A broker answers an ApiVersions request of an unknown version in version 0.
        self.response_version = version if version <= request_class.max_version else 0

        if "timeout_ms" in request_class.fields:
            fields = {"timeout_ms": TIMEOUT_MS} | fields

        request = build(request_class, fields)
        request.API_VERSION = min(version, request_class.max_version)
        request.with_header(correlation_id=CORRELATION_ID, client_id="differential")
        request.header.request_api_version = version

        self.frame = request.encode(header=True, framed=True)
        self.connection = connection
        write(self.connection, self.frame)

    def is_answered(self) -> bool:
        readable, _, _ = select.select([self.connection], [], [], 0)
        return bool(readable)

    def response(self) -> dict | str:
        """Waits for a response that does not ask for a repetition, and closes the connection."""
        deadline = time.monotonic() + TIMEOUT_MS / 1000
        with self.connection:
            response = self.receive()
            while error_codes(response) & ASK_AGAIN and time.monotonic() < deadline:
                time.sleep(ASK_AGAIN_SECONDS)
                write(self.connection, self.frame)
                response = self.receive()
        return response

    def receive(self) -> dict | str:
        """Waits for the next response."""
        frame = read_frame(self.connection)
        if frame is None:
            return DISCONNECTED

        # Use the generic decoder: that of ApiVersionsResponse assumes version 0 whenever there is an error.
        decode = super(self.response_class, self.response_class).decode
        response = decode(frame, version=self.response_version, header=True)
        assert response.header.correlation_id == CORRELATION_ID
        assert len(response.encode(header=True)) == len(frame), f"the {response.name} has surplus bytes"
        result = response.to_dict(json=False)
        if self.list_form:
            [item] = result.pop(self.list_form.response_field)
            result |= item
        return result


def error_codes(value) -> set[int]:
    """All error codes other than 0 in a response."""
    if isinstance(value, dict):
        return ({value.get(name, 0) for name in ERROR_FIELDS} - {0}) | error_codes(list(value.values()))
    if isinstance(value, list):
        return set().union(*map(error_codes, value))
    return set()


def succeeded(response: dict | str) -> bool:
    return response != DISCONNECTED and not error_codes(response)


def version_ranges(response: dict) -> dict[str, range]:
    """The versions of each API in an ApiVersions response."""
    names = {key.value: key.name for key in ApiKey}
    return {
        names.get(api["api_key"], f"API {api['api_key']}"): range(api["min_version"], api["max_version"] + 1)
        for api in response["api_keys"]
    }
