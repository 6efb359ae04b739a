"""The program of `ci/bench cloud`. docs/benchmarks/cloud.md explains the measurements."""

import argparse
import contextlib
import os
import signal
import statistics
from collections.abc import Callable, Iterator
from dataclasses import replace
from operator import itemgetter

from beside_kafka import client, loads
from beside_kafka.client import Writer
from beside_kafka.results import KAFKA, OTHER_SEEDLOG, SEEDLOG, SYNCING_KAFKA
from beside_kafka.rows import number, rate
from beside_kafka.systems import DefaultKafka, System, Topic, in_turns, seedlog_cluster
from beside_kafka.warm_up import warm_up
from fixtures import cloud, run

from . import cpu, gathering, replay, retention, tiered

PLAINTEXT_LOADS = ["write", "follow", "read", "replay", "gathering", "retention", "partitions"]
LOADS = [*PLAINTEXT_LOADS, "tiered", "tls", "cpu"]
SECONDS = 2
# librdkafka sends a request for each partition, and an idempotent producer has at most five requests in flight. At
# twice this rate, records would wait in the client for that.
STEADY_WRITER = Writer(partitions=16, rate=400, linger_ms=0)

# One figure for each round, by the name of the system.
Rounds = dict[str, list[float]]


class Table:
    """Prints the medians of each system. An aim applies to seedlog."""

    def __init__(self, columns: list[str]):
        self.columns = columns
        print(f"| | {' | '.join(columns)} | aim |\n|---|{'--:|' * len(columns)}---|")

    def row(self, title: str, rounds: Rounds, least: float | None = None, most: float | None = None) -> None:
        medians = {name: statistics.median(values) for name, values in rounds.items()}
        cells = [number(medians[name]) if name in medians else "-" for name in self.columns]
        aim = ""
        if least is not None:
            aim = f">= {number(least)}: {'met' if medians[SEEDLOG] >= least else '**missed**'}"
        if most is not None:
            aim = f"<= {number(most)}: {'met' if medians[SEEDLOG] <= most else '**missed**'}"
        print(f"| {title} | {' | '.join(cells)} | {aim} |", flush=True)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="ci/bench cloud")
    parser.add_argument("--loads", type=lambda names: names.split(","), default=LOADS)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--compare")
    parser.add_argument("--without-kafka", action="store_true")
    options = parser.parse_args()
    if unknown := set(options.loads) - set(LOADS):
        parser.error(f"unknown loads: {', '.join(sorted(unknown))}; the loads are {', '.join(LOADS)}")
    if options.rounds < 1:
        parser.error(f"--rounds is {options.rounds}, and must be at least 1")
    return options


def take_turns(systems: list[System], rounds: int, measure: Callable) -> dict[str, list]:
    results = {system.name: [] for system in systems}
    for system in in_turns(systems, rounds):
        results[system.name].append(measure(system))
    return results


def select(results: dict[str, list], figure: Callable) -> Rounds:
    return {name: [figure(result) for result in rounds] for name, rounds in results.items()}


def measure_replay(table: Table, systems: list[System], layout: replay.Layout, rounds: int) -> None:
    gathered = {}
    waits = {}
    with contextlib.ExitStack() as stack:
        topics = {system.name: stack.enter_context(Topic(system, 1 + layout.others)) for system in systems}
        for system in systems:
            before = gathering.gathered_bytes(system)
            replay.fill(topics[system.name], layout)
            if gathering.can_gather(system):
                waits[system.name] = [gathering.wait_until_done(system)]
                gathered[system.name] = [(gathering.gathered_bytes(system) - before) / 1e6]
        replays = take_turns(systems, rounds, lambda system: replay.replay(topics[system.name], layout))

    title = f"Cold replay {layout.title}"
    if layout in replay.QUIET_LAYOUTS:
        print_replays(table, title, replays, least=40_000, first_record_seconds_max=0.2)
        table.row(f"{title}, wait for gathering, s", waits)
        table.row(f"{title}, gathered, MB", gathered)
    else:
        print_replays(table, title, replays)
        table.row(f"{title}, gathered, MB", gathered, most=0)


