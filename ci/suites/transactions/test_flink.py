"""Flink's exactly-once sink. It commits a transaction only after a checkpoint has recorded it."""

from pathlib import Path

import pytest

from fixtures.apps.waiting import eventually, wait_for_growth
from fixtures.java import class_path, compile_java, java_command
from fixtures.pipelines.events import Events
from transactions.crashes import block_commit

SOURCE = Path(__file__).parent / "java/FlinkJob.java"


def latest_checkpoint(directory: Path) -> Path:
    complete = [file.parent for file in directory.glob("*/chk-*/_metadata")]
    return max(complete, key=lambda checkpoint: int(checkpoint.name.removeprefix("chk-")))


@pytest.mark.parametrize("naming", ["INCREMENTING", "POOLING"])
def test_a_job_recovers_from_a_checkpoint_without_loss_or_duplicates(naming, cluster, proxy, client, start, tmp_path):
    classes = compile_java(class_path("flink"), SOURCE)
    # A killed job leaves its temporary files behind.
    options = [f"-Djava.io.tmpdir={tmp_path}"]
    command = java_command(classes, "FlinkJob", cluster.brokers, naming, tmp_path / "checkpoints", options=options)
    events = Events(client)
    client.create_topic("copies")

    def count_copies(job: str) -> int:
        return sum(record.value == job for record in client.records_so_far("copies"))

    with events.flowing():
        first = start("flink", [*command, "first"])
        eventually("the job commits", lambda: count_copies("first"))

        # One subtask waits for the commit of a checkpointed transaction, which the next job must repeat.
        # The other one writes to a later transaction, which the next job must abort.
        block_commit(proxy, client, "copies")
        for _ in range(2):
            wait_for_growth("the other subtask writes", lambda: sum(client.end_offsets("copies").values()))
        first.kill()
        committed_before_recovery = count_copies("first")

        cluster.wait_until_ready().kill()
        eventually("another node leads", cluster.leader)
        cluster.start()

        start("flink", [*command, "second", latest_checkpoint(tmp_path / "checkpoints")])
        eventually("the recovered job commits", lambda: count_copies("second"))

    events.check_copied_once("copies")
    assert count_copies("first") > committed_before_recovery
