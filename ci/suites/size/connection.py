"""Raw Kafka requests. They create thousands of producers and groups far more cheaply than real clients do."""

import collections
import contextlib
import socket
from collections.abc import Iterable, Iterator
from typing import Self

from kafka import errors

from differential.protocol import build
from differential.schemas import message_class
from fixtures import Node

TIMEOUT_MS = 120_000


class Request:
    def __init__(self, api: str, version: int, **fields):
        self.response_class = message_class(f"{api}Response")
        self.version = version

        message = build(message_class(f"{api}Request"), fields)
        message.API_VERSION = version
        message.with_header(correlation_id=0, client_id="size")
        self.frame = bytes(message.encode(header=True, framed=True))


class Connection:
    """A connection with at most one request in flight."""

    def __init__(self, node: Node):
        self.node = node
        self.socket = socket.create_connection(("127.0.0.1", node.port), TIMEOUT_MS / 1000)
        self.reader = self.socket.makefile("rb")
        self.request: Request | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_) -> None:
        self.reader.close()
        self.socket.close()

    def send(self, request: Request) -> None:
        self.request = request
        self.socket.sendall(request.frame)

    def receive_frame(self) -> bytes:
        frame = self.reader.read(int.from_bytes(self.reader.read(4)))
        if not frame:
            raise ConnectionError(f"{self.node} closed the connection: see {self.node.log_file}")
        return frame

    def receive(self):
        return self.request.response_class.decode(self.receive_frame(), version=self.request.version, header=True)


def call_all(node: Node, requests: Iterable[Request], in_flight: int = 16) -> Iterator:
    """Yields the responses in the order of the requests. The node may handle the requests in another order."""
    with contextlib.ExitStack() as connections:
        waiting = collections.deque()
        for request in requests:
            if len(waiting) < in_flight:
                connection = connections.enter_context(Connection(node))
            else:
                connection = waiting.popleft()
                yield connection.receive()

            connection.send(request)
            waiting.append(connection)

        for connection in waiting:
            yield connection.receive()


def call(node: Node, request: Request):
    [response] = call_all(node, [request])
    return response


def checked(result):
    """Returns a response, or a part of one. If it has an error code, raises kafka-python's exception for that code."""
    if result.error_code:
        raise errors.for_code(result.error_code)(str(result)[:500])
    return result