def print_replays(
    table: Table,
    title: str,
    replays: dict[str, list],
    least: float | None = None,
    first_record_seconds_max: float | None = None,
) -> None:
    table.row(f"{title}, records/s", select(replays, lambda it: it.records_per_s), least=least)
    first_record_seconds = select(replays, lambda it: it.first_record_seconds)
    table.row(f"{title}, first record, s", first_record_seconds, most=first_record_seconds_max)


def measure_tiered_replay(table: Table, rounds: int) -> None:
    with cloud.delayed_network():
        replays = {SEEDLOG: tiered.replays(replay.QUIET_LAYOUTS[0], rounds)}
    print_replays(table, "Cold replay of a tiered topic", replays)


def measure_gathering(table: Table, systems: list[System], rounds: int) -> None:
    seedlogs = [system for system in systems if system.name != KAFKA]
    costs = take_turns(seedlogs, rounds, gathering.write_beside_quiet_partitions)
    title = "Write 20 MB/s beside 200 quiet partitions"
    table.row(f"{title}, p99, ms", select(costs, lambda it: it.p99_ms))
    table.row(f"{title}, gathered, % of the bytes", select(costs, lambda it: 100 * it.gathered_share), most=12.5)


def measure_writes(table: Table, systems: list[System], rounds: int, prefix: str = "") -> None:
    physical_ms = 2 * cloud.round_trip_ms() + cloud.SYNC_US / 1000
    single = take_turns(systems, rounds, lambda it: loads.write(it, loads.WRITERS["one-at-a-time"], SECONDS))
    p50_ms_max = None if prefix else 1.3 * physical_ms
    table.row(f"{prefix}One write at a time, p50, ms", select(single, itemgetter("p50_ms")), most=p50_ms_max)

    unlimited = take_turns(systems, rounds, lambda it: loads.write(it, loads.WRITERS["write-1k"], SECONDS))
    table.row(f"{prefix}Write 1 KiB, 8 partitions, records/s", select(unlimited, rate))


def measure_following(table: Table, systems: list[System], rounds: int, prefix: str = "") -> None:
    followed = replace(STEADY_WRITER, has_consumer=True)
    results = take_turns(systems, rounds, lambda it: loads.write(it, followed, 2 * SECONDS))

    title = f"{prefix}From producer to consumer"
    table.row(f"{title}, p50, ms", select(results, itemgetter("p50_ms")))
    table.row(f"{title}, p99, ms", select(results, itemgetter("p99_ms")))
    table.row(f"{title}, CPU, µs a record", select(results, lambda it: it["server_cpu_seconds"] / it["records"] * 1e6))


def measure_reads(table: Table, systems: list[System], rounds: int, prefix: str = "") -> None:
    with contextlib.ExitStack() as stack:
        topics = {system.name: stack.enter_context(Topic(system, partitions=8)) for system in systems}
        for topic in topics.values():
            client.write(topic, Writer(topic.partitions), seconds=600, bytes_max=256 << 20)
        reads = take_turns(systems, rounds, lambda system: loads.read_warm(topics[system.name], SECONDS))
    table.row(f"{prefix}Read large batches from the cache, records/s", select(reads, rate))


def p99_ms_beside_retention(systems: list[System], rounds: int, settings: dict[str, str]) -> Rounds:
    return select(take_turns(systems, rounds, lambda it: retention.write(it, settings)), itemgetter("p99_ms"))


def measure_retention(table: Table, systems: list[System], options: argparse.Namespace) -> None:
    """Leaves many partitions in seedlog's clusters, so no other load may follow."""
    title = "Write 26 MB/s"
    p99_ms_max = None
    if "retention" in options.loads:
        without = p99_ms_beside_retention(systems, options.rounds, retention.KEEP_ALL)
        table.row(f"{title}, p99, ms", without)
        p99_ms_max = 3 * statistics.median(without[SEEDLOG])
    small = p99_ms_beside_retention(systems, options.rounds, retention.KEEP_NEWEST)
    table.row(f"{title} with retention, p99, ms", small, most=p99_ms_max)

    if "partitions" in options.loads:
        seedlogs = [system for system in systems if system.name != KAFKA]
        for system in seedlogs:
            retention.add_partitions(system.cluster)
        large = p99_ms_beside_retention(seedlogs, options.rounds, retention.KEEP_NEWEST)
        title += f" with retention and {retention.PARTITIONS:,} partitions"
        table.row(f"{title}, p99, ms", large, most=2 * statistics.median(small[SEEDLOG]))


