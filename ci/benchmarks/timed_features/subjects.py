"""What is timed. Each function fills a new node with `size` things of one kind, and uses all that handles them."""

import contextlib
import json
import socket
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path

from confluent_kafka import AcknowledgeType

from fixtures import SeedlogCluster, share_groups, until
from fixtures.bucket import s3_server
from fixtures.issuer import Issuer
from fixtures.raw.commits import commit_all
from fixtures.raw.connection import Request, call_all, checked
from fixtures.raw.partitions import chunks, create_topics
from fixtures.raw.protocol import ask, connect, succeeded
from fixtures.raw.sasl import try_token
from fixtures.tiering import EVICT_ALL, TieredCluster

from .timer import Timer

FLAGS = ["--memory=4GiB", "--scrub-rate=0"]
RECORDS_PER_PARTITION = 100
JOBS_PER_PARTITION = 20
PAGE_RECORDS = 1000
MATCH = "status = PAID"
# `doctor` exits with 1 if it has a finding.
ANY_FINDING = (0, 1)


def node() -> SeedlogCluster:
    return SeedlogCluster(1, FLAGS)


def secured_node() -> SeedlogCluster:
    return SeedlogCluster(1, FLAGS, policy="")


@contextlib.contextmanager
def tiered_node() -> Iterator[SeedlogCluster]:
    with (
        tempfile.TemporaryDirectory() as directory,
        s3_server(Path(directory), "archive") as server,
        TieredCluster(1, server, "s3://archive/tier", FLAGS) as cluster,
    ):
        yield cluster


class NodeWithIssuer(SeedlogCluster):
    def __init__(self, issuer: Issuer):
        super().__init__(1, [*FLAGS, *issuer.seedlog_flags()], policy="")
        self.issuer = issuer


@contextlib.contextmanager
def node_with_issuer() -> Iterator[SeedlogCluster]:
    with Issuer() as issuer, NodeWithIssuer(issuer) as cluster:
        yield cluster


def orders(count: int) -> list[dict]:
    first_ms = round(time.time() * 1000) - count
    values = (json.dumps({"id": n, "status": "PAID", "note": f"{n * 0x9E3779B97F4A7C15:0100x}"}) for n in range(count))
    return [{"key_text": f"k{n}", "value_text": value, "timestamp_ms": first_ms + n} for n, value in enumerate(values)]


def produce_orders(timer: Timer, count: int) -> None:
    (timer.scratch / "orders").write_text("".join(f"{json.dumps(order)}\n" for order in orders(count)))
    timer.command("produce --json", "-t", "orders", "orders")


def search_over_http(timer: Timer, count: int, ranges: list[dict]) -> None:
    """Follows the advice of docs/reference/http.md for many partitions."""
    found = 0
    with timer.timed("`POST /v1/topics/orders/search`, all pages"):
        while ranges:
            request = {"field_condition": MATCH, "max_records": 10_000, "ranges": ranges[:32]}
            step = json.loads(timer.request("POST", "/v1/topics/orders/search", request))
            found += len(step["records"])
            ranges[:32] = step["remaining"]
    assert found == count, f"the search has found {found} of {count} records"


def consume_and_search(timer: Timer, count: int) -> None:
    timer.command("consume", "orders", lines=count)
    timer.command("consume --json", "orders", lines=count)
    timer.command("consume --group workers", "orders", lines=count)
    timer.command("consume --from -1h", "orders", lines=count)
    timer.command("consume --key k7", "orders", lines=1)
    timer.command("consume --search paid", "orders", lines=count)
    timer.command("consume --where", MATCH, "orders", lines=count)


def back_up(timer: Timer) -> None:
    timer.command("backup create", "backup")
    for remark in "second run", "third run":
        timer.cluster.seedlog("produce", "-m", "x")
        timer.command(f"backup create, {remark}", "backup")
    timer.command("backup verify", "backup")
    timer.command("backup restore", "backup", "restored")


def mirror(timer: Timer) -> None:
    """The times leave out the destination's node."""
    with node() as destination:
        sides = ["--from", timer.cluster.brokers, "--addr", destination.brokers]
        timer.command("mirror --once", *sides)
        timer.command("mirror --status", *sides)


def observe(timer: Timer) -> None:
    timer.command("status")
    timer.command("doctor", codes=ANY_FINDING)
    timer.command("debug bundle", "bundle")
    timer.get("/metrics", "/v1/activity", "/v1/health")


