"""Applications with state move from Kafka to seedlog, and neither skip nor repeat a record."""

import contextlib
from pathlib import Path

import pytest

from fixtures import STABLE_LEADER, KafkaCluster, SeedlogCluster
from fixtures.apps.connect import Worker
from fixtures.apps.waiting import eventually
from fixtures.java import class_path, compile_java, java_command
from fixtures.lines import assert_same_lines
from fixtures.pipelines.bank import ACCOUNTS, BALANCES, STREAMS, Bank
from fixtures.pipelines.client import Client
from fixtures.pipelines.events import Events
from migration.mirror import Mirror

FLINK_JOB = Path(__file__).parents[1] / "transactions/java/FlinkJob.java"


@pytest.fixture
def kafka():
    # Flink asks for an hour.
    with KafkaCluster(1, {"transaction.max.timeout.ms": 3_600_000}) as running:
        yield running


@pytest.fixture
def cluster():
    with SeedlogCluster(3, [STABLE_LEADER]) as running:
        yield running


@pytest.fixture
def old(kafka):
    with contextlib.closing(Client(kafka)) as client:
        yield client


@pytest.fixture
def new(cluster):
    with contextlib.closing(Client(cluster)) as client:
        yield client


@pytest.mark.parametrize("is_killed", [False, True])
def test_exactly_once_streams_keeps_its_state_directory(is_killed, kafka, cluster, old, new, start, tmp_path):
    mirror = Mirror(kafka.brokers, cluster)
    bank = Bank(old)
    with mirror.running():
        with bank.open_for_business():
            first = start("streams", [*STREAMS.build(), kafka.brokers, "first", tmp_path])
            eventually("all accounts have a balance", lambda: len(old.table(BALANCES)) == len(ACCOUNTS))
            mirror.fails("--cut-over", "the cutover is refused")
            if is_killed:
                eventually("a transaction is open", lambda: old.has_open_transaction(BALANCES))
                first.kill()
            else:
                first.stop()
            stopped_at = len(bank.transfers)
            eventually("there is a backlog", lambda: len(bank.transfers) > stopped_at + 100)
        old.flush()
        mirror.cut_over_when_idle()

    bank.client = new
    assert 0 < sum(new.committed_offsets("bank", "transfers").values()) < len(bank.transfers)
    with bank.open_for_business():
        second = start("streams", [*STREAMS.build(), cluster.brokers, "second", tmp_path])
        bank.wait_for_new_receipt("second")
    bank.check_receipts_and_entries()
    bank.check_balances()
    # Streams discards its local state after a crash, or if the offsets of its checkpoints do not fit.
    assert is_killed or "TaskCorruptedException" not in second.log_file.read_text()


@pytest.mark.parametrize("naming", ["INCREMENTING", "POOLING"])
def test_a_flink_job_continues_from_its_savepoint(naming, kafka, cluster, old, new, start, tmp_path):
    classes = compile_java(class_path("flink"), FLINK_JOB)
    command = java_command(classes, "FlinkJob", options=[f"-Djava.io.tmpdir={tmp_path}"])
    mirror = Mirror(kafka.brokers, cluster)
    events = Events(old)
    old.create_topic("copies")

    with mirror.running():
        with events.flowing():
            first = start("flink", [*command, kafka.brokers, naming, tmp_path / "checkpoints", "first"])
            eventually("the job commits", lambda: old.records_so_far("copies"))
            first.write_line(str(tmp_path / "savepoints"))
            [savepoint] = eventually("the job has stopped with a savepoint", first.lines)
            stopped_at = len(events.sent)
            eventually("there is a backlog", lambda: len(events.sent) > stopped_at + 100)
        old.flush()
        mirror.cut_over_when_idle()

    events.client = new
    with events.flowing():
        start("flink", [*command, cluster.brokers, naming, tmp_path / "checkpoints", "second", savepoint])
        eventually("the job commits", lambda: "second" in new.table("copies").values())
    new.flush()
    eventually("all events are copied", lambda: new.table("copies").keys() >= set(events.sent))
    assert_same_lines(sorted(record.key for record in new.records_so_far("copies")), sorted(events.sent))


def test_a_connect_sink_moves_with_its_internal_topics(kafka, cluster, old, new, start):
    one_replica = "".join(f"{name}.storage.replication.factor=1\n" for name in ("config", "offset", "status"))
    events = Events(old)
    first = Worker(kafka, start, one_replica)
    first.call("PUT", "/connectors/sink/config", {"connector.class": "PrintingSink", "topics": "events"})
    with events.flowing():
        eventually("the sink prints", first.process.lines)
        first.process.stop()
    old.flush()
    Mirror(kafka.brokers, cluster).cut_over_when_idle()

    events.client = new
    second = Worker(cluster, start)
    with events.flowing():
        eventually("the sink prints", second.process.lines)
    new.flush()
    printed = eventually("all events are printed", lambda: printed_by(first, second, count=len(events.sent)))
    assert len(set(printed)) == len(printed) == len(events.sent)


def printed_by(*workers: Worker, count: int) -> list[str]:
    """Empty until there are `count` lines."""
    lines = [line for worker in workers for line in worker.process.lines()]
    return lines if len(lines) >= count else []