@contextlib.contextmanager
def running_systems(programs: dict[str, str], options: argparse.Namespace, has_tls: bool) -> Iterator[list[System]]:
    """Yields one system for each cluster. Kafka comes last, and is warmed up."""
    with contextlib.ExitStack() as stack:
        clusters = {name: seedlog_cluster(program, has_tls) for name, program in programs.items()}
        if not options.without_kafka:
            clusters[KAFKA] = DefaultKafka(clusters[SEEDLOG].certs)
        systems = [System(name, stack.enter_context(cloud.on_volumes(it))) for name, it in clusters.items()]

        # With the network's delay, the JVM would get far fewer requests to learn from.
        if not options.without_kafka:
            warm_up(with_syncing_kafka(systems[-1:]))
        with cloud.delayed_network():
            yield systems


def with_syncing_kafka(systems: list[System]) -> list[System]:
    kafkas = [system.cluster for system in systems if system.name == KAFKA]
    return systems + [System(SYNCING_KAFKA, cluster, {"flush.messages": "1"}) for cluster in kafkas]


def measure_plaintext(table: Table, systems: list[System], options: argparse.Namespace) -> None:
    if "write" in options.loads:
        measure_writes(table, with_syncing_kafka(systems), options.rounds)
    if "follow" in options.loads:
        measure_following(table, with_syncing_kafka(systems), options.rounds)
    if "read" in options.loads:
        measure_reads(table, systems, options.rounds)
    if "replay" in options.loads:
        for layout in [*replay.QUIET_LAYOUTS, replay.EQUAL_LAYOUT]:
            measure_replay(table, systems, layout, options.rounds)
    if "gathering" in options.loads:
        measure_gathering(table, systems, options.rounds)
    if {"retention", "partitions"} & set(options.loads):
        measure_retention(table, systems, options)


def measure_cpu(table: Table, programs: dict[str, str], rounds: int) -> None:
    for title, measure, few, many, ratio_max in [
        ("CPU to read a batch", cpu.microseconds_per_batch, 100, 10_000, 3),
        ("CPU to deliver a record", cpu.microseconds_per_delivery, 1, 1000, 6),
    ]:
        with_few = {name: measure(program, few, rounds) for name, program in programs.items()}
        with_many = {name: measure(program, many, rounds) for name, program in programs.items()}
        table.row(f"{title}, partitions: {few:,}, µs", with_few)
        cost_max = ratio_max * statistics.median(with_few[SEEDLOG])
        table.row(f"{title}, partitions: {many:,}, µs", with_many, most=cost_max)


def main() -> None:
    options = parse_options()
    # A terminated run also stops its servers and removes their volumes.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    run("ip", "link", "set", "lo", "up")

    programs = {SEEDLOG: os.environ["SEEDLOG"]}
    if options.compare:
        programs[OTHER_SEEDLOG] = options.compare
        print(f"The {OTHER_SEEDLOG} is {run(options.compare, '--version').strip()}.\n")
    table = Table([*programs, *([] if options.without_kafka else [KAFKA, SYNCING_KAFKA])])

    if set(PLAINTEXT_LOADS) & set(options.loads):
        with running_systems(programs, options, has_tls=False) as systems:
            measure_plaintext(table, systems, options)
    if "tiered" in options.loads:
        measure_tiered_replay(table, options.rounds)
    if "tls" in options.loads:
        with running_systems(programs, options, has_tls=True) as systems:
            for measure in measure_writes, measure_following, measure_reads:
                measure(table, systems, options.rounds, prefix="TLS: ")
    if "cpu" in options.loads:
        measure_cpu(table, programs, options.rounds)


main()
