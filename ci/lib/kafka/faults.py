"""The program of ci/steps/kafka-faults. It must run in a network namespace of its own."""

import contextlib
import logging
import signal
import subprocess
import sys
import tempfile
import time

from fault_producers import PARTITIONS, TOPIC, Producer
from nodes import Cluster, Node, until

# The clients in pure Python are much slower.
SHARES = {"confluent-kafka": 0.9, "kafka-python": 0.05, "aiokafka": 0.05}


@contextlib.contextmanager
def killed(node: Node, _others: list[Node]):
    node.kill()
    yield
    node.start()


@contextlib.contextmanager
def paused(node: Node, _others: list[Node]):
    node.process.send_signal(signal.SIGSTOP)
    yield
    node.process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def dropped(rules: list[str]):
    lines = "".join(f"-A OUTPUT {rule} -j DROP\n" for rule in rules)
    subprocess.run(["iptables-restore", "--wait"], input=f"*filter\n{lines}COMMIT\n".encode(), check=True)
    yield
    subprocess.run(["iptables", "--wait", "--flush"], check=True)


def calls(caller: Node, called: Node) -> list[str]:
    ports = {"tcp": called.port, "udp": called.gossip_port}
    return [f"-m owner --gid-owner {caller.group} -p {protocol} --dport {port}" for protocol, port in ports.items()]


def between(node: Node, others: list[Node]) -> list[str]:
    return [rule for other in others for rule in calls(node, other) + calls(other, node)]


def cut_off_from_the_nodes(node: Node, others: list[Node]):
    return dropped(between(node, others))


def cut_off_from_all(node: Node, others: list[Node]):
    return dropped([*between(node, others), f"-p tcp --dport {node.port}", f"-p tcp --sport {node.port}"])


# A short fault ends when another node leads, so the clients stay with the old leader. A long one ends when all
# producers write again, so the old leader later finds requests that the clients have sent again.
FAULTS = [
    (killed, "long"), (paused, "long"), (cut_off_from_the_nodes, "long"), (killed, "short"),
    (cut_off_from_all, "long"), (paused, "short"), (cut_off_from_the_nodes, "short"), (killed, "long"),
    (paused, "long"), (cut_off_from_all, "short"),
]  # fmt: skip


def leads(node: Node) -> bool:
    return any(it["name"] == node.name and it["is_leader"] for it in node.http("/v1/servers")["servers"])


def wait_for_writes(producers: list[Producer]) -> None:
    """Waits until each producer has an answer for a record that it has not sent yet."""
    for producer, sent in [(producer, producer.sent.value) for producer in producers]:
        until(f"{producer.name} writes", lambda: producer.answered.value > sent)


def wait_for_open_writes(producers: list[Producer]) -> None:
    end = time.monotonic() + 60
    while not all(producer.unanswered() for producer in producers):
        if time.monotonic() > end:
            raise TimeoutError("the producers never wait for answers at the same time")
        time.sleep(0.001)


def cause_faults(cluster: Cluster, producers: list[Producer]) -> None:
    for number, (fault, length) in enumerate(FAULTS, 1):
        # Each fault comes at another part of the records.
        for it in producers:
            until(f"{it.name} writes", lambda: it.answered.value >= it.share * (number - 0.5) / len(FAULTS), 300)
        leader = cluster.wait_until_ready()
        others = [node for node in cluster.nodes if node is not leader]
        wait_for_writes(producers)
        wait_for_open_writes(producers)
        began, sent, unanswered = (
            time.monotonic(),
            sum(it.sent.value for it in producers),
            [it.unanswered() for it in producers],
        )
        with fault(leader, others):
            until("another node leads", lambda: any(map(leads, others)))
            if length == "long":
                wait_for_writes(producers)
        wait_for_writes(producers)
        print(
            f"{number:2}. after {sent} records, {unanswered} unanswered: {leader.name} {fault.__name__} ({length}); "
            f"all write again after {time.monotonic() - began:.1f} s",
            flush=True,
        )


def check(cluster: Cluster, told: dict[str, dict[int, int]]) -> None:
    """Compares the log with the offsets that each producer was told for its records."""
    for partition in range(PARTITIONS):
        command = ["kcat", "-C", "-b", cluster.brokers, "-t", TOPIC, f"-p{partition}", "-eq", "-f%o %s\n"]
        lines = subprocess.run(command, stdout=subprocess.PIPE, check=True, text=True, timeout=300).stdout.splitlines()
        expected = dict.fromkeys(told, partition)
        for position, line in enumerate(lines):
            name = line.split()[1]
            number, offset = expected[name], told[name].get(expected[name])
            if line != f"{offset} {name} {number}" or offset != position:
                sys.exit(f"partition {partition}, line {position}: {line!r}, expected record {number}, told {offset}")
            expected[name] += PARTITIONS
        for name, number in expected.items():
            if number in told[name]:
                sys.exit(f"partition {partition} lacks record {number} of {name}")


def main(records: int) -> None:
    logging.basicConfig(filename=f"{tempfile.gettempdir()}/clients.log", format="%(asctime)s %(name)s %(message)s")
    cluster, told = Cluster(3), {}
    for group, node in enumerate(cluster.nodes, 1):
        node.group = group
    with cluster:
        cluster.seedlog("topic", "create", TOPIC, f"--partitions={PARTITIONS}")
        producers = [Producer(name, cluster.brokers, round(share * records)) for name, share in SHARES.items()]
        for producer in producers:
            producer.start()
        cause_faults(cluster, producers)
        for producer in producers:
            producer.may_stop.value = True
        for producer in producers:
            told[producer.name], errors = producer.result.get(timeout=300)
            print(f"{producer.name}: {len(told[producer.name])} records, {len(errors)} errors", *errors[:5], sep="\n  ")
            if errors:
                sys.exit(f"{producer.name} has reported errors")
        check(cluster, told)
    print(f"each of {sum(map(len, told.values()))} records is there once, in order, at the offset that it was given")


if __name__ == "__main__":
    main(int(sys.argv[1]))
