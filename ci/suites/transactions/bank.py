"""The money pipeline: its input, its workers, and the checks of its output.

A worker is called a teller, and has the arguments BROKERS NAME STATE_DIRECTORY. It reads the topic `transfers`, whose
records have an id as their key and `FROM TO AMOUNT` as their value. For each of them, it writes in one transaction:

    entries     with the keys FROM and TO, and the values `ID -AMOUNT` and `ID AMOUNT`
    receipts    with the key ID, and its own NAME as the value

It commits twice a second, so that a transaction is open most of the time. Its timeouts are short, so that the tests
are: 3 s for a request, 5 s for a transaction, and 6 s for the session in the group. A fourth argument,
`consumer`, makes it use that group protocol.
"""

import random
import sys
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from applications.drivers import build_go
from applications.waiting import eventually, eventually_equal
from fixtures.background import repeating
from fixtures.compaction import read_updates
from fixtures.java import class_path, compile_java, java_command
from fixtures.lines import assert_same_lines
from transactions.client import Client

HERE = Path(__file__).parent
PARTITIONS = 4
ACCOUNTS = [f"account-{number}" for number in range(100)]
OUTPUTS = ["entries", "receipts"]
BALANCES = "bank-balances-changelog"


@dataclass(frozen=True)
class Teller:
    library: str
    build: Callable[[], list]
    # Whether it also sums the entries of each account, in a store with the changelog BALANCES.
    keeps_balances: bool = False


def build_streams_teller() -> list:
    return java_command(compile_java(class_path("kafka"), HERE / "java/Teller.java"), "Teller")


def build_java_teller() -> list:
    return java_command(compile_java(class_path("kafka"), HERE / "java/PlainTeller.java"), "PlainTeller")


STREAMS = Teller("kafka-streams", build_streams_teller, keeps_balances=True)
CONFLUENT = Teller("confluent-kafka", lambda: [sys.executable, HERE / "teller.py"])
FRANZ_GO = Teller("franz-go", lambda: build_go("teller"))
TELLERS = [STREAMS, CONFLUENT, FRANZ_GO]
# Kafka Streams has a group protocol of its own.
TELLERS_WITH_BOTH_PROTOCOLS = [Teller("java", build_java_teller), CONFLUENT, FRANZ_GO]


@dataclass(frozen=True)
class Transfer:
    id: str
    payer: str
    payee: str
    amount: int


class Bank:
    def __init__(self, client: Client):
        self.client = client
        self.random = random.Random(0)
        self.transfers: list[Transfer] = []

        for topic in "transfers", *OUTPUTS:
            client.create_topic(topic, PARTITIONS)

        # These readers run throughout the test, so they would notice a record that is visible only for a while.
        for topic in OUTPUTS:
            client.records_so_far(topic)

    def open_for_business(self):
        """Orders about 100 transfers a second for the duration of a `with` statement."""
        return repeating(self._order_transfers, pause_seconds=0.05)

    def _order_transfers(self) -> None:
        for _ in range(5):
            payer, payee = self.random.sample(ACCOUNTS, 2)
            transfer = Transfer(f"transfer-{len(self.transfers)}", payer, payee, self.random.randrange(1, 1000))
            self.client.send("transfers", transfer.id, f"{payer} {payee} {transfer.amount}")
            self.transfers.append(transfer)

    def wait_for_earlier_transfers(self) -> None:
        ordered = {transfer.id for transfer in self.transfers}
        eventually("all earlier transfers have receipts", lambda: ordered <= self.client.table("receipts").keys())

    def wait_for_new_receipt(self, teller: str) -> None:
        """Waits until the teller has committed a transfer that is yet to be ordered."""
        ordered = {transfer.id for transfer in self.transfers}

        def has_new_receipt() -> bool:
            return any(it.value == teller and it.key not in ordered for it in self.client.records_so_far("receipts"))

        eventually(f"the teller {teller} commits", has_new_receipt)

    def count_aborted_receipts(self, teller: str) -> int:
        return sum(receipt.value == teller for receipt in self.client.aborted_so_far("receipts"))

    def check_books_balance(self) -> None:
        """No transfer is half done. No teller may be running, because a reader does not get a snapshot."""
        eventually("no transaction is open", lambda: not any(map(self.client.has_open_transaction, OUTPUTS)))
        entries = [update.value.split() for update in read_updates(self.client.cluster, "entries")]
        receipts = [update.key for update in read_updates(self.client.cluster, "receipts")]

        assert sum(int(amount) for _, amount in entries) == 0
        assert_same_lines(sorted(transfer for transfer, _ in entries), sorted(2 * receipts))
        assert len(receipts) == sum(self.client.committed_offsets("bank", "transfers").values())

    def check_each_transfer_is_booked_once(self) -> None:
        self.check_receipts_and_entries()
        for topic in OUTPUTS:
            self.client.check_aborted_records_are_hidden(topic)

    def check_receipts_and_entries(self) -> None:
        self.client.flush()
        self.wait_for_earlier_transfers()
        receipts = [receipt.key for receipt in self.client.records_so_far("receipts")]
        assert_same_lines(sorted(receipts), sorted(transfer.id for transfer in self.transfers))

        debits = [(it.payer, f"{it.id} {-it.amount}") for it in self.transfers]
        credits = [(it.payee, f"{it.id} {it.amount}") for it in self.transfers]
        eventually("all entries arrive", lambda: len(self.client.records_so_far("entries")) >= 2 * len(receipts))
        entries = [(entry.key, entry.value) for entry in self.client.records_so_far("entries")]
        assert_same_lines(sorted(entries), sorted(debits + credits))

    def check_balances(self) -> None:
        balances = Counter()
        for transfer in self.transfers:
            balances[transfer.payer] -= transfer.amount
            balances[transfer.payee] += transfer.amount

        expected = {account: str(balance) for account, balance in balances.items()}
        eventually_equal("the balances", lambda: self.client.table(BALANCES), expected)
