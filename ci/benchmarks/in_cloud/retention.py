"""Writes that fill a segment every few seconds, while retention removes the old ones or does not."""

import dataclasses

from beside_kafka import loads
from beside_kafka.client import KIB, Writer
from beside_kafka.results import Figures
from beside_kafka.systems import System
from fixtures import SeedlogCluster, until
from fixtures.probes import metric
from fixtures.raw.commits import commit_all
from fixtures.raw.partitions import chunks, create_topics
from fixtures.raw.records import add_producers

# 26 MB a second.
WRITER = Writer(partitions=1, size=64 * KIB, rate=400, linger_ms=0)
SECONDS = 10
# Kafka gets segments of seedlog's size.
KEEP_ALL = {"segment.bytes": str(64 << 20)}
KEEP_NEWEST = KEEP_ALL | {"retention.bytes": str(1 << 20)}

TOPICS = 2000
PARTITIONS_PER_TOPIC = 10
PARTITIONS = TOPICS * PARTITIONS_PER_TOPIC
PARTITIONS_PER_PRODUCER = 1000
PRODUCERS_PER_PARTITION = 12
PARTITIONS_PER_GROUP = 100
GROUPS_PER_PARTITION = 25


def write(system: System, settings: dict[str, str]) -> Figures:
    return loads.write(dataclasses.replace(system, topic_settings=settings), WRITER, SECONDS)


def add_partitions(cluster: SeedlogCluster) -> None:
    """Gives the cluster about as many partitions, producer states and committed offsets as `ci/bench size` does."""
    leader = cluster.wait_until_ready()
    names = [f"shop.public.table-{number:04}" for number in range(TOPICS)]
    partitions = create_topics(leader, names, PARTITIONS_PER_TOPIC, {"retention.ms": "1000"})
    add_producers(leader, chunks(partitions, PARTITIONS_PER_PRODUCER) * PRODUCERS_PER_PARTITION)

    subscriptions = chunks(partitions, PARTITIONS_PER_GROUP) * GROUPS_PER_PARTITION
    commit_all(leader, {f"group-{number}": dict.fromkeys(read, 0) for number, read in enumerate(subscriptions)})

    # Records that remain would keep all later segments until they are relocated.
    until("retention has removed the producers' records", lambda: metric(leader, "live_bytes") == 0)
