"""The client's side of PLAIN and SCRAM, message by message, so that a case can also get it wrong."""

import functools
import hashlib
import hmac
import secrets
import socket
from base64 import b64decode, b64encode

from .protocol import ask, succeeded

PLAIN = "PLAIN"
SHA_256 = "SCRAM-SHA-256"
SHA_512 = "SCRAM-SHA-512"
MECHANISMS = [PLAIN, SHA_256, SHA_512]

HASHES = {SHA_256: "sha256", SHA_512: "sha512"}
MECHANISM_CODES = {SHA_256: 1, SHA_512: 2}
ITERATIONS = 4096
SALT = b"the salt of the tests"


@functools.cache
def salted_password(mechanism: str, password: str, salt: bytes, iterations: int) -> bytes:
    return hashlib.pbkdf2_hmac(HASHES[mechanism], password.encode(), salt, iterations)


def credential_name(user: str, mechanism: str = SHA_256) -> dict:
    """An element of the field `deletions` of AlterUserScramCredentials."""
    return {"name": user, "mechanism": MECHANISM_CODES[mechanism]}


def credential(user: str, password: str, mechanism: str = SHA_256, iterations: int = ITERATIONS) -> dict:
    """An element of the field `upsertions` of AlterUserScramCredentials."""
    salted = salted_password(mechanism, password, SALT, iterations)
    return credential_name(user, mechanism) | {"iterations": iterations, "salt": SALT, "salted_password": salted}


def plain_message(user: str, password: str, act_as: str = "") -> bytes:
    return f"{act_as}\0{user}\0{password}".encode()


def attributes(message: bytes) -> dict[str, str]:
    return dict(attribute.split("=", 1) for attribute in message.decode().split(","))


class Scram:
    """One exchange of RFC 5802."""

    def __init__(self, mechanism: str, user: str, password: str, header: str = "n,,", extensions: str = ""):
        self.mechanism = mechanism
        self.password = password
        self.header = header
        self.nonce = secrets.token_hex(12)
        escaped_user = user.replace("=", "=3D").replace(",", "=2C")
        self.bare_first_message = f"n={escaped_user},r={self.nonce}{extensions}"
        # The last message of a server that knows the user's keys.
        self.expected_verifier: bytes | None = None

    def first_message(self) -> bytes:
        return (self.header + self.bare_first_message).encode()

    def final_message(self, challenge: bytes, nonce: str = "{server}") -> bytes:
        """In `nonce`, {server} stands for the nonce of the challenge, and {client} for that of the first message."""
        offered = attributes(challenge)
        nonce = nonce.format(server=offered["r"], client=self.nonce)
        without_proof = f"c={b64encode(self.header.encode()).decode()},r={nonce}".encode()
        signed = b",".join([self.bare_first_message.encode(), challenge, without_proof])

        salted = salted_password(self.mechanism, self.password, b64decode(offered["s"]), int(offered["i"]))
        client_key = self._sign(salted, b"Client Key")
        server_key = self._sign(salted, b"Server Key")
        stored_key = hashlib.new(HASHES[self.mechanism], client_key).digest()
        proof = bytes(a ^ b for a, b in zip(client_key, self._sign(stored_key, signed), strict=True))

        self.expected_verifier = b"v=" + b64encode(self._sign(server_key, signed))
        return without_proof + b",p=" + b64encode(proof)

    def _sign(self, key: bytes, message: bytes) -> bytes:
        return hmac.digest(key, message, HASHES[self.mechanism])


def try_login(connection: socket.socket, mechanism: str, user: str, password: str) -> dict | str:
    """Returns the response that ends the login."""
    response = ask(connection, "SaslHandshake", 1, mechanism=mechanism)
    if not succeeded(response):
        return response
    if mechanism == PLAIN:
        return ask(connection, "SaslAuthenticate", 1, auth_bytes=plain_message(user, password))

    scram = Scram(mechanism, user, password)
    response = ask(connection, "SaslAuthenticate", 1, auth_bytes=scram.first_message())
    if not succeeded(response):
        return response
    return ask(connection, "SaslAuthenticate", 1, auth_bytes=scram.final_message(response["auth_bytes"]))


def log_in(connection: socket.socket, mechanism: str, user: str, password: str) -> socket.socket:
    """Returns the connection after a login that must succeed."""
    response = try_login(connection, mechanism, user, password)
    assert succeeded(response), f"{user} cannot log in with {mechanism}: {response}"
    return connection
