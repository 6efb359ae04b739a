"""Ways to take a node out of service. Those that use iptables require the fixture `private_network`."""

import contextlib
import signal
import subprocess

from fixtures import Node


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
    ports = {"tcp": called.port, "udp": called.peer_port}
    owner = f"-m owner --gid-owner {caller.group_id}"
    return [f"{owner} -p {protocol} --dport {port}" for protocol, port in ports.items()]


def between(node: Node, others: list[Node]) -> list[str]:
    return [rule for other in others for rule in calls(node, other) + calls(other, node)]


def cut_off_from_the_nodes(node: Node, others: list[Node]):
    return dropped(between(node, others))


def cut_off_from_all(node: Node, others: list[Node]):
    return dropped([*between(node, others), f"-p tcp --dport {node.port}", f"-p tcp --sport {node.port}"])


def leads(node: Node) -> bool:
    """Asks only this node, so it does not wait for one that is silent."""
    return any(server["name"] == node.name and server["is_leader"] for server in node.http("/v1/servers")["servers"])
