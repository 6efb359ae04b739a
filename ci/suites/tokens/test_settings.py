"""The settings `oidc-*`. Each test starts the node with its own."""

import json
import ssl

from fixtures import SeedlogCluster, run
from fixtures.issuer import Issuer
from fixtures.raw.protocol import ask, connect, succeeded
from fixtures.raw.sasl import MECHANISMS, OAUTHBEARER, try_token
from protocols import (
    REFUSED,
    WRITTEN,
    add_user,
    command,
    events,
    everywhere,
    issuer_finding,
    outcomes,
    over_grpc,
    over_http,
    produce,
    restart_with,
    token_file,
)


def test_discovery_must_name_the_configured_issuer(cluster):
    with Issuer() as issuer:
        issuer.discovery["issuer"] = "https://other.example"
        restart_with(cluster, issuer.seedlog_flags())

        finding = issuer_finding(cluster)
        assert f'names the issuer "https://other.example", expected "{issuer.url}"' in finding
        assert "it has no keys" in finding
        assert issuer.key_fetches == 0


def test_the_keys_can_come_from_a_file(cluster, user, tmp_path):
    offline = Issuer()
    file = tmp_path / "keys.json"
    file.write_text(json.dumps(offline.key_set()))
    restart_with(cluster, [*offline.seedlog_flags(), f"--oidc-keys={file}"])

    assert outcomes(cluster, offline.token(user), user) == everywhere(WRITTEN)


def test_an_issuer_with_a_private_ca_needs_the_ca_file(cluster, user, tmp_path):
    cluster.seedlog("certs", "init", tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.pem", tmp_path / "server-key.pem")

    with Issuer(tls) as issuer:
        restart_with(cluster, issuer.seedlog_flags())
        assert "certificate" in issuer_finding(cluster)
        assert issuer.key_fetches == 0

        restart_with(cluster, [*issuer.seedlog_flags(), f"--oidc-ca-file={tmp_path / 'ca.pem'}"])
        assert outcomes(cluster, issuer.token(user), user) == everywhere(WRITTEN)


def test_the_node_sends_a_token_to_an_issuer_that_requires_one(cluster, user, tmp_path):
    file = tmp_path / "node-token"
    file.write_text("outdated\n")
    with Issuer() as issuer:
        issuer.required_token = "current"
        restart_with(cluster, [*issuer.seedlog_flags(), f"--oidc-keys-token-file={file}"])
        assert "403, expected 200; see oidc-keys-token-file" in issuer_finding(cluster)

        file.write_text("current\n")
        assert not issuer_finding(cluster)
        restart_with(cluster, [*issuer.seedlog_flags(), f"--oidc-keys-token-file={file}"])
        assert outcomes(cluster, issuer.token(user), user) == everywhere(WRITTEN)


def test_user_add_asks_before_it_takes_over_a_name_with_acls(cluster, issuer, user):
    restart_with(cluster, issuer.seedlog_flags())
    for flags in [], ["--replace"]:
        assert b"use --yes" in cluster.try_seedlog("user", "add", user, *flags).stderr
    assert outcomes(cluster, issuer.token(user), user) == everywhere(WRITTEN)

    cluster.seedlog("user", "add", f"{user}-without-acls")
    cluster.seedlog("user", "add", user, "--yes")
    cluster.seedlog("user", "add", user, "--replace")


def test_other_claims_and_a_name_that_is_shared_with_a_password(cluster, issuer, user):
    cluster.seedlog("user", "add", user, "--yes")
    flags = ["--oidc-audience-claim=client_id", "--oidc-user-claim=name", "--oidc-share-user-names"]
    restart_with(cluster, [*issuer.seedlog_flags(), *flags])

    assert outcomes(cluster, issuer.token("7", aud=None, client_id="seedlog", name=user), user) == everywhere(WRITTEN)
    assert outcomes(cluster, issuer.token(user, name=user), user) == everywhere(REFUSED)


def test_without_an_issuer_a_token_is_ignored(cluster, issuer, user):
    token = issuer.token(user)
    restart_with(cluster, issuer.seedlog_flags())
    assert outcomes(cluster, token, user) == everywhere(WRITTEN)
    restart_with(cluster, [])

    with connect(cluster.nodes[0], cluster.tls_context()) as connection:
        handshake = ask(connection, "SaslHandshake", 1, mechanism=OAUTHBEARER)
        assert handshake["error_code"] and sorted(handshake["mechanisms"]) == MECHANISMS
    assert over_http(cluster, token, user) == REFUSED
    assert "needs a login" in over_grpc(cluster, token, user)
    assert over_http(cluster, token, user, with_certificate=True) == WRITTEN


def test_kafka_clients_need_no_tls_with_kafka_sasl_plaintext(issuer):
    with SeedlogCluster(1, [*issuer.seedlog_flags(), "--kafka-sasl-plaintext"], policy="") as cluster:
        user = add_user(cluster, "billing")
        with connect(cluster.nodes[0]) as connection:
            assert succeeded(try_token(connection, issuer.token(user)))
            assert succeeded(produce(connection, user))


def test_no_token_reaches_a_log_a_trace_or_a_bundle(issuer, tmp_path):
    flags = [*issuer.seedlog_flags(), "--log=trace", f"--debug-dir={tmp_path}"]
    with SeedlogCluster(1, flags, policy="") as cluster:
        user = add_user(cluster, "billing")
        good, bad = issuer.token(user), issuer.token(user, aud="shop")
        assert outcomes(cluster, good, user) == everywhere(WRITTEN)
        assert outcomes(cluster, bad, user) == everywhere(REFUSED)
        consume = command(cluster, token_file(cluster, good), "consume", "-t", user, "--log=trace")
        run("sh", "-c", '"$@" 2> "$0"', tmp_path / "client.log", *consume)
        cluster.seedlog("debug", "bundle", tmp_path / "bundle.txt")

        # A node that stops completes its files.
        cluster.nodes[0].process.terminate()
        cluster.nodes[0].process.wait(60)

    [traces] = tmp_path.glob("traces-*")
    assert "KafkaProduce" in traces.read_text()
    assert "login failed" in (tmp_path / "bundle.txt").read_text()
    assert events(cluster, "TRACE")
    for file in [cluster.nodes[0].log_file, *tmp_path.iterdir()]:
        for part in f"{good}.{bad}".split("."):
            assert part[-24:] not in file.read_text(), file
