"""A transactional producer, with which cases prepare and inspect transactions."""

from collections import Counter

from fixtures import until
from fixtures.raw.batches import TRANSACTIONAL, Record, batch
from fixtures.raw.fields import add_partitions_request

from .groups import offsets
from .logs import produce_request
from .run import Run

# No transaction expires during a case, unless the case asks for it.
TIMEOUT_MS = 600_000
# Kafka's coordinator also limits its own writes to the timeout, so its requests may then need repeating.
SHORT_TIMEOUT_MS = 2000

FINAL_STATES = {"Empty", "CompleteCommit", "CompleteAbort"}


def init_request(run: Run, name: str = "writer", **fields) -> dict:
    return {"transactional_id": run.name(name), "transaction_timeout_ms": TIMEOUT_MS, **fields}


class Producer:
    """A new instance of the producer `name`. `identity` has the fields that identify it in requests."""

    def __init__(self, run: Run, name: str = "writer", **fields):
        self.run = run
        self.transactional_id = run.name(name)
        self.next_sequences = Counter()

        response = run.system.retry("InitProducerId", **init_request(run, name, **fields))
        self.id = response["producer_id"]
        self.epoch = response["producer_epoch"]
        self.identity = {
            "transactional_id": self.transactional_id,
            "producer_id": self.id,
            "producer_epoch": self.epoch,
        }
        run.normalizer.placeholder("producer", self.id)

    def wrong_identities(self) -> dict[str, dict]:
        return {
            "future epoch of the producer": self.identity | {"producer_epoch": self.epoch + 5},
            "other producer id": self.identity | {"producer_id": self.id ^ (1 << 40)},
            "unknown transactional id": self.identity | {"transactional_id": self.run.missing},
            "empty transactional id": self.identity | {"transactional_id": ""},
        }

    def produce_request(self, value: bytes, partition: int = 0, **header_fields: int) -> dict:
        header = {
            "attributes": TRANSACTIONAL,
            "producer_id": self.id,
            "producer_epoch": self.epoch,
            "base_sequence": self.next_sequences[partition],
        }
        records = batch(Record(value), **header | header_fields)
        return produce_request(self.run.topic, records, partition) | {"transactional_id": self.transactional_id}

    def offsets_request(self, offset: int, partition: int = 0, **fields) -> dict:
        topics = offsets(self.run.topic, offset, partition, **fields)
        return self.identity | {"group_id": self.run.group, "topics": topics}

    def add_partition(self, partition: int = 0) -> None:
        request = add_partitions_request(self.identity, {self.run.topic: [partition]})
        self.run.system.call("AddPartitionsToTxn", **request)

    def add_group(self) -> None:
        self.run.system.call("AddOffsetsToTxn", **self.identity, group_id=self.run.group)

    def write(self, value: bytes, partition: int = 0) -> None:
        self.add_partition(partition)
        self.run.system.call("Produce", **self.produce_request(value, partition))
        self.next_sequences[partition] += 1

    def send_offset(self, offset: int, partition: int = 0) -> None:
        self.add_group()
        self.run.system.call("TxnOffsetCommit", **self.offsets_request(offset, partition))

    def commit(self) -> None:
        self.run.system.call("EndTxn", **self.identity, committed=True)
        self.wait_for_end()

    def abort(self) -> None:
        self.run.system.call("EndTxn", **self.identity, committed=False)
        self.wait_for_end()

    def state(self) -> str:
        response = self.run.system.call("DescribeTransactions", transactional_ids=[self.transactional_id])
        return response["transaction_states"][0]["transaction_state"]

    def wait_for_end(self) -> None:
        """Kafka answers EndTxn before the outcome has reached the partitions and the group."""
        what = f"the transaction of {self.transactional_id} ends on {self.run.system.cluster.name}"
        until(what, lambda: self.state() in FINAL_STATES, interval=0.01)


def replaced_producer(run: Run) -> Producer:
    """A producer whose successor has an open transaction in partition 0 and in the group."""
    old = Producer(run, "replaced")
    new = Producer(run, "replaced")
    new.add_partition()
    new.add_group()
    return old


def expired_producer(run: Run) -> Producer:
    """A producer whose transaction was aborted at its timeout. It had no records, which might have come too late."""
    producer = Producer(run, "expired", transaction_timeout_ms=SHORT_TIMEOUT_MS)
    run.system.retry("AddOffsetsToTxn", **producer.identity, group_id=run.group)
    producer.wait_for_end()
    return producer


def producers_in_each_state(run: Run) -> dict[str, Producer]:
    """The open transaction has records in the partitions 0 and 1. The others had theirs in partition 2."""
    producers = {name: Producer(run, name) for name in ("new", "open", "committed", "aborted")}
    producers["open"].write(b"open")
    producers["open"].write(b"open", partition=1)
    producers["committed"].write(b"committed", partition=2)
    producers["committed"].commit()
    producers["aborted"].write(b"aborted", partition=2)
    producers["aborted"].abort()
    return producers
