"""Real idempotent producers write while leaders are killed."""

import itertools

import confluent_kafka

from fixtures import SeedlogCluster, until
from fixtures.background import repeating
from fixtures.raw.partitions import Partition, create_topics, list_offsets
from fixtures.raw.records import read_values

from .report import progress

KILLS = 5
PRODUCERS = 4
PARTITIONS = 8


class Writer:
    """Sends numbered records to the partitions in turn."""

    def __init__(self, number: int, brokers: str, partitions: list[Partition]):
        self.prefix = b"%d " % number
        self.turns = itertools.cycle(partitions)
        self.sent: dict[Partition, list[bytes]] = {partition: [] for partition in partitions}
        self.acknowledged = 0

        settings = {
            "bootstrap.servers": brokers,
            "enable.idempotence": True,
            "linger.ms": 0,
            "reconnect.backoff.max.ms": 500,
            "log_level": 0,
            "on_delivery": self._count,
        }
        self.client = confluent_kafka.Producer(settings)

    def _count(self, error, _message) -> None:
        assert not error, error
        self.acknowledged += 1

    def send(self) -> None:
        partition = next(self.turns)
        value = self.prefix + b"%d" % len(self.sent[partition])
        self.client.produce(partition.topic, value, partition=partition.number)
        self.sent[partition].append(value)
        self.client.poll(0)


def check_leader_kills(cluster: SeedlogCluster) -> list[Partition]:
    """Returns the partitions that it has created."""
    partitions = create_topics(cluster.wait_until_ready(), ["leader-kills"], PARTITIONS)
    writers = [Writer(number, cluster.brokers, partitions) for number in range(PRODUCERS)]

    def send() -> None:
        for writer in writers:
            writer.send()

    def wait_for_new_records() -> None:
        wanted = {writer: sum(map(len, writer.sent.values())) + 100 for writer in writers}
        until("all producers make progress", lambda: all(each.acknowledged > wanted[each] for each in writers), 120)

    # With a steady flow, each kill interrupts requests in flight.
    with repeating(send, 0.002):
        wait_for_new_records()
        for _ in range(KILLS):
            cluster.wait_until_ready().kill()
            cluster.start()
            wait_for_new_records()

    for writer in writers:
        assert writer.client.flush(120) == 0, "some records were not acknowledged"

    leader = cluster.wait_until_ready()
    ends = list_offsets(leader, partitions)
    for partition, end in ends.items():
        stored = read_values(leader, partition, range(end))
        for writer in writers:
            own = [value for value in stored if value.startswith(writer.prefix)]
            assert own == writer.sent[partition], f"{partition} has lost, duplicated or reordered records"

    progress(f"passed: {KILLS} leader kills have lost and duplicated none of {sum(ends.values())} records")
    return partitions
