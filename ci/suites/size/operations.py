"""What happens to the nodes of a cluster: restarts, lost disks, silence and leader changes."""

import contextlib
import shutil
import signal

from fixtures import Node, SeedlogCluster, until


def followers(cluster: SeedlogCluster) -> list[Node]:
    leader = until("a node leads", cluster.leader)
    return [node for node in cluster.nodes if node is not leader]


def make_leader(cluster: SeedlogCluster, node: Node) -> None:
    def leads() -> bool:
        # The transfer fails while the node is behind.
        cluster.try_seedlog("cluster", "transfer-leader", node.name)
        return cluster.leader() is node

    until(f"{node} leads", leads, 120)
    cluster.wait_until_ready()


def restart(cluster: SeedlogCluster) -> Node:
    """Kills and starts all nodes, and returns the new leader."""
    cluster.kill()
    cluster.start()
    return cluster.wait_until_ready()


def lose_disk(node: Node) -> None:
    node.kill()
    shutil.rmtree(node.data_directory)


@contextlib.contextmanager
def silent(node: Node):
    """The node keeps its connections open, but does not respond."""
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)
