"""Members of a group read six partitions while a producer writes, and while members or leaders fail.

A member is a process with the arguments BROKERS GROUP TOPIC SESSION_MS. It prints `PARTITION OFFSET` for each record
before it commits the record, and leaves at SIGTERM. If it commits by itself, SIGUSR1 makes it stop itself with SIGSTOP
before its next commit, and it prints `refused` if this commit fails.
"""

import collections
import contextlib
import itertools
import json
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from nodes import SEEDLOG, Cluster, until

PARTITIONS, LEADER_KILLS = 6, 5
names = (f"group-{number}" for number in itertools.count())


class Kind(NamedTuple):
    name: str
    command: Callable[[str, str, str, int], list]
    commits_by_itself: bool = True


def program(name: str, *command: object, further=(), commits_by_itself: bool = True) -> Kind:
    return Kind(name, lambda *given: [*command, *given, *further], commits_by_itself)


def python(client: str, *settings: str) -> Kind:
    name = " ".join([client, *settings])
    return program(name, sys.executable, Path(__file__).with_name("member.py"), client, further=settings)


def seedlog(*flags: str) -> Kind:
    def command(brokers, group, topic, session_ms):
        return [SEEDLOG, "consume", f"--addr={brokers}", "-t", topic, "-g", group, "--follow", "--format=%p %o\\n",
                f"--session-timeout={session_ms // 1000}s", *flags]  # fmt: skip

    return Kind(" ".join(["seedlog", *flags]), command, False)


def kcat(brokers, group, topic, session_ms):
    return ["kcat", "-b", brokers, "-G", group, topic, "-uE", "-f%p %o\\n", "-Xauto.offset.reset=earliest",
            f"-Xsession.timeout.ms={session_ms}", "-Xheartbeat.interval.ms=500", "-Xauto.commit.interval.ms=500"]  # fmt: skip


LIBRARIES = [python("confluent-kafka"), python("kafka-python"), python("aiokafka")]
MIXED = [*LIBRARIES, Kind("kcat", kcat, False), seedlog()]
COOPERATIVE = [
    python("confluent-kafka", "partition.assignment.strategy=cooperative-sticky"),
    seedlog("--strategy=cooperative-sticky"),
]


class Member(NamedTuple):
    kind: Kind
    process: subprocess.Popen
    output: Path

    def lines(self) -> list[str]:
        return self.output.read_text().split("\n")[:-1]

    def is_stopped(self) -> bool:
        return Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(") ")[2][0] == "T"


class Group(contextlib.ExitStack):
    """A new group and its topic. New members have the `kinds` in turn, and call `brokers`."""

    def __init__(self, cluster: Cluster, kinds: list[Kind], session_ms: int, brokers: str = ""):
        super().__init__()
        self.cluster, self.kinds, self.session_ms = cluster, itertools.cycle(kinds), session_ms
        self.name, self.brokers, self.members = next(names), brokers or cluster.brokers, []
        cluster.seedlog("topic", "create", self.name, f"--partitions={PARTITIONS}")

    def start(self, command: list, **options) -> subprocess.Popen:
        log = self.enter_context((self.cluster.directory / "members.log").open("a"))
        process = self.enter_context(subprocess.Popen(list(map(str, command)), stderr=log, **options))
        self.callback(process.kill)
        return process

    def join(self) -> Member:
        kind, output = next(self.kinds), self.cluster.directory / f"{self.name}-{len(self.members)}.txt"
        with output.open("w") as file:
            process = self.start(kind.command(self.brokers, self.name, self.name, self.session_ms), stdout=file)
        self.members.append(Member(kind, process, output))
        return self.members[-1]

    @contextlib.contextmanager
    def producer(self):
        command = [SEEDLOG, "produce", f"--addr={self.cluster.brokers}", "-t", self.name, "-K:"]
        process, ends = self.start(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=0), threading.Event()

        def feed() -> None:
            with process.stdin:
                for number in itertools.takewhile(lambda _: not ends.wait(0.01), itertools.count()):
                    process.stdin.write(b"%d:value\n" % number)

        threading.Thread(target=feed).start()
        try:
            yield
        finally:
            ends.set()
        assert process.wait(60) == 0, "the producer has failed"

    def described(self) -> dict:
        described = self.cluster.seedlog("group", "describe", self.name, "--output=json", may_fail=True)
        return json.loads(described or '{"members": [], "partitions": []}')

    def settled(self, count: int) -> int:
        """Waits until `count` members share all partitions. Returns the generation."""

        def generation() -> int | None:
            group = self.described()
            owners = [it["member_id"] for it in group["partitions"] if it["member_id"]]
            is_shared = len(owners) == PARTITIONS and len(set(owners)) == len(group["members"]) == count
            return group["generation"] if is_shared else None

        return until(f"{count} members share the partitions of {self.name}", generation)

    def wait_for_records(self, members: list[Member]) -> None:
        for member, count in [(member, len(member.lines())) for member in members]:
            until(f"{member.kind.name} gets further records", lambda: len(member.lines()) > count + 10)

    def offsets(self) -> list[int]:
        return [it["offset"] or 0 for it in self.described()["partitions"]]

    def ends(self) -> list[int]:
        topic = json.loads(self.cluster.seedlog("topic", "describe", self.name, "--output=json"))
        return [it["next_offset"] for it in topic["partitions"]]

    def count_repeats(self) -> tuple[int, int]:
        """Waits until the group has committed all records. Returns their number, and that of repeated deliveries."""
        ends = self.ends()
        until(f"{self.name} commits all records", lambda: self.offsets() == ends)
        got = collections.Counter(line for member in self.members for line in member.lines() if line[0].isdigit())
        wanted = {f"{partition} {offset}" for partition, end in enumerate(ends) for offset in range(end)}
        assert set(got) == wanted, f"missed or invented: {sorted(set(got) ^ wanted)[:10]}"
        return len(wanted), got.total() - len(wanted)


