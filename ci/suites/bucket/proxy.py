"""A proxy in front of the S3 server, whose faults a test chooses for each request."""

import contextlib
import http.client
import http.server
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from email.message import Message
from enum import Enum, auto

from fixtures.bucket import S3Server


class Fault(Enum):
    LOSE_RESPONSE = auto()
    # The request does not reach the server, and its connection stays open.
    STALL = auto()


@dataclass(frozen=True)
class Refusal:
    status: int
    message: str


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    headers: Message


ChooseFault = Callable[[Request], Fault | Refusal | None]


@contextlib.contextmanager
def proxy_of(server: S3Server, choose_fault: ChooseFault) -> Iterator[S3Server]:
    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            fault = choose_fault(Request(self.command, self.path, self.headers))
            if fault is Fault.STALL:
                self.rfile.read()
            elif isinstance(fault, Refusal):
                self.respond(fault.status, [], f"<Error><Message>{fault.message}</Message></Error>".encode())
            else:
                with contextlib.closing(http.client.HTTPConnection("127.0.0.1", server.port)) as connection:
                    connection.request(self.command, self.path, body, dict(self.headers))
                    response = connection.getresponse()
                    content = response.read()
                if fault is not Fault.LOSE_RESPONSE:
                    self.respond(response.status, response.getheaders(), content)

        def respond(self, status: int, headers: list[tuple[str, str]], content: bytes) -> None:
            self.send_response_only(status)
            for name, value in headers:
                if name.lower() not in ("transfer-encoding", "connection"):
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_PUT = forward

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield S3Server(proxy.server_port)
        proxy.shutdown()
