"""The script of the MirrorMaker page must notice an incomplete copy. These tests write to both clusters themselves."""

import uuid

import pytest
from confluent_kafka import Producer, TopicPartition

from fixtures import KafkaCluster, SeedlogCluster
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import PATIENCE
from migration.shop import TIMESTAMP, recreate_topic, write
from migration.terminal import Terminal


class Copy:
    """A topic that has the same two records in both clusters."""

    def __init__(self, kafka: KafkaCluster, seedlog: SeedlogCluster, terminal: Terminal):
        self.terminal = terminal
        self.kafka = ReferenceClient(kafka)
        self.seedlog = ReferenceClient(seedlog)
        self.topic = f"copy.{uuid.uuid4().hex}"
        self.configure(f"topics={self.topic}")
        terminal.run(f"echo bootstrap.servers={kafka.brokers} > kafka.conf")
        terminal.run(f"echo bootstrap.servers={seedlog.brokers} > seedlog.conf")
        for client in (self.kafka, self.seedlog):
            client.create_topic(self.topic, 1)
            write(client, self.topic, "a", "b")

    def configure(self, line: str) -> None:
        self.terminal.run("cat >> common.properties", input=f"{line}\n")

    def succeeds(self, command: str) -> str:
        return self.terminal.run(f"python3 migration.py {command}")

    def fails(self, command: str, message: str) -> None:
        result = self.terminal.try_run(f"python3 migration.py {command} 2>&1")
        assert result.returncode == 1, result.stdout
        assert message in result.stdout


@pytest.fixture(scope="module")
def seedlog():
    with SeedlogCluster(1) as running:
        yield running


@pytest.fixture
def copy(kafka, seedlog, tmp_path):
    return Copy(kafka, seedlog, Terminal(kafka, seedlog, tmp_path))


def test_a_late_record_in_kafka_stops_the_rollback(copy):
    copy.succeeds("cut-over")
    write(copy.kafka, copy.topic, "late")
    copy.fails("prepare-rollback", "after the cutover, from offset 2")
    copy.fails("cut-over", "already exists")


def test_a_recreated_topic_must_be_copied_back_from_its_beginning(copy):
    copy.succeeds("cut-over")
    recreate_topic(copy.seedlog, copy.topic)
    write(copy.seedlog, copy.topic, "c", "d")
    copy.fails("check-rollback", "offset 0 is missing")
    write(copy.kafka, copy.topic, "c", "d")
    copy.succeeds("check-rollback")


def test_a_deleted_copy_is_incomplete_even_with_the_latest_record(copy):
    copy.succeeds("check")
    recreate_topic(copy.seedlog, copy.topic)
    copy.fails("check", "offset 0 is missing")
    write(copy.seedlog, copy.topic, "b")
    copy.fails("cut-over", "offset 0 is missing")


@pytest.mark.parametrize(("source", "command"), [("kafka", "check"), ("seedlog", "check-rollback")])
def test_an_open_transaction_fails_the_check(copy, source, command):
    copy.succeeds("cut-over")
    client = getattr(copy, source)
    producer = Producer(client.connection | {"transactional.id": copy.topic})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce(copy.topic, "open")
    producer.flush(PATIENCE)
    write(client, copy.topic, "hidden")
    copy.fails(command, "has an open transaction")


def test_the_topics_are_those_that_mirror_maker_selects(copy):
    copy.kafka.create_topic("invoices.eu", 1)
    write(copy.kafka, "invoices.eu", "a")
    copy.configure(rf"topics={copy.topic}, invoices\\.(eu|us)")
    copy.fails("check", "invoices.eu, partition 0: does not exist")
    copy.configure("topics.exclude=.*eu")
    assert "invoices.eu" in copy.succeeds("check")


def test_duplicates_pass_but_a_gap_does_not(copy):
    write(copy.kafka, copy.topic, "c", "d", "e")
    write(copy.seedlog, copy.topic, "b", "c", "e")
    copy.fails("check", "offset 3 is missing")


def test_a_compacted_topic_needs_only_the_latest_values(copy):
    copy.seedlog.change_setting(copy.topic, "cleanup.policy", "compact")
    write(copy.kafka, copy.topic, "c", None)
    copy.fails("check", "differs in 1 of 1 keys")
    write(copy.seedlog, copy.topic, None)
    copy.succeeds("check")


def test_a_key_that_only_the_target_has_is_a_missed_deletion(copy):
    for client in (copy.kafka, copy.seedlog):
        client.change_setting(copy.topic, "cleanup.policy", "compact")
    # As if the source had removed the key, and then its tombstone.
    copy.seedlog.send(copy.topic, "deleted", "value")
    copy.seedlog.flush()
    copy.fails("check", "differs in 1 of 2 keys")


def test_a_rollback_refuses_a_topic_that_has_not_been_cut_over(copy):
    copy.succeeds("cut-over")
    for client in (copy.kafka, copy.seedlog):
        client.create_topic(f"{copy.topic}.later", 1)
    copy.configure(f"topics={copy.topic}.*")
    copy.fails("prepare-rollback --accept-late", "have not been cut over")


def test_records_that_the_target_has_deleted_must_be_accepted(copy):
    [response] = copy.seedlog.admin.delete_records([TopicPartition(copy.topic, 0, 1)]).values()
    response.result()
    copy.fails("check", "seedlog has deleted records")
    copy.succeeds("check --accept-deleted")
    copy.kafka.send(copy.topic, "key", "newer", timestamp=TIMESTAMP + 1)
    copy.kafka.flush()
    copy.fails("check --accept-deleted", "offset 2 is missing")
