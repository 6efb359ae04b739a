"""The program of `ci/bench cloud`. docs/benchmarks/cloud.md explains the measurements."""

import argparse
import contextlib
import os
import signal
import statistics
from collections.abc import Callable

from beside_kafka import loads
from beside_kafka.client import Writer
from beside_kafka.results import KAFKA, OTHER_SEEDLOG, SEEDLOG, SYNCING_KAFKA
from beside_kafka.rows import number
from beside_kafka.systems import DefaultKafka, System, Topic, seedlog_cluster
from fixtures import run

from . import conditions, cpu, replay

LOADS = ["replay", "write", "cpu"]
WRITE_SECONDS = 2
STEADY_WRITER = Writer(partitions=16, rate=1000, linger_ms=0)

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
    parser.add_argument("--warm-up", type=float, default=30)
    parser.add_argument("--compare")
    parser.add_argument("--without-kafka", action="store_true")
    options = parser.parse_args()
    if unknown := set(options.loads) - set(LOADS):
        parser.error(f"unknown loads: {', '.join(sorted(unknown))}; the loads are {', '.join(LOADS)}")
    if options.rounds < 1:
        parser.error(f"--rounds is {options.rounds}, and must be at least 1")
    return options


def take_turns(systems: list[System], rounds: int, measure: Callable) -> dict[str, list]:
    """Each round begins with another system."""
    results = {system.name: [] for system in systems}
    for round_number in range(rounds):
        first = round_number % len(systems)
        for system in systems[first:] + systems[:first]:
            results[system.name].append(measure(system))
    return results


def select(results: dict[str, list], figure: Callable) -> Rounds:
    return {name: [figure(result) for result in rounds] for name, rounds in results.items()}


def measure_replay(table: Table, systems: list[System], layout: replay.Layout, rounds: int) -> None:
    with contextlib.ExitStack() as stack:
        topics = {system.name: stack.enter_context(Topic(system, partitions=2)) for system in systems}
        for topic in topics.values():
            replay.fill(topic, layout)
        replays = take_turns(systems, rounds, lambda system: replay.replay(topics[system.name], layout))

    title = f"Cold replay between batches of {layout.gap_bytes // 1000} kB"
    rate_min = 0.7 * layout.records_per_s_max()
    table.row(f"{title}, records/s", select(replays, lambda it: it.records_per_s), least=rate_min)
    table.row(f"{title}, first record, s", select(replays, lambda it: it.first_record_seconds), most=1)


def measure_writes(table: Table, systems: list[System], rounds: int) -> None:
    physical_ms = 2 * conditions.round_trip_ms() + conditions.SYNC_US / 1000
    single = take_turns(systems, rounds, lambda it: loads.write(it, loads.WRITERS["one-at-a-time"], WRITE_SECONDS))
    table.row("One write at a time, p50, ms", select(single, lambda it: it["p50_ms"]), most=1.3 * physical_ms)

    steady = take_turns(systems, rounds, lambda it: loads.write(it, STEADY_WRITER, WRITE_SECONDS))
    title = f"{STEADY_WRITER.rate:,} writes a second"
    table.row(f"{title}, p99, ms", select(steady, lambda it: it["p99_ms"]))
    table.row(f"{title}, CPU, µs each", select(steady, lambda it: it["server_cpu_seconds"] / it["records"] * 1e6))


def measure_clusters(table: Table, programs: dict[str, str], options: argparse.Namespace) -> None:
    with conditions.delayed_network(), contextlib.ExitStack() as stack:
        clusters = {name: seedlog_cluster(program) for name, program in programs.items()}
        if not options.without_kafka:
            clusters[KAFKA] = DefaultKafka()
        systems = [System(name, stack.enter_context(conditions.on_volumes(it))) for name, it in clusters.items()]

        writers = list(systems)
        if not options.without_kafka:
            writers.append(System(SYNCING_KAFKA, clusters[KAFKA], {"flush.messages": "1"}))
            loads.write(systems[-1], STEADY_WRITER, options.warm_up)
        if "write" in options.loads:
            measure_writes(table, writers, options.rounds)
        if "replay" in options.loads:
            for layout in replay.LAYOUTS:
                measure_replay(table, systems, layout, options.rounds)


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

    if {"write", "replay"} & set(options.loads):
        measure_clusters(table, programs, options)
    if "cpu" in options.loads:
        measure_cpu(table, programs, options.rounds)


main()