def records(timer: Timer, size: int) -> None:
    produce_orders(timer, size)
    timer.command("produce", "-t", "lines", "orders")
    timer.command("produce --resume", "orders", "-t", "resumed")
    pages = chunks(orders(size), PAGE_RECORDS)
    with timer.timed("`POST /v1/topics/posted/records`"):
        for page in pages:
            timer.request("POST", "/v1/topics/posted/records", {"records": page})

    consume_and_search(timer, size)
    search_over_http(timer, size, [{"partition": 0}])
    with timer.timed("`GET /v1/topics/orders/records`, all pages"):
        offset = 0
        while offset < size:
            path = f"/v1/topics/orders/records?offset={offset}&max_records={PAGE_RECORDS}"
            offset = json.loads(timer.request("GET", path))["next_offset"]
    with timer.timed("`GET /v1/topics/orders/tail`"):
        timer.connection.request("GET", "/v1/topics/orders/tail?offset=0")
        events = (line for line in timer.connection.getresponse() if line.startswith(b"data: "))
        for _ in range(size):
            next(events)

    back_up(timer)
    mirror(timer)
    timer.command("node scrub")
    timer.command("node verify", "restored")
    timer.cluster.seedlog("topic", "set", "orders", "--cleanup-policy=compact", "--yes")
    timer.command("topic delete-key", "orders", "k7", "--yes")
    timer.cluster.seedlog("topic", "delete", "lines", "--yes")
    timer.command("cluster erase-deleted", "--yes")


def partitions(timer: Timer, size: int) -> None:
    timer.command("topic create", "orders", "--partitions", size)
    count = size * RECORDS_PER_PARTITION
    produce_orders(timer, count)
    consume_and_search(timer, count)
    search_over_http(timer, count, [{"partition": number} for number in range(size)])
    timer.command("consume --from -1", "orders", lines=size)
    timer.command("topic describe", "orders")
    timer.command("topic set", "orders", "--max-age=7d", "--yes")
    timer.command("group describe", "workers")
    timer.command("group seek --to start", "workers", "--yes")
    timer.command("group seek --to -1m", "workers", "--yes")
    timer.get("/v1/topics/orders", "/v1/topics/orders/activity", "/metrics?topic=orders")
    timer.get("/v1/groups/workers", "/v1/groups/workers/offsets", "/v1/groups/workers/activity")
    observe(timer)
    mirror(timer)
    timer.command("topic empty", "orders", "--yes")
    timer.command("topic delete", "orders", "--yes")


def topics(timer: Timer, size: int) -> None:
    for method, suffix, body in [("PUT", "", {}), ("POST", "/records", {"record": {"value_text": "x"}})]:
        with timer.timed(f"`{method} /v1/topics/NAME{suffix}`, for each"):
            for number in range(size):
                timer.request(method, f"/v1/topics/t{number}{suffix}", body)
    timer.command("topic list")
    timer.get_pages("/v1/topics", size)
    timer.command("topic defaults", "--max-age=7d", "--yes")
    observe(timer)
    back_up(timer)
    mirror(timer)
    with timer.timed("`DELETE /v1/topics/NAME`, for each"):
        for number in range(size):
            timer.request("DELETE", f"/v1/topics/t{number}")


def groups(timer: Timer, size: int) -> None:
    offsets = dict.fromkeys(create_topics(timer.node, ["orders"], 10), 0)
    with timer.timed("OffsetCommit, for each"):
        commit_all(timer.node, {f"g{number}": offsets for number in range(size)})
    timer.command("group list")
    timer.get_pages("/v1/groups", size)
    timer.command("topic describe", "orders")
    observe(timer)
    back_up(timer)
    mirror(timer)
    with timer.timed("`DELETE /v1/groups/NAME`, for each"):
        for number in range(size):
            timer.request("DELETE", f"/v1/groups/g{number}")


