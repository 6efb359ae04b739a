"""One failed topic does not stop a mirror."""

import json
import urllib.request

import pytest

from fixtures import SeedlogCluster, running, until
from fixtures.ports import free_port

TRIMMED = "app-counts-repartition"


@pytest.mark.parametrize("topics", [3, pytest.param(990, marks=pytest.mark.nightly)])
def test_a_trimmed_topic_holds_back_only_the_group_offsets_until_it_is_excluded(topics):
    with SeedlogCluster(1) as source, SeedlogCluster(1) as destination:
        mirror = ["mirror", f"--from={source.brokers}", f"--addr={destination.brokers}"]
        for topic in [TRIMMED, "orders", *(f"other-{number}" for number in range(topics))]:
            source.nodes[0].http(f"/v1/topics/{topic}/records", {"records": [{"value_text": "first"}]})
        destination.seedlog(*mirror, "--once")

        source.seedlog("produce", "-t", TRIMMED, input=b"a\nb\nc\n")
        source.seedlog("topic", "trim", TRIMMED, 3, "--yes")
        source.seedlog("produce", "-t", "orders", "-m", "second")
        source.seedlog("consume", "-t", "orders", "--group=billing")

        metrics_address = f"127.0.0.1:{free_port()}"
        assert destination.try_seedlog(*mirror, "--once", "--skip-trimmed=other-*", "--yes").returncode == 1
        assert destination.seedlog("consume", "-t", "orders") == b"first\nsecond\n"
        with running(destination.program, *mirror, f"--metrics-addr={metrics_address}"):
            for value in ["third", "fourth"]:
                source.seedlog("produce", "-t", "orders", "-m", value)
                until("it is copied", lambda it=value: it.encode() in destination.seedlog("consume", "-t", "orders"))
            with urllib.request.urlopen(f"http://{metrics_address}/metrics") as page:
                assert f'seedlog_mirror_topic_failed{{topic="{TRIMMED}"}} 1' in page.read().decode()

        status = destination.try_seedlog(*mirror, "--status", "--output=json")
        assert status.returncode == 1
        assert [failed["topic"] for failed in json.loads(status.stdout)["failed_topics"]] == [TRIMMED]
        assert b"billing" not in destination.seedlog("group", "list")

        destination.seedlog(*mirror, "--once", "--exclude=*-repartition")
        assert b"billing" in destination.seedlog("group", "list")
        assert destination.seedlog("consume", "-t", TRIMMED) == b"first\n"

        destination.seedlog(*mirror, "--once", "--skip-trimmed=*-repartition", "--yes")
        assert destination.seedlog("consume", "-t", TRIMMED) == b"c\n"


def test_a_restarted_mirror_does_not_claim_an_empty_topic_that_was_made_writable():
    with SeedlogCluster(1) as source, SeedlogCluster(1) as destination:
        once = ["mirror", f"--from={source.brokers}", "--once"]
        source.seedlog("topic", "create", "orders")
        destination.seedlog(*once)
        destination.seedlog("topic", "set", "orders", "--writable", "--yes")

        destination.seedlog(*once)
        source.seedlog("produce", "-t", "orders", "-m", "late")
        assert destination.try_seedlog(*once).returncode == 1
        destination.seedlog("produce", "-t", "orders", "-m", "own")
        assert destination.seedlog("consume", "-t", "orders") == b"own\n"


def test_a_mirror_from_the_wrong_source_changes_nothing():
    with SeedlogCluster(1) as source, SeedlogCluster(1) as wrong, SeedlogCluster(1) as destination:
        source.seedlog("produce", "-t", "orders", "-m", "right")
        source.seedlog("topic", "create", "empty")
        destination.seedlog("mirror", f"--from={source.brokers}", "--once")
        for topic in ["orders", "empty"]:
            wrong.seedlog("produce", "-t", topic, "-m", "wrong")

        assert destination.try_seedlog("mirror", f"--from={wrong.brokers}", "--once").returncode == 1
        assert destination.seedlog("consume", "-t", "empty") == b""


def test_a_mirror_restarts_after_the_source_has_deleted_a_named_topic():
    with SeedlogCluster(1) as source, SeedlogCluster(1) as destination:
        mirror = ["mirror", f"--from={source.brokers}", f"--addr={destination.brokers}", "--topic=orders,gone"]
        for topic in ["orders", "gone"]:
            source.seedlog("topic", "create", topic)
        destination.seedlog(*mirror, "--once")
        source.seedlog("topic", "delete", "gone", "--yes")
        source.seedlog("produce", "-t", "orders", "-m", "later")

        with running(destination.program, *mirror):
            until("the other topic is copied", lambda: destination.seedlog("consume", "-t", "orders"), 20)
