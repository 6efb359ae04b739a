"""The program of `ci/bench groups`. docs/benchmarks/groups.md explains the measurements."""

import asyncio
import itertools
import json
import multiprocessing
import random
import re
import resource
import struct
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import rebalances
import table
from fixtures import STABLE_LEADER, SeedlogCluster, until

ROUNDS, RECORDS, GROUPS, MEMBERS = 7, 1_500_000, 100, 10
JOIN, HEARTBEAT, SYNC, COMMIT = 11, 12, 14, 8


def string(text: bytes) -> bytes:
    return struct.pack(">h", len(text)) + text


async def member(port: int, group: bytes, partition: int, commits) -> None:
    """Sends a heartbeat every 3 s and a commit every 5 s. It speaks the protocol itself, to save processor time."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)

    async def call(api: int, version: int, body: bytes) -> bytes:
        request = struct.pack(">hhi", api, version, 0) + string(b"bench") + string(group) + body
        writer.write(struct.pack(">i", len(request)) + request)
        return (await reader.readexactly(int.from_bytes(await reader.readexactly(4))))[4:]

    own = string(b"")
    while True:
        protocols = struct.pack(">i", 1) + string(b"range") + struct.pack(">i", 0)
        joined = await call(JOIN, 0, struct.pack(">i", 45_000) + own + string(b"bench") + protocols)
        assert joined[:2] == bytes(2), joined
        rest = joined[6:]
        for _protocol_leader_and_member in range(3):
            own, rest = rest[: 2 + int.from_bytes(rest[:2])], rest[2 + int.from_bytes(rest[:2]) :]
        identity, second = joined[2:6] + own, random.randrange(15)
        error = (await call(SYNC, 0, identity + struct.pack(">i", 0)))[:2]
        await asyncio.sleep(random.random())
        while error == bytes(2):
            await asyncio.sleep(1)
            second += 1
            if second % 3 == 0:
                error = await call(HEARTBEAT, 0, identity)
            if second % 5 == 0 and commits.value:
                offsets = struct.pack(">i", 1) + string(b"wide") + struct.pack(">iiqh", 1, partition, second, 0)
                await call(COMMIT, 2, identity + struct.pack(">q", -1) + offsets)


async def members(port: int, commits) -> None:
    await asyncio.gather(*(member(port, b"g%d" % it, at, commits) for it in range(GROUPS) for at in range(MEMBERS)))


def seconds(*command: object) -> float:
    began = time.monotonic()
    subprocess.run(list(map(str, command)), stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - began


def reading(cluster: SeedlogCluster) -> None:
    cluster.seedlog("bench", f"--addr={cluster.nodes[0].address}", "--mode=batch", "-t", "read", "--partitions=6",
                    "--size=200", f"--count={RECORDS}", "--warm-up=0")  # fmt: skip
    own = [cluster.program, "consume", f"--addr={cluster.brokers}", "-t", "read", "--follow", "-n"]
    kcat = ["kcat", "-q", "-b", cluster.brokers, "-Xauto.offset.reset=earliest", "-Xqueued.min.messages=10000000",
            "-Xqueued.max.messages.kbytes=1000000", "-c"]  # fmt: skip
    names = (f"readers-{number}" for number in itertools.count())

    def reading_seconds(command: list, flags: Callable[[], list]) -> float:
        """Without the start and the end of the command, which a run for one record shows."""
        return seconds(*command, RECORDS, *flags()) - seconds(*command, 1, *flags())

    rounds = [
        (
            reading_seconds(own, list) / reading_seconds(own, lambda: ["-g", next(names)]),
            reading_seconds(kcat, lambda: ["-C", "-t", "read"])
            / reading_seconds(kcat, lambda: ["-G", next(names), "read"]),
            seconds(*own, 1, "-g", next(names)),
        )
        for _ in range(ROUNDS)
    ]
    own_rates, kcat_rates, firsts = zip(*rounds, strict=True)
    table.row("`seedlog consume`: rate in a group, against none", own_rates, least=0.9)
    table.row("kcat: rate in a group, against none", kcat_rates, least=0.9)
    table.row("the first record of a new group, with the start and the end of the command, s", firsts, most=1)


def many_members(cluster: SeedlogCluster) -> None:
    leader, commits = cluster.wait_until_ready(), multiprocessing.Value("b", True, lock=False)
    cluster.seedlog("topic", "create", "wide", f"--partitions={MEMBERS}", "--max-bytes=10MiB")

    def rate() -> float:
        command = ["bench", f"--addr={leader.address}", "-t", "wide", "--mode=batch", "--duration=3", "--size=100"]
        return json.loads(cluster.seedlog(*command, "--yes", "--output=json"))["records_per_s"]

    def memory_mib() -> float:
        return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{leader.process.pid}/status").read_text())[1]) / 1024

    def last_index() -> int:
        return next(it["last_index"] for it in leader.http("/v1/servers")["servers"] if it["is_leader"])

    def are_stable() -> bool:
        groups = [it for it in leader.http("/v1/groups")["groups"] if not it["is_rebalancing"]]
        return sum(it["member_count"] for it in groups) == GROUPS * MEMBERS

    before = memory_mib()
    load = multiprocessing.Process(target=lambda: asyncio.run(members(leader.port, commits)), daemon=True)
    load.start()
    until("all members have joined", are_stable)
    time.sleep(10)
    table.row("1,000 members in 100 groups: additional memory of the leader, MiB", [memory_mib() - before], most=64)
    ratios = []
    for _ in range(ROUNDS):
        with_members = rate()
        subprocess.run(["kill", "-STOP", str(load.pid)], check=True)
        ratios.append(with_members / rate())
        subprocess.run(["kill", "-CONT", str(load.pid)], check=True)
        time.sleep(2)
    table.row("the same: rate of a producer, against paused members", ratios, least=0.9)
    commits.value = False
    time.sleep(3)
    first = last_index()
    time.sleep(6)
    assert are_stable()
    table.row("the same without commits: entries in 6 s (one may count the time)", [last_index() - first], most=1)
    load.kill()


resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
table.head()
for measure in reading, many_members:
    with SeedlogCluster(3, [STABLE_LEADER]) as nodes:
        measure(nodes)
rebalances.compare_with_kafka()
