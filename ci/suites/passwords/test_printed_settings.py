"""The settings that `seedlog user add` prints work as they are."""

from pathlib import Path

import pytest

from fixtures import need, run
from fixtures.java import class_path, java_command


def pasted_settings(cluster, user: str, heading: str) -> Path:
    """Adds a user who may write the topic of the same name. Returns a file with one paragraph of the output."""
    output = cluster.seedlog("user", "add", user).decode()
    cluster.seedlog("acl", "allow", user, "--produce", "--topic", user)

    [paragraph] = [paragraph for paragraph in output.split("\n\n") if paragraph.startswith(heading)]
    file = cluster.directory / f"{user}.properties"
    file.write_text(f"{paragraph}\n")
    return file


def test_the_settings_for_librdkafka(cluster):
    need("kcat")
    file = pasted_settings(cluster, "kcat", "# librdkafka")
    run("kcat", "-F", file, "-P", "-t", "kcat", input="hello\n", timeout=60)
    assert cluster.seedlog("consume", "-t", "kcat") == b"hello\n"


@pytest.mark.nightly
def test_the_settings_for_java(cluster):
    file = pasted_settings(cluster, "java", "# Java")
    # Unlike the console producer, this tool also takes the addresses from the file.
    tool = java_command(class_path("kafka"), "org.apache.kafka.tools.ProducerPerformance", "--command-config", file)
    run(*tool, "--topic=java", "--num-records=3", "--payload-monotonic", "--throughput=-1")
    assert cluster.seedlog("consume", "-t", "java") == b"0\n1\n2\n"
