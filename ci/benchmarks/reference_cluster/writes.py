"""Write throughput, and latency at a fixed rate."""

import json
import os

from fixtures import SeedlogCluster
from fixtures.probes import metric, state_files

from .report import P99, THROUGHPUT, Figures, progress
from .shape import BATCH_RECORDS, RECORD_BYTES

DEFAULT_SEGMENT_BYTES = 64 << 20
CHECKPOINTS_PER_SEGMENT = 8
SEGMENTS_PER_RUN = 2


def bench(cluster: SeedlogCluster, records: int, *flags: str) -> dict:
    shape = ["--mode=batch", f"--batch={BATCH_RECORDS}", f"--size={RECORD_BYTES}", f"--count={records}", "--warm-up=0"]

    def attempt() -> dict:
        leader = cluster.wait_until_ready()
        os.sync()
        before = len(state_files(leader))
        target = [f"--addr={leader.address}", "-t", "default", "--yes"]
        result = json.loads(cluster.seedlog("bench", *target, *shape, *flags, "--output=json"))
        return result | {"segment_changes": len(state_files(leader)) - before}

    try:
        return attempt()
    except RuntimeError as error:
        # An election ends the command. The table counts the elections.
        progress(f"repeating a failed run: {error}")
        return attempt()


class WriteLoad:
    """The same load for both clusters. Each run fills two of the reference cluster's segments."""

    def __init__(self, reference: SeedlogCluster):
        # Begin a segment whose checkpoint has all producers and groups. Its size determines that of the segments.
        reference.start()
        while not bench(reference, 10_000)["segment_changes"]:
            pass
        checkpoint_bytes = state_files(reference.wait_until_ready())[-1].stat().st_size
        reference.kill()

        segment_bytes = max(DEFAULT_SEGMENT_BYTES, CHECKPOINTS_PER_SEGMENT * checkpoint_bytes)
        self.records = SEGMENTS_PER_RUN * segment_bytes // RECORD_BYTES
        self.rate: int | None = None

    def measure(self, cluster: SeedlogCluster, figures: Figures) -> None:
        first_term = metric(cluster.nodes[0], "term")

        unlimited = bench(cluster, self.records, "--in-flight=256")
        figures.add(THROUGHPUT, unlimited["records_per_s"])
        figures.add("segment changes at full speed", unlimited["segment_changes"])

        # The very first run, of the empty cluster, sets the rate for all.
        self.rate = self.rate or round(unlimited["records_per_s"] / 3)
        # A stall holds back further calls only after it has delayed 1,024, which is far more than 1 % of all.
        paced = bench(cluster, self.records, f"--rate={self.rate}", "--in-flight=1024")
        assert paced["segment_changes"], "the run at the fixed rate stayed within one segment"

        figures.add("the fixed rate as achieved, records a second", paced["records_per_s"])
        figures.add("segment changes at the fixed rate", paced["segment_changes"])
        figures.add("median write latency at the fixed rate, ms", paced["p50_us"] / 1000)
        figures.add(P99, paced["p99_us"] / 1000)
        figures.add("longest write latency at the fixed rate, ms", paced["max_us"] / 1000)
        figures.add("elections during the writes", metric(cluster.nodes[0], "term") - first_term)
