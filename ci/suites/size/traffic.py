"""Which nodes serve the clients."""

import time
from collections.abc import Callable, Iterable

from fixtures import Cluster, Node, until
from size.consumers import PATIENCE
from size.probes import metric


class Traffic:
    """The bytes that nodes have served since this object was created. `direction` is `produced` or `consumed`."""

    def __init__(self, nodes: Iterable[Node], direction: str):
        self.series = f"{direction}_bytes_total"
        self.before = {node: metric(node, self.series) for node in nodes}

    def of(self, node: Node) -> float:
        return metric(node, self.series) - self.before[node]


def wait_until_clients_settle(cluster: Cluster) -> None:
    """A new client refreshes its metadata several times. It could learn of a leader change that way, by chance."""

    def refreshes() -> float:
        return sum(metric(node, 'requests_total{method="KafkaMetadata",code="OK"}') for node in cluster.nodes)

    def is_quiet() -> bool:
        before = refreshes()
        time.sleep(2)
        return refreshes() == before

    until("no client has asked for metadata for two seconds", is_quiet, PATIENCE)


def wait_until_clients_leave(node: Node, round_trip: Callable[[], None]) -> None:
    """Repeats `round_trip`, which writes and reads records, until the node has no part in it."""

    def is_bypassed() -> bool:
        produced = Traffic([node], "produced")
        consumed = Traffic([node], "consumed")
        round_trip()
        return produced.of(node) == 0 and consumed.of(node) == 0

    until(f"the clients have left {node}", is_bypassed, PATIENCE, interval=0.5)
