"""Hostile tokens are refused in each protocol, and the log says why."""

import hmac
import json
import time

import jwt
import pytest
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from jwt.utils import base64url_encode

from fixtures import need, run, until
from fixtures.issuer import Key
from fixtures.raw.protocol import DISCONNECTED, ask, connect
from fixtures.raw.sasl import OAUTHBEARER, token_message
from protocols import (
    DENIED,
    REFUSED,
    UNAVAILABLE,
    WRITTEN,
    add_user,
    events,
    everywhere,
    outcomes,
    produce,
)

USER = "billing"
WITH_PASSWORD = "admin"


@pytest.fixture(scope="module", autouse=True)
def users(cluster, issuer):
    """Each token of this file would be allowed to write, if it were accepted."""
    add_user(cluster, USER)
    cluster.seedlog("user", "add", WITH_PASSWORD)
    cluster.seedlog("acl", "allow", WITH_PASSWORD, "--produce", "--topic", USER)
    assert outcomes(cluster, issuer.token(USER), USER) == everywhere(WRITTEN)
    yield
    assert cluster.seedlog("consume", "-t", USER) == b"value\n" * 3


def changed(**claims):
    return lambda issuer: issuer.token(USER, **claims)


def unsigned(issuer) -> str:
    return jwt.encode(issuer.claims(USER), None, "none", {"kid": issuer.keys[0].id})


def with_public_key_as_secret(issuer) -> str:
    """PyJWT refuses to make this token."""
    key = issuer.keys[0]
    parts = [{"alg": "HS256", "kid": key.id}, issuer.claims(USER)]
    signed = b".".join(base64url_encode(json.dumps(part).encode()) for part in parts)
    secret = key.private.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    return (signed + b"." + base64url_encode(hmac.digest(secret, signed, "sha256"))).decode()


def with_own_key(algorithm: str):
    """The token names the issuer's key, and has the one that has signed it in its header."""
    key = Key(algorithm)
    return lambda issuer: key.sign(issuer.claims(USER), kid=issuer.keys[0].id, jwk=key.jwk)


def with_other_padding(issuer) -> str:
    key = issuer.keys[0]
    return jwt.encode(issuer.claims(USER), jwt.Key.load(key.private, "PS256"), "PS256", {"kid": key.id})


HOSTILE = {
    "no JWT": (lambda _: "opaque", "not a signed JWT"),
    "algorithm none": (unsigned, "not a signed JWT"),
    "signature removed": (lambda issuer: issuer.token(USER).rpartition(".")[0] + ".", "signature is wrong"),
    "key in the header": (with_own_key("RS256"), "signature is wrong"),
    "public key as a secret": (with_public_key_as_secret, "algorithm is HS256"),
    "ES256 for an RSA key": (with_own_key("ES256"), "algorithm is ES256"),
    "PS256 for a key of RS256": (with_other_padding, "algorithm is PS256"),
    "no audience": (changed(aud=None), 'aud is missing, expected one of ["seedlog"]'),
    "foreign audience": (changed(aud=["shop"]), 'aud is ["shop"], expected one of ["seedlog"]'),
    "no issuer": (changed(iss=None), 'iss is missing, expected "{issuer}"'),
    "foreign issuer": (changed(iss="https://other.example"), 'iss is "https://other.example", expected "{issuer}"'),
    "expired": (changed(seconds=-1), "the token expired"),
    "no expiry": (changed(exp=None), "exp is missing"),
    "not yet valid": (changed(nbf=int(time.time()) + 86_400), "valid only in"),
    "ID token of Keycloak": (changed(typ="ID"), "expected an access token"),
    "ID token of Cognito": (changed(token_use="id"), "expected an access token"),
    "user with a password": (changed(sub=WITH_PASSWORD), "a user with a password has this name"),
    "principal of a node": (changed(sub="CN=server"), "user cannot log in"),
    "wildcard": (changed(sub="*"), "user cannot log in"),
}


@pytest.mark.parametrize("name", HOSTILE)
def test_a_hostile_token_is_refused_with_its_reason_in_the_log(cluster, issuer, name):
    make_token, reason = HOSTILE[name]
    earlier = len(events(cluster, "login failed"))
    assert outcomes(cluster, make_token(issuer), USER) == everywhere(REFUSED)

    until("three failures are logged", lambda: len(events(cluster, "login failed")) >= earlier + 3)
    for line in events(cluster, "login failed")[earlier:]:
        assert reason.format(issuer=issuer.url) in line


@pytest.mark.parametrize("name", ["server", "root"])
def test_a_token_does_not_get_the_permissions_of_a_certificate_with_its_name(cluster, issuer, name):
    assert outcomes(cluster, issuer.token(name), USER) == everywhere(DENIED)


def test_an_oversized_token_is_refused(cluster, issuer):
    assert outcomes(cluster, issuer.token("visitor", groups="x" * 11_000), USER) == everywhere(DENIED)

    result = outcomes(cluster, issuer.token(USER, groups="x" * 12_500), USER)
    assert (result["Kafka"], result["HTTP"]) == (UNAVAILABLE, REFUSED)
    assert "limit" in result["gRPC"]
    for limit in "the limit for this client is 16383", "the limit is 16384":
        until("the log names the limit", lambda: events(cluster, limit))


def test_a_token_never_falls_back_to_the_certificate(cluster, issuer):
    for token, outcome in {issuer.token(USER, aud="shop"): REFUSED, issuer.token("visitor"): DENIED}.items():
        assert outcomes(cluster, token, USER, with_certificate=True) == everywhere(outcome)

    with connect(cluster.nodes[0], cluster.root_tls_context()) as connection:
        ask(connection, "SaslHandshake", 1, mechanism=OAUTHBEARER)
        challenge = ask(connection, "SaslAuthenticate", 1, auth_bytes=token_message("opaque"))
        assert json.loads(challenge["auth_bytes"]) == {"status": "invalid_token"}
        assert produce(connection, USER) == DISCONNECTED, "the client has left out the byte 1"


@pytest.mark.nightly
def test_bad_tokens_do_not_delay_a_good_one_on_the_same_connection(cluster, issuer):
    need("curl")
    url = f"https://{cluster.nodes[0].address}/v1/topics/{USER}"
    arguments = ["curl", "--parallel", "--no-progress-meter"]
    for token in [*[issuer.token(USER, aud="shop")] * 5, issuer.token(USER)]:
        arguments += ["--http2", "--cacert", cluster.certs / "ca.pem", "--oauth2-bearer", token, url]
        arguments += ["--output", "/dev/null", "--write-out", "%{http_code} ", "--next"]
    assert run(*arguments[:-1]).split() == ["200", *["401"] * 5]


def test_the_command_line_neither_asks_for_a_password_user_nor_prints_a_token(cluster, issuer):
    assert cluster.try_seedlog("acl", "allow", "reports", "--consume", "--topic=reports", "--group=*").stderr == b""
    token = issuer.token(USER)
    mistaken = cluster.try_seedlog("topic", "list", f"--token-file={token}")
    assert mistaken.returncode == 2 and token.encode() not in mistaken.stderr
