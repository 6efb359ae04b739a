"""The program of `ci/bench features`. docs/benchmarks/features.md explains the measurements."""

import argparse
import signal
from collections.abc import Sequence

from .subjects import SUBJECTS, Subject
from .timer import Cost, Timer

FACTOR = 10
GROWTH_MAX = 12
ROUNDS = 3


def measure(subject: Subject, size: int) -> dict[str, Cost]:
    with subject.cluster() as cluster:
        timer = Timer(cluster)
        subject.run(timer, size)
        return timer.costs


def median_costs(runs: Sequence[dict[str, Cost]]) -> dict[str, Cost]:
    """For each step, the cost from the run with the median CPU time."""
    return {step: sorted((run[step] for run in runs), key=lambda it: it.cpu_seconds)[ROUNDS // 2] for step in runs[0]}


def print_table(name: str, subject: Subject) -> None:
    runs = [measure(subject, size) for size in [subject.size, FACTOR * subject.size] * ROUNDS]
    usual, large = median_costs(runs[0::2]), median_costs(runs[1::2])
    print(f"### {subject.size:,} and {FACTOR * subject.size:,} {subject.unit or name}\n")
    print("| | CPU, ms | growth | node, MiB | command, MiB |\n|---|--:|--:|--:|--:|")
    for title, few in usual.items():
        many = large[title]
        growth = many.cpu_seconds / few.cpu_seconds
        cells = [
            title,
            f"{few.cpu_seconds * 1000:,.0f}, {many.cpu_seconds * 1000:,.0f}",
            f"{growth:.1f}" if growth <= GROWTH_MAX else f"**{growth:.1f}**",
            f"{few.node_mib:.0f}, {many.node_mib:.0f}",
            f"{few.command_mib:.0f}, {many.command_mib:.0f}" if few.command_mib else "-",
        ]
        print(f"| {' | '.join(cells)} |")
    print(flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="ci/bench features")
    parser.add_argument("subjects", nargs="*", choices=list(SUBJECTS))
    options = parser.parse_args()
    # A terminated run also stops its servers.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for name in options.subjects or SUBJECTS:
        print_table(name, SUBJECTS[name])


main()
