"""A TCP proxy that can hold back a request of Kafka's protocol, and deliver it later."""

import contextlib
import socket
import struct
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from dataclasses import dataclass, field

from fixtures import Node
from fixtures.apps.waiting import PATIENCE
from fixtures.wire import Api

# From these versions on, the header of a response ends with a list of tagged fields.
FIRST_FLEXIBLE_VERSION = {Api.INIT_PRODUCER_ID: 2, Api.END_TXN: 3}


class HeldRequest:
    """A request that waits in the proxy. The connection to its node stays open, whatever the client does."""

    def __init__(self, frame: bytes, client: socket.socket):
        self.api, self.version, self.correlation_id = struct.unpack_from(">hhi", frame, 4)
        self.client = client
        self.released = threading.Event()
        self.response = Future()

    def disconnect_client(self) -> None:
        """Has the effect of the client's request timeout, without the wait."""
        shut_down(self.client)

    def release(self) -> bytes:
        """Sends the request to the node, and returns the node's response."""
        self.released.set()
        return self.response.result(PATIENCE)

    def deliver(self) -> int:
        """Releases an InitProducerId or EndTxn request, and returns the error code of the response."""
        response = self.release()

        header_length = 9 if self.version >= FIRST_FLEXIBLE_VERSION[self.api] else 8
        _throttle_time, error_code = struct.unpack_from(">ih", response, header_length)
        return error_code


@dataclass
class Trap:
    api: Api
    transactional_id: str
    caught: Future = field(default_factory=Future)

    def matches(self, frame: bytes) -> bool:
        return int.from_bytes(frame[4:6]) == self.api and self.transactional_id.encode() in frame


class Proxy:
    def __init__(self):
        self.listeners: list[socket.socket] = []
        self.trap: Trap | None = None
        self.lock = threading.Lock()

    def close(self) -> None:
        for listener in self.listeners:
            shut_down(listener)
            listener.close()

    def forward(self, port: int, node: Node) -> None:
        listener = socket.create_server(("127.0.0.1", port))
        self.listeners.append(listener)
        in_background(self._accept, listener, node)

    def hold_next(self, api: Api, transactional_id: str = "") -> Future[HeldRequest]:
        """Holds back the next request of this API, by default that of any producer."""
        trap = Trap(api, transactional_id)
        self.trap = trap
        return trap.caught

    def _accept(self, listener: socket.socket, node: Node) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = listener.accept()
                in_background(self._pass_requests, client, node)

    def _pass_requests(self, client: socket.socket, node: Node) -> None:
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", node.port)) as server:
            held: dict[int, HeldRequest] = {}
            in_background(pass_responses, server, client, held)

            for frame in frames(client):
                if request := self._catch(frame, client):
                    held[request.correlation_id] = request
                    request.released.wait()
                server.sendall(frame)

            for request in list(held.values()):
                request.response.exception(PATIENCE)
            shut_down(server)

    def _catch(self, frame: bytes, client: socket.socket) -> HeldRequest | None:
        with self.lock:
            if not self.trap or not self.trap.matches(frame):
                return None
            trap, self.trap = self.trap, None

        request = HeldRequest(frame, client)
        trap.caught.set_result(request)
        return request


def pass_responses(server: socket.socket, client: socket.socket, held: dict[int, HeldRequest]) -> None:
    for frame in frames(server):
        if request := held.pop(int.from_bytes(frame[4:8]), None):
            request.response.set_result(frame)
        with contextlib.suppress(OSError):
            client.sendall(frame)

    shut_down(client)
    for request in held.values():
        request.response.set_exception(ConnectionError("the node closed the connection without a response"))


def frames(connection: socket.socket) -> Iterator[bytes]:
    """The requests or responses of a connection, each with its length, until the connection ends."""
    with contextlib.suppress(OSError), connection.makefile("rb") as reader:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
        while length := reader.read(4):
            yield length + reader.read(int.from_bytes(length))


def shut_down(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def in_background(function, *arguments) -> None:
    threading.Thread(target=function, args=arguments, daemon=True).start()
