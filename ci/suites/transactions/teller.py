"""A worker of the money pipeline with confluent-kafka. bank.py describes its task and its arguments."""

import contextlib
import logging
import sys
import time
from collections.abc import Callable

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, Producer, TopicPartition

BROKERS, NAME = sys.argv[1:3]
COMMIT_INTERVAL = 0.5

CONNECTION = {"bootstrap.servers": BROKERS, "socket.timeout.ms": 3000, "socket.connection.setup.timeout.ms": 3000}
PRODUCER = {
    "transactional.id": NAME,
    "transaction.timeout.ms": 5000,
    "request.timeout.ms": 3000,
    "partitioner": "murmur2_random",
}
CONSUMER = {
    "group.id": "bank",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    # Also the timeout of a JoinGroup request to a leader that hangs. The default is as long as the test waits.
    "max.poll.interval.ms": 30000,
}
if "consumer" in sys.argv[4:]:
    CONSUMER["group.protocol"] = "consumer"
else:
    CONSUMER |= {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000}


def with_retries(call: Callable, *arguments) -> None:
    while True:
        try:
            return call(*arguments)
        except KafkaException as exception:
            if not exception.args[0].retriable():
                raise


class Teller:
    def __init__(self):
        self.producer = Producer(CONNECTION | PRODUCER)
        self.consumer = Consumer(CONNECTION | CONSUMER)
        self.membership = None
        # The next offset of each partition that the open transaction has read from. Empty if none is open.
        self.positions: dict[int, int] = {}
        self.first_offsets: dict[int, int] = {}

    def close(self) -> None:
        self.positions.clear()
        self.consumer.close()
        self.producer.purge()
        self.producer.close()

    def run(self) -> None:
        """Raises KafkaException if an abort cannot repair an error, for example if the producer is fenced."""
        with_retries(self.producer.init_transactions)
        self.consumer.subscribe(["transfers"], on_assign=self._note_membership, on_revoke=self._give_up)

        while True:
            try:
                self._book_for(COMMIT_INTERVAL)
                self._commit()
            except KafkaException as exception:
                if not exception.args[0].txn_requires_abort():
                    raise
                logging.warning("aborting after: %s", exception)
                self._abort()
                self._rewind()

    def _note_membership(self, *_) -> None:
        self.membership = self.consumer.consumer_group_metadata()

    def _give_up(self, *_) -> None:
        """With the consumer protocol, the worker keeps some partitions, and must read their aborted transfers again."""
        first_offsets = dict(self.first_offsets) if self.positions else {}
        self._abort()
        for partition, offset in first_offsets.items():
            self.consumer.seek(TopicPartition("transfers", partition, offset))

    def _book_for(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0:
            message = self.consumer.poll(left)
            if message is None:
                continue
            if message.error():
                raise KafkaException(message.error())
            self._book(message)

    def _book(self, transfer: Message) -> None:
        if not self.positions:
            self.producer.begin_transaction()
            self.first_offsets.clear()
        self.first_offsets.setdefault(transfer.partition(), transfer.offset())
        self.positions[transfer.partition()] = transfer.offset() + 1

        transfer_id = transfer.key().decode()
        payer, payee, amount = transfer.value().decode().split()
        self.producer.produce("entries", key=payer, value=f"{transfer_id} -{amount}")
        self.producer.produce("entries", key=payee, value=f"{transfer_id} {amount}")
        self.producer.produce("receipts", key=transfer_id, value=NAME)

    def _commit(self) -> None:
        if self.positions:
            offsets = [TopicPartition("transfers", *position) for position in self.positions.items()]
            with_retries(self.producer.send_offsets_to_transaction, offsets, self.membership)
            with_retries(self.producer.commit_transaction)
            self.positions.clear()

    def _abort(self) -> None:
        if self.positions:
            self.positions.clear()
            with_retries(self.producer.abort_transaction)

    def _rewind(self) -> None:
        for partition in self.consumer.committed(self.consumer.assignment()):
            if partition.offset < 0:
                partition.offset = OFFSET_BEGINNING
            self.consumer.seek(partition)


while True:
    try:
        with contextlib.closing(Teller()) as teller:
            teller.run()
    except KafkaException as exception:
        logging.warning("starting again after: %s", exception)
