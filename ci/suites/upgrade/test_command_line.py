"""The command line of this version with the nodes and the state files of the previous one."""

import json
import os
import subprocess

from fixtures import STABLE_LEADER, SeedlogCluster

PREVIOUS = os.environ["SEEDLOG_PREVIOUS"]


def test_verdicts_and_searches_stay_right_during_a_rolling_upgrade():
    cluster = SeedlogCluster(3, [STABLE_LEADER])
    for node in cluster.nodes:
        node.command[0] = PREVIOUS
    with cluster:
        cluster.seedlog("produce", "-m", '{"a":1,"b":2}')
        assert cluster.seedlog("consume", "--where", "a = 1 and b = 2")
        assert not cluster.seedlog("consume", "--where", "a = 1 and b = 3")

        upgraded = cluster.nodes[0]
        upgraded.kill()
        upgraded.command[0] = cluster.program
        upgraded.start()
        cluster.wait_until_ready()
        assert json.loads(cluster.seedlog("status", "--output=json"))["state"] == "healthy"
        assert [node.http("/v1/health")["state"] for node in cluster.nodes] == ["healthy"] * 3
        findings = json.loads(cluster.try_seedlog("doctor", "--output=json").stdout)["findings"]
        assert "UNHEALTHY" not in [finding["reason"] for finding in findings]


def test_an_import_of_the_previous_version_continues_without_a_lost_or_repeated_line(tmp_path):
    file = tmp_path / "users.txt"
    resume = ["produce", "-t", "users", "-K", ":", "--resume", file]
    with SeedlogCluster(1) as cluster:
        cluster.seedlog("topic", "create", "users", "--partitions=3")
        file.write_bytes(b"a:1\r\n\r\nb:2\r\n")
        subprocess.run([PREVIOUS, *resume], env=cluster.client_environment(), check=True)
        for appended in (b"\r\nc:3\r\n", b"d:4\r\n"):
            file.write_bytes(file.read_bytes() + appended)
            cluster.seedlog(*resume)
        records = cluster.seedlog("consume", "users", "--format", "%k=%s;").split(b";")[:-1]
        assert sorted(records) == [b"a=1", b"b=2", b"c=3", b"d=4"]
