"""The program of `ci/bench kafka`. docs/benchmarks.md explains the measurements."""

import argparse
import contextlib
import datetime
import os
import signal
from pathlib import Path

from fixtures import ROOT, TARGET

from . import disk, environment, loads
from .comparison import LOADS, Comparison
from .results import DISK, KAFKA, OTHER_SEEDLOG, SEEDLOG, SYNCING_KAFKA, Results
from .systems import DefaultKafka, System, seedlog_cluster
from .tables import page
from .warm_up import warm_up


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="ci/bench kafka")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--loads", type=lambda names: names.split(","), default=LOADS)
    parser.add_argument("--compare")
    parser.add_argument("--without-kafka", action="store_true")
    parser.add_argument("--output", type=Path)
    options = parser.parse_args()

    for load in options.loads:
        if load not in LOADS:
            parser.error(f"there is no load {load!r}; the loads are {', '.join(LOADS)}")
    for name in ("rounds", "seconds"):
        if getattr(options, name) < 1:
            parser.error(f"--{name} is {getattr(options, name)}, and must be at least 1")
    if not options.output:
        is_experiment = options.loads != LOADS or options.compare or options.without_kafka
        options.output = TARGET / "bench" if is_experiment else ROOT / "docs/benchmarks"
    return options


def main() -> None:
    options = parse_options()
    # A terminated run also stops its servers and removes their data.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    programs = {SEEDLOG: os.environ["SEEDLOG"]}
    if options.compare:
        programs[OTHER_SEEDLOG] = options.compare

    results = Results(
        date=datetime.date.today().isoformat(),
        machine=environment.machine(),
        versions=environment.versions(programs),
        options={"rounds": options.rounds, "seconds": options.seconds},
    )
    comparison = Comparison(results, options.output / "kafka.json", options.rounds, options.seconds)
    for _ in range(options.rounds):
        comparison.record(DISK, DISK, disk.measure())

    with contextlib.ExitStack() as stack:
        for name, program in programs.items():
            seedlog = System(name, seedlog_cluster(program))
            comparison.start(seedlog, stack)
            loads.write(seedlog, loads.WRITERS["write-1k"], seconds=1)
        if not options.without_kafka:
            kafka = System(KAFKA, DefaultKafka())
            syncing_kafka = System(SYNCING_KAFKA, kafka.cluster, {"flush.messages": "1"})
            comparison.start(kafka, stack)
            comparison.systems.append(syncing_kafka)
            warm_up([kafka, syncing_kafka])

        for load in LOADS:
            if load in options.loads:
                comparison.run(load)

    results.is_complete = True
    comparison.save()
    print(page(results), end="")


main()
