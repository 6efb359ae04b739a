"""Stopping an application at the worst moment: its transaction is complete, but for the commit."""

from fixtures.apps.waiting import PATIENCE, eventually
from fixtures.pipelines.client import Client
from fixtures.wire import Api
from transactions.proxy import Proxy


def block_commit(proxy: Proxy, client: Client, topic: str) -> None:
    """Waits for a transaction that has written to the topic, and keeps its commit request from the cluster."""

    def block_next_commit() -> bool:
        commit = proxy.hold_next(Api.END_TXN).result(PATIENCE)
        if client.has_open_transaction(topic):
            return True
        commit.deliver()
        return False

    eventually(f"a transaction has written to {topic}", block_next_commit)
