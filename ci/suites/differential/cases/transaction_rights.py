"""The rights that idempotent and transactional producers need."""

import itertools

from fixtures.raw.acls import on_group, on_topic, on_transactional_id
from fixtures.raw.fields import add_partitions_request

from ..groups import committed_offset
from ..logs import LATEST, offset_at
from ..registry import rights_case
from ..rights import compare_rights
from ..system import TRANSACTION_KEY
from ..transactions import Producer, init_request


def on_writer(operation: str, run):
    return on_transactional_id(operation, run.name("writer"))


def open_transaction(run) -> Producer:
    run.create_topic()
    producer = Producer(run)
    producer.write(b"open")
    return producer


@rights_case("FindCoordinator", first_version=1)
def rights_to_find_a_transaction(run):
    compare_rights(run, [on_writer("DESCRIBE", run)], {"key": run.name("writer"), "key_type": TRANSACTION_KEY})


@rights_case("InitProducerId")
def rights_to_idempotence(run):
    compare_rights(run, [on_topic("WRITE", run.topic)], {"transactional_id": None})


@rights_case("InitProducerId", short=True)
def rights_to_start(run):
    compare_rights(run, [on_writer("WRITE", run)], init_request(run))


@rights_case("AddPartitionsToTxn")
def rights_to_add_a_partition(run):
    request = add_partitions_request(open_transaction(run).identity, {run.topic: [0]})
    compare_rights(run, [on_writer("WRITE", run), on_topic("WRITE", run.topic)], request)


@rights_case("AddPartitionsToTxn")
def rights_to_add_a_missing_topic(run):
    request = add_partitions_request(open_transaction(run).identity, {run.topic: [0], run.missing: [0]})
    compare_rights(run, [on_writer("WRITE", run), on_topic("WRITE", run.missing)], request, fails=True)


@rights_case("Produce", first_version=3)
def rights_to_write_in_a_transaction(run):
    def request():
        return producer.produce_request(b"value", base_sequence=offset_at(run, LATEST))

    producer = open_transaction(run)
    compare_rights(run, [on_writer("WRITE", run), on_topic("WRITE", run.topic)], request)


@rights_case("AddOffsetsToTxn")
def rights_to_add_a_group(run):
    request = open_transaction(run).identity | {"group_id": run.group}
    compare_rights(run, [on_writer("WRITE", run), on_group("READ", run.group)], request)


@rights_case("TxnOffsetCommit")
def rights_to_send_offsets(run):
    def request():
        producer.add_group()
        return producer.offsets_request(next(numbers))

    def offset_after_commit():
        producer.commit()
        return committed_offset(run)

    numbers = itertools.count()
    producer = open_transaction(run)
    needed = [on_writer("WRITE", run), on_group("READ", run.group), on_topic("READ", run.topic)]
    compare_rights(run, needed, request, offset_after_commit)


@rights_case("EndTxn")
def rights_to_end(run):
    def request():
        producer.write(b"value")
        return producer.identity | {"committed": True}

    producer = open_transaction(run)
    compare_rights(run, [on_writer("WRITE", run)], request, lambda: producer.state() == "Ongoing")


@rights_case("DescribeTransactions")
def rights_to_describe(run):
    request = {"transactional_ids": [open_transaction(run).transactional_id]}
    compare_rights(run, [on_writer("DESCRIBE", run), on_topic("DESCRIBE", run.topic)], request)


@rights_case("DescribeTransactions")
def rights_to_describe_a_missing_id(run):
    compare_rights(run, [on_writer("DESCRIBE", run)], {"transactional_ids": [run.name("writer")]}, fails=True)


@rights_case("ListTransactions")
def rights_to_list(run):
    compare_rights(run, [on_writer("DESCRIBE", run)], {"producer_id_filters": [open_transaction(run).id]})
