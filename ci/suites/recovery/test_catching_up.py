"""A node that is far behind does not hold up the clients of the others."""

import contextlib
import urllib.error

from confluent_kafka import Consumer

from fixtures import STABLE_LEADER, Node, SeedlogCluster, until, wire
from recovery.traffic import slow_link, write

CONSUMERS = 30


def is_catching_up(node: Node) -> bool:
    try:
        node.http("/readyz")
    except urllib.error.HTTPError as error:
        return b"CATCHING_UP" in error.read()
    except OSError:
        pass
    return False


def receives_record(consumer: Consumer) -> bool:
    message = consumer.poll(0)
    return message is not None and not message.error()


def test_new_consumers_join_their_groups_while_a_node_catches_up():
    cluster = SeedlogCluster(3, [STABLE_LEADER])
    leader, _, behind = cluster.nodes
    with slow_link(behind, 1_000_000), cluster, contextlib.ExitStack() as stack:
        cluster.transfer_leadership(leader)
        cluster.seedlog("produce", "-t", "orders", "-m", "first")
        behind.kill()
        assert write(cluster, "bulk", 100)
        behind.start()
        until("the node is catching up", lambda: is_catching_up(behind))

        waiting = []
        for number in range(CONSUMERS):
            settings = {"bootstrap.servers": cluster.brokers, "auto.offset.reset": "earliest", "log_level": 0}
            consumer = stack.enter_context(Consumer(settings | {"group.id": f"group-{number}"}))
            consumer.subscribe(["orders"])
            waiting.append(consumer)

        def have_all_read() -> bool:
            waiting[:] = [consumer for consumer in waiting if not receives_record(consumer)]
            return not waiting

        until("all consumers have read the record", have_all_read, 60)
        assert wire.request(behind, wire.Api.API_VERSIONS, version=0) == b""
        assert is_catching_up(behind)
