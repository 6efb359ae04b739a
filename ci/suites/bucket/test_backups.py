"""Backups to a real S3 server, and to one that behaves as other services and bad networks do."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from fixtures import SeedlogCluster
from fixtures.bucket import s3_server
from fixtures.bucket_proxy import Fault, Refusal, proxy_of


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with s3_server(tmp_path_factory.mktemp("s3"), "backups") as running:
        yield running


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(1) as running:
        running.seedlog("produce", input=b"a\nb\n")
        yield running


@pytest.fixture
def target(request):
    return f"s3://backups/a/{request.node.name.replace('[', '-').replace(']', '')}"


def backup(cluster, server, *arguments, **variables):
    environment = {"SEEDLOG_ADDR": cluster.brokers, **server.environment(), **variables}
    command = [cluster.program, "backup", *map(str, arguments)]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=100)


def assert_backs_up(cluster, server, target, **variables):
    for verb in "create", "verify":
        result = backup(cluster, server, verb, target, **variables)
        assert result.returncode == 0, result.stderr


def once(fault, applies_to):
    """Returns the chooser of a proxy, and the list of the one request that gets the fault."""
    hit = []

    def choose(request):
        if not hit and applies_to(request):
            hit.append(request)
            return fault

    return choose, hit


def test_a_bucket_is_a_target_as_a_directory_is(cluster, server, target, tmp_path):
    assert f"{target} has no backup" in backup(cluster, server, "verify", target).stderr
    assert json.loads(backup(cluster, server, "create", target, "--output=json").stdout)["new_records"] == 2

    cluster.seedlog("produce", input=b"c\n")
    with ThreadPoolExecutor() as pool:
        both = list(pool.map(lambda _: backup(cluster, server, "create", target), range(2)))
    assert any(result.returncode == 0 for result in both)
    assert all(result.returncode == 0 or "another backup" in result.stderr for result in both)

    restored = SeedlogCluster(1)
    assert (
        backup(cluster, server, "restore", target, restored.nodes[0].data_directory, "--node-name=node-1").returncode
        == 0
    )
    with restored:
        assert restored.seedlog("consume") == b"a\nb\nc\n"
        assert "use another target" in backup(restored, server, "create", target).stderr

    server.put(f"{target.removeprefix('s3://')}/manifest", "damage")
    assert f"{target}/manifest is damaged" in backup(cluster, server, "verify", target).stderr


@pytest.mark.parametrize("header", ["If-None-Match", "If-Match"])
def test_a_lost_response_is_not_another_backup(cluster, server, target, header):
    choose, hit = once(Fault.LOSE_RESPONSE, lambda request: header in request.headers)
    with proxy_of(server, choose) as proxy:
        assert_backs_up(cluster, proxy, target)
    assert hit


def test_a_manifest_of_another_backup_is_not_replaced(cluster, server, target):
    def write_first(request):
        if "If-Match" in request.headers:
            server.put(request.path.removeprefix("/"), "of another backup")

    with proxy_of(server, write_first) as proxy:
        assert "another backup" in backup(cluster, proxy, "create", target).stderr


def test_a_service_may_reject_quoted_etags(cluster, server, target):
    with proxy_of(
        server, lambda request: Refusal(412, "") if '"' in request.headers.get("If-Match", "") else None
    ) as proxy:
        assert_backs_up(cluster, proxy, target)


@pytest.mark.parametrize("method", ["GET", "PUT"])
def test_a_stalled_request_is_sent_again(cluster, server, target, method):
    choose, hit = once(Fault.STALL, lambda request: request.method == method)
    with proxy_of(server, choose) as proxy:
        assert_backs_up(cluster, proxy, target)
    assert hit


def test_only_an_endpoint_with_tls_needs_cas(cluster, server, target, tmp_path):
    no_cas = {"SSL_CERT_FILE": "/dev/null", "SSL_CERT_DIR": str(tmp_path)}
    assert_backs_up(cluster, server, target, **no_cas)
    result = backup(cluster, server, "create", target, AWS_ENDPOINT=f"https://127.0.0.1:{server.port}", **no_cas)
    assert "has no CA certificates" in result.stderr


def test_an_error_names_its_cause(cluster, server, target):
    assert "the bucket does not exist" in backup(cluster, server, "verify", "s3://misspelt/folder").stderr
    assert "AWS_ALLOW_HTTP" in backup(cluster, server, "verify", target, AWS_ALLOW_HTTP="false").stderr

    with proxy_of(server, lambda request: Refusal(412, "") if "If-Match" in request.headers else None) as proxy:
        assert "refuses a conditional write" in backup(cluster, proxy, "create", f"{target}-conditions").stderr

    def object_lock(request):
        if request.method == "PUT" and "x-amz-checksum-sha256" not in request.headers:
            return Refusal(400, "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests")

    with proxy_of(server, object_lock) as proxy:
        assert "AWS_CHECKSUM_ALGORITHM=sha256" in backup(cluster, proxy, "create", target).stderr
        assert_backs_up(cluster, proxy, target, AWS_CHECKSUM_ALGORITHM="sha256")