def rules(timer: Timer, size: int) -> None:
    """Each user has a quota, and ten topics of its own."""
    users = [f"u{number}" for number in range(size // 10)]
    for title, arguments in {
        "user add": lambda user: [user],
        "quota set": lambda user: ["--for-user", user, "--producer-rate=1MiB"],
        "acl allow": lambda user: [user, "--operation=read", *(f"--topic={user}-{number}" for number in range(10))],
    }.items():
        with timer.timed(f"`{title}`, for each user"):
            for user in users:
                timer.cluster.seedlog(*title.split(), *arguments(user))
    for title in "user list", "quota list", "acl list":
        timer.command(title)
    timer.command("acl check", "u1", "--operation=read", "--topic=u1-1")
    timer.get("/v1/users", "/v1/acls")
    timer.command("doctor", codes=ANY_FINDING)
    timer.command("user delete", "u1", "--yes")


def connections(timer: Timer, size: int) -> None:
    """There are as many open transactions as connections."""
    ids = [f"x{number}" for number in range(size)]
    begins = (Request("InitProducerId", 1, transactional_id=name, transaction_timeout_ms=600_000) for name in ids)
    with timer.timed("InitProducerId and AddOffsetsToTxn, for each"):
        producers = [checked(response) for response in call_all(timer.node, begins)]
        additions = (
            Request(
                "AddOffsetsToTxn",
                1,
                transactional_id=name,
                producer_id=producer.producer_id,
                producer_epoch=producer.producer_epoch,
                group_id="workers",
            )
            for name, producer in zip(ids, producers, strict=True)
        )
        for response in call_all(timer.node, additions):
            checked(response)
    timer.command("transaction list")
    timer.get_pages("/v1/transactions", size, key="transactional_id")

    with contextlib.ExitStack() as stack:
        with timer.timed("connecting"):
            for _ in range(size):
                connection: socket.socket = stack.enter_context(connect(timer.node))
                ask(connection, "ApiVersions", 0)
        timer.command("client list")
        timer.get("/v1/clients", "/metrics")


def tier(timer: Timer, size: int) -> None:
    timer.cluster.seedlog("topic", "create", "orders", "--partitions", size)
    count = size * RECORDS_PER_PARTITION
    produce_orders(timer, count)
    timer.cluster.seedlog("topic", "set", "orders", *EVICT_ALL, "--yes")
    with timer.timed("upload and eviction"):
        while any(it["evicted_end"] < it["next_offset"] for it in evicted_partitions(timer)):
            time.sleep(1)
    timer.command("consume", "orders", lines=count)
    timer.command("consume --where", MATCH, "orders", lines=count)
    timer.command("tier verify")
    timer.command("tier verify --read")
    back_up(timer)


def evicted_partitions(timer: Timer) -> list[dict]:
    return json.loads(timer.request("GET", "/v1/topics/orders"))["partitions"]


def finish_jobs(timer: Timer, group: str, count: int, verdict: AcknowledgeType) -> None:
    timer.cluster.seedlog("group", "set", group, share_groups.FROM_THE_START)
    with share_groups.worker(timer.cluster.brokers, group, "jobs", {"max.poll.records": 500}) as worker:
        done = 0
        while done < count:
            done += len(share_groups.work(worker, lambda _: verdict))
    until("all jobs are finished", lambda: share_groups.lag(timer.cluster, group) == 0, 600, interval=1)


def jobs(timer: Timer, size: int) -> None:
    timer.cluster.seedlog("topic", "create", "jobs", "--partitions", size)
    count = size * JOBS_PER_PARTITION
    keyed = b"".join(b"%d:%d\n" % (job, job) for job in range(count))
    timer.cluster.seedlog("produce", "-t", "jobs", "-K", ":", input=keyed)
    with timer.timed("accepting all jobs"):
        finish_jobs(timer, "workers", count, AcknowledgeType.ACCEPT)
    share_groups.create_dead_letter_topic(timer.cluster, "rejecters")
    with timer.timed("rejecting all jobs, with dead letters"):
        finish_jobs(timer, "rejecters", count, AcknowledgeType.REJECT)

    timer.command("group describe", "workers")
    timer.command("group seek --to start", "workers", "--yes")
    timer.get("/v1/groups/workers", "/metrics")
    mirror(timer)
    timer.command("group delete", "workers", "--yes")


def queues(timer: Timer, size: int) -> None:
    share_groups.produce(timer.cluster, "jobs", 10)
    names = [f"g{number}" for number in range(size)]
    with timer.timed("`group set`, for each"):
        for name in names:
            timer.cluster.seedlog("group", "set", name, share_groups.FROM_THE_START)
    with timer.timed("a worker joins, accepts ten jobs and leaves, for each"):
        for name in names:
            with share_groups.worker(timer.cluster.brokers, name, "jobs") as worker:
                share_groups.finish(worker, 10)
    timer.command("group list")
    timer.get_pages("/v1/groups", size)
    observe(timer)
    back_up(timer)
    mirror(timer)


def tokens(timer: Timer, size: int) -> None:
    assert isinstance(timer.cluster, NodeWithIssuer)
    timer.cluster.seedlog("acl", "allow", "*", "--operation=describe", "--topic=default")
    signed = [timer.cluster.issuer.token(f"u{number}") for number in range(size)]
    with contextlib.ExitStack() as stack:
        with timer.timed("connecting and logging in over Kafka's protocol"):
            sockets = [stack.enter_context(connect(timer.node, timer.cluster.tls_context())) for _ in signed]
            assert all(map(succeeded, map(try_token, sockets, signed, strict=True)))
        with timer.timed("renewing the logins"):
            assert all(map(succeeded, map(try_token, sockets, signed, strict=True)))
        timer.command("client list")
        timer.get("/metrics")
    with timer.timed("`GET /v1/topics/default`, with each token"):
        for token in signed:
            timer.request("GET", "/v1/topics/default", headers={"Authorization": f"Bearer {token}"})


@dataclass(frozen=True)
class Subject:
    run: Callable[[Timer, int], None]
    size: int
    unit: str = ""
    cluster: Callable[[], AbstractContextManager[SeedlogCluster]] = node


SUBJECTS = {
    "records": Subject(records, 30_000),
    "partitions": Subject(partitions, 300, f"partitions of {RECORDS_PER_PARTITION} records"),
    "topics": Subject(topics, 200),
    "groups": Subject(groups, 500, "groups with ten offsets"),
    "rules": Subject(rules, 200, "ACLs", secured_node),
    "connections": Subject(connections, 100, "transactions and connections"),
    "tier": Subject(tier, 100, "tiered partitions", tiered_node),
    "jobs": Subject(jobs, 100, f"partitions of {JOBS_PER_PARTITION} jobs"),
    "queues": Subject(queues, 50, "share groups"),
    "tokens": Subject(tokens, 200, "users with tokens", node_with_issuer),
}
