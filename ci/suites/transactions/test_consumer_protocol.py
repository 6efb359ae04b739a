"""The money pipeline moves to the consumer protocol (KIP-848) and back, while leaders and workers fail."""

import json

import pytest

from fixtures import SeedlogCluster
from fixtures.outages import killed
from fixtures.pipelines.bank import TELLERS_WITH_BOTH_PROTOCOLS, Bank
from transactions.test_pipeline import NAMES, Pipeline


@pytest.fixture
def cluster():
    with SeedlogCluster(3, ["--group-session-timeout=6s"]) as running:
        yield running


@pytest.mark.parametrize("teller", TELLERS_WITH_BOTH_PROTOCOLS, ids=lambda teller: teller.library)
def test_each_transfer_is_booked_once_through_a_deploy_and_its_rollback(teller, cluster, client, start, tmp_path):
    command = teller.build()
    protocol = []
    bank = Bank(client)
    pipeline = Pipeline(bank, lambda name: start(name, [*command, cluster.brokers, name, tmp_path / name, *protocol]))

    def deploy() -> None:
        for name in NAMES:
            pipeline.kill_and_restart(name)
            pipeline.wait_until_all_workers_commit()
            assert json.loads(cluster.seedlog("group", "describe", "bank", "--output=json"))["protocol"] == "consumer"
            pipeline.interrupt_leader(killed)

    with bank.open_for_business():
        pipeline.wait_until_all_workers_commit()
        protocol.append("consumer")
        deploy()

        # The worker wakes up in its transaction, when its partitions have another owner.
        pipeline.pause_until_replaced("bob")
        pipeline.wait_until_all_workers_commit()

        protocol.clear()
        pipeline.kill_and_restart("ada")
        pipeline.wait_until_all_workers_commit()
        pipeline.kill_and_restart("bob")
        pipeline.wait_until_all_workers_commit()

    bank.check_each_transfer_is_booked_once()
    bank.check_books_balance()
