"""Kafka Streams with exactly_once_v2, and a store whose changelog is compacted."""

from fixtures.apps.waiting import eventually
from fixtures.compaction import read_updates, wait_until_compacted
from fixtures.pipelines.bank import ACCOUNTS, BALANCES, STREAMS, Bank
from transactions.crashes import block_commit


def test_a_store_is_restored_from_a_compacted_changelog_with_an_aborted_end(cluster, proxy, client, start, tmp_path):
    command = [*STREAMS.build(), cluster.brokers]
    bank = Bank(client)

    with bank.open_for_business():
        first = start("streams", [*command, "first", tmp_path / "first"])
        eventually("all accounts have a balance", lambda: len(client.table(BALANCES)) == len(ACCOUNTS))
        block_commit(proxy, client, BALANCES)
        first.kill()

        eventually("the transaction times out", lambda: not client.has_open_transaction(BALANCES))
        wait_until_compacted(cluster, BALANCES)
        assert sorted(update.key for update in read_updates(cluster, BALANCES)) == sorted(ACCOUNTS)
        bank.check_books_balance()

        start("streams", [*command, "second", tmp_path / "second"])
        bank.wait_for_new_receipt("second")

    bank.check_each_transfer_is_booked_once()
    bank.check_balances()
