"""The flood of `ci/bench logins`: connections to a port on loopback that send wrong passwords.

    wrong_passwords.py PORT USER METHOD CONNECTIONS

For each line of input, the program prints its totals as JSON. It ends with its input. It shares the machine with the
nodes, so it avoids work: it verifies no certificate and derives no key.
"""

import http.client
import json
import secrets
import socket
import ssl
import struct
import sys
import threading
import time
from base64 import b64encode
from http import HTTPStatus

from fixtures.raw.protocol import read_frame
from fixtures.raw.sasl import PLAIN, SHA_256, attributes, plain_message
from fixtures.wire import string

SASL_HANDSHAKE = 17
SASL_AUTHENTICATE = 36
AUTHENTICATION_FAILED = 58

port, user, method, connections = sys.argv[1:]
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
tls.check_hostname = False
tls.verify_mode = ssl.CERT_NONE
# This key exchange costs the sender about half as much as the default one.
tls.set_ecdh_curve("prime256v1")

# An attempt is `refused` because of its password, or `dropped` without a verdict. Any other outcome is an error.
totals = {"connections": 0, "refused": 0, "dropped": 0, "errors": 0}
totals_lock = threading.Lock()


def count(name: str) -> None:
    with totals_lock:
        totals[name] += 1


def call(connection: socket.socket, api_key: int, version: int, body: bytes, expected_error: int = 0) -> bytes:
    """Returns what follows the error code."""
    frame = struct.pack(">hhi", api_key, version, 0) + string("flood") + body
    connection.sendall(len(frame).to_bytes(4) + frame)
    response = read_frame(connection)
    if response is None:
        raise ConnectionResetError
    assert int.from_bytes(response[4:6]) == expected_error, response
    return response[6:]


def authenticate(connection: socket.socket, message: bytes, expected_error: int = 0) -> bytes:
    response = call(connection, SASL_AUTHENTICATE, 0, len(message).to_bytes(4) + message, expected_error)
    # Skip the empty error message and the length.
    return response[6:]


def try_plain(connection: socket.socket) -> None:
    call(connection, SASL_HANDSHAKE, 1, string(PLAIN))
    authenticate(connection, plain_message(user, secrets.token_hex()), AUTHENTICATION_FAILED)
    count("refused")


def try_scram(connection: socket.socket) -> None:
    call(connection, SASL_HANDSHAKE, 1, string(SHA_256))
    challenge = authenticate(connection, f"n,,n={user},r={secrets.token_hex()}".encode())
    proof = b64encode(secrets.token_bytes(32)).decode()
    authenticate(connection, f"c=biws,r={attributes(challenge)['r']},p={proof}".encode(), AUTHENTICATION_FAILED)
    count("refused")


def try_basic(connection: socket.socket) -> None:
    """Unlike a Kafka connection, this one can remain open after a refusal."""
    outcomes = {
        HTTPStatus.UNAUTHORIZED: "refused",
        HTTPStatus.TOO_MANY_REQUESTS: "dropped",
        HTTPStatus.SERVICE_UNAVAILABLE: "dropped",
    }
    client = http.client.HTTPConnection("127.0.0.1")
    client.sock = connection
    while client.sock:
        login = b64encode(f"{user}:{secrets.token_hex()}".encode()).decode()
        client.request("GET", "/v1/topics", headers={"authorization": f"Basic {login}"})
        response = client.getresponse()
        response.read()
        count(outcomes[response.status])


def keep_trying() -> None:
    attempt = {"PLAIN": try_plain, "SCRAM": try_scram, "Basic": try_basic}[method]
    while True:
        try:
            with tls.wrap_socket(socket.create_connection(("127.0.0.1", int(port)))) as connection:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                count("connections")
                attempt(connection)
        except OSError:
            count("dropped")
        except Exception:
            count("errors")
            raise


for _ in range(int(connections)):
    threading.Thread(target=keep_trying, daemon=True).start()
for _ in sys.stdin:
    print(json.dumps(totals | {"seconds": time.monotonic(), "cpu_seconds": time.process_time()}), flush=True)
