"""An exactly-once pipeline: a source numbers the records of each partition, a worker copies, a verifier counts."""

import time

from confluent_kafka import OFFSET_BEGINNING, KafkaError, KafkaException, Message, TopicPartition

from soak.kafka_clients import BACKLOG_RECORDS_MAX, Clients, poll_for, raise_error

INPUT = "input"
OUTPUT = "output"

ABORT_EVERY = 5
RESTART_EVERY = 47
CALL_SECONDS_MAX = 20


class Source:
    """Does not wait for acknowledgements, so that a fault hits several requests in flight."""

    def __init__(self, clients: Clients):
        self.producer = clients.idempotent_producer()
        self.partitions = clients.partitions
        self.next_number = 0
        self.acknowledged = [0 for _ in clients.partitions]

    def write_batch(self) -> None:
        self.producer.poll(0)
        if len(self.producer) > BACKLOG_RECORDS_MAX:
            return
        for _ in range(5):
            value = f"{self.next_number} ".ljust(100, "x")
            for partition in self.partitions:
                self.producer.produce(INPUT, value, partition=partition, on_delivery=self._count)
            self.next_number += 1

    def _count(self, error: KafkaError | None, message: Message) -> None:
        raise_error(error)
        self.acknowledged[message.partition()] += 1


class Worker:
    """Copies records in transactions. It aborts some of them, and leaves others open for its successor to abort."""

    def __init__(self, clients: Clients):
        self.clients = clients
        self.batch: list[Message] = []
        self.membership = None

        self.transactions = 0
        self.commits = 0
        self.aborts = 0
        self.restarts = 0
        self._connect()

    def step(self) -> None:
        try:
            if not self.is_initialized:
                self._initialize()
            self._transact()
        except KafkaException as exception:
            # A fault can fail any transaction. The verifier decides whether the outcome is correct.
            print(f"{time.strftime('%T')} the worker restarts after: {exception}")
            self._restart()

    def close(self) -> None:
        self.consumer.close()
        self.producer.purge()
        self.producer.close()

    def _connect(self) -> None:
        self.producer = self.clients.transactional_producer("worker")
        self.consumer = self.clients.consumer("workers")
        self.is_initialized = False

    def _restart(self) -> None:
        self.close()
        self._connect()

    def _initialize(self) -> None:
        self.producer.init_transactions(CALL_SECONDS_MAX)
        self.consumer.subscribe([INPUT], on_assign=self._note_membership, on_revoke=lambda *_: self.batch.clear())
        self.is_initialized = True

    def _note_membership(self, *_) -> None:
        self.membership = self.consumer.consumer_group_metadata()

    def _transact(self) -> None:
        self.batch.clear()
        for message in poll_for(self.consumer, 0.5):
            self.batch.append(message)
        if not self.batch:
            return

        self.transactions += 1
        if self.transactions % RESTART_EVERY == 0:
            self._write(b"abandoned")
            self._restart()
            self.restarts += 1
        elif self.transactions % ABORT_EVERY == 0:
            self._write(b"aborted")
            self.producer.abort_transaction(CALL_SECONDS_MAX)
            self._rewind()
            self.aborts += 1
        else:
            self._write(b"committed")
            self.producer.commit_transaction(CALL_SECONDS_MAX)
            self.commits += 1

    def _write(self, outcome: bytes) -> None:
        """Opens a transaction with the batch and its offsets. Each record names the intended outcome."""
        self.producer.begin_transaction()
        for message in self.batch:
            self.producer.produce(OUTPUT, outcome + b" " + message.value(), partition=message.partition())
        # An abort would drop the records that are not sent yet.
        self.producer.flush(CALL_SECONDS_MAX)

        ends = {message.partition(): message.offset() + 1 for message in self.batch}
        offsets = [TopicPartition(INPUT, partition, end) for partition, end in ends.items()]
        self.producer.send_offsets_to_transaction(offsets, self.membership, CALL_SECONDS_MAX)

    def _rewind(self) -> None:
        """Uses the group's offsets, so that a wrong one causes a loss or a duplicate."""
        for partition in self.consumer.committed(self.consumer.assignment(), CALL_SECONDS_MAX):
            raise_error(partition.error)
            if partition.offset < 0:
                partition.offset = OFFSET_BEGINNING
            self.consumer.seek(partition)


class Verifier:
    """Fails at the first output record that is aborted or out of sequence."""

    def __init__(self, clients: Clients):
        self.consumer = clients.consumer("unused")
        self.consumer.assign([TopicPartition(OUTPUT, partition, 0) for partition in clients.partitions])
        self.verified = [0 for _ in clients.partitions]
        self.next_offsets = [0 for _ in clients.partitions]
        # The log has no transaction markers, so each skipped offset is an aborted record.
        self.skipped = 0

    def step(self) -> None:
        for message in poll_for(self.consumer, 0.5):
            self.check(message)

    def check(self, message: Message) -> None:
        partition = message.partition()
        place = f"{OUTPUT}/{partition} at offset {message.offset()}"
        outcome, number, _ = message.value().decode().split(" ")
        assert outcome == "committed", f"an aborted record is visible in {place}"
        assert int(number) >= self.verified[partition], f"a record is duplicated in {place}"
        assert int(number) == self.verified[partition], f"a record is missing in {place}"

        self.skipped += message.offset() - self.next_offsets[partition]
        self.next_offsets[partition] = message.offset() + 1
        self.verified[partition] += 1
