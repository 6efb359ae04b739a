"""Two workers move money between accounts, while leaders and workers fail."""

from collections.abc import Callable

import pytest

from fixtures import SeedlogCluster, until
from fixtures.apps.process import Process
from fixtures.apps.waiting import eventually
from fixtures.outages import cut_off_from_all, cut_off_from_the_nodes, killed, leads, paused
from fixtures.pipelines.bank import TELLERS, Bank

NAMES = ["ada", "bob"]
# A fault can fall between two transactions of a worker. It is then repeated.
ATTEMPTS_MAX = 8


class Pipeline:
    def __init__(self, bank: Bank, start_worker: Callable[[str], Process]):
        self.bank = bank
        self.cluster = bank.client.cluster
        self.start_worker = start_worker
        self.workers = {name: start_worker(name) for name in NAMES}

    def wait_until_all_workers_commit(self) -> None:
        for name in NAMES:
            self.bank.wait_for_new_receipt(name)

    def interrupt_leader(self, outage) -> None:
        """The outage lasts until both workers commit without the old leader, which then finds their stale requests."""
        leader = self.cluster.wait_until_ready()
        others = [node for node in self.cluster.nodes if node is not leader]
        until("a transaction is open", lambda: self.bank.client.has_open_transaction("entries"))

        with outage(leader, others):
            eventually("another node leads", lambda: any(map(leads, others)))
            self.wait_until_all_workers_commit()
        self.cluster.wait_until_ready()

    def abort_transaction_by(self, fault: Callable[[str], None], name: str) -> None:
        for _ in range(ATTEMPTS_MAX):
            self.bank.wait_for_earlier_transfers()
            aborted_before = self.bank.count_aborted_receipts(name)
            fault(name)
            self.wait_until_all_workers_commit()
            if self.bank.count_aborted_receipts(name) > aborted_before:
                return
        pytest.fail(f"{fault.__name__} never hit a transaction of {name}")

    def kill_and_restart(self, name: str) -> None:
        self.workers[name].kill()
        self.workers[name] = self.start_worker(name)

    def pause_until_replaced(self, name: str) -> None:
        """A new leader has to time the transaction out. The worker wakes up when its partitions have another owner."""
        self.workers[name].pause()
        self.cluster.wait_until_ready().kill()
        eventually("another node leads", self.cluster.leader)
        self.cluster.start()

        self.bank.wait_for_earlier_transfers()
        self.workers[name].resume()

    def pause_all_for_audit(self, _name: str) -> None:
        for worker in self.workers.values():
            worker.pause()
        self.bank.check_books_balance()
        for worker in self.workers.values():
            worker.resume()


@pytest.fixture(scope="module", params=TELLERS, ids=lambda teller: teller.library)
def teller(request):
    return request.param


@pytest.fixture(scope="module")
def command(teller):
    """Its scope makes the build precede the private network, from which nothing can be downloaded."""
    return teller.build()


@pytest.fixture
def cluster(private_network):
    cluster = SeedlogCluster(3)
    for node in cluster.nodes:
        node.group_id = node.number

    with cluster:
        yield cluster


def test_each_transfer_is_booked_once_and_the_sum_never_changes(teller, command, cluster, client, start, tmp_path):
    bank = Bank(client)
    pipeline = Pipeline(bank, lambda name: start(name, [*command, cluster.brokers, name, tmp_path / name]))

    with bank.open_for_business():
        pipeline.wait_until_all_workers_commit()

        pipeline.interrupt_leader(killed)
        pipeline.abort_transaction_by(pipeline.kill_and_restart, "ada")
        pipeline.interrupt_leader(paused)
        pipeline.abort_transaction_by(pipeline.pause_until_replaced, "bob")
        pipeline.interrupt_leader(cut_off_from_the_nodes)
        pipeline.abort_transaction_by(pipeline.pause_all_for_audit, "ada")
        # After this outage, librdkafka can wait forever for the old coordinator of the group (librdkafka#5511).
        pipeline.interrupt_leader(cut_off_from_all)

    bank.check_each_transfer_is_booked_once()
    bank.check_books_balance()
    if teller.keeps_balances:
        bank.check_balances()