def members_fail(cluster: Cluster, kinds: list[Kind]) -> str:
    """Members join, leave, are killed, and are paused past their session timeout."""
    with Group(cluster, kinds, 4000) as group:
        with group.producer():
            paused, leaving, killed = [group.join() for _ in range(3)]
            group.settled(3)
            for member, end in (leaving, signal.SIGTERM), (killed, signal.SIGKILL):
                newcomer = group.join()
                group.settled(4)
                group.wait_for_records([member, newcomer])
                # After SIGTERM, kcat drops the record that it has just polled, and commits it.
                member.process.send_signal(signal.SIGKILL if member.kind.name == "kcat" else end)
                member.process.wait(30)
                group.settled(3)
            group.wait_for_records([paused])
            paused.process.send_signal(signal.SIGUSR1 if paused.kind.commits_by_itself else signal.SIGSTOP)
            until("the member is paused", paused.is_stopped)
            group.settled(2)
            group.wait_for_records(group.members[3:])
        group.count_repeats()
        ends = group.ends()
        paused.process.send_signal(signal.SIGCONT)

        def is_back() -> bool:
            assert group.offsets() == ends, "a late commit has moved the group back"
            return len(group.described()["members"]) == 3

        until("the paused member is back", is_back)
        group.settled(3)
        assert is_back()
        if paused.kind.commits_by_itself:
            until("the late commit is refused", lambda: any(line.startswith("refused") for line in paused.lines()))
        return "{} records, none missed, {} repeated".format(*group.count_repeats())


def leaders_fail(cluster: Cluster, groups_of: list[list[Kind]], brokers: str = "") -> str:
    """The leader is killed again and again while the members of several groups live."""
    with contextlib.ExitStack() as running:
        groups = [running.enter_context(Group(cluster, kinds, 30_000, brokers)) for kinds in groups_of]
        members = [[group.join() for _ in range(max(3, len(kinds)))] for group, kinds in zip(groups, groups_of)]
        generations = [group.settled(len(own)) for group, own in zip(groups, members)]
        with contextlib.ExitStack() as producers:
            for group in groups:
                producers.enter_context(group.producer())
            for _ in range(LEADER_KILLS):
                leader = cluster.wait_until_ready()
                leader.kill()
                for group in groups:
                    group.wait_for_records(group.members)
                leader.start()
        cluster.wait_until_ready()
        records, repeats = zip(*(group.count_repeats() for group in groups))
        later = [group.described()["generation"] for group in groups]
        assert (later, set(repeats)) == (generations, {0}), f"generations {generations}, then {later}; repeats {repeats}"
        return f"{LEADER_KILLS} kills, the generations stay {generations}, {sum(records)} records, none repeated"
