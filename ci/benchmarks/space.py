"""The program of `ci/bench space`. docs/benchmarks/space.md explains the measurements."""

import json
import os
from collections import namedtuple

import table
from fixtures import SeedlogCluster
from relocation.workload import FLAGS, RECORD_BYTES, RECORDS, Beside, create_topics

ROUNDS = int(os.environ.get("ROUNDS", 3))
Run = namedtuple("Run", "rate p99 size relocated")


def run(share: float, *flags: str) -> Run:
    with SeedlogCluster(3, FLAGS) as cluster:
        leader = cluster.wait_until_ready()
        create_topics(cluster)
        beside = Beside(cluster, share)
        load = ["--mode=batch", "--in-flight=16", f"--size={RECORD_BYTES}", f"--count={RECORDS}", "--warm-up=0", *flags]
        target = [f"--addr={leader.address}", "-t", "busy", "--yes"]
        figures = json.loads(cluster.seedlog("bench", *target, *load, "--output=json"))
        beside.close()
        written_bytes = (RECORDS + beside.writer.records) * RECORD_BYTES
        relocated = leader.http("/v1/topics")["relocated_bytes"] / written_bytes
        return Run(figures["records_per_s"], figures["p99_us"], beside.size, relocated)


rounds = [{share: run(share) for share in (0, 0.01, 0.001, 0.1)} for _ in range(ROUNDS)]
table.head()
for share in 0.001, 0.01, 0.1:
    what = f"{share * 100:g} % for ever"
    table.row(f"{what}: largest size of a log, against its bound", [it[share].size for it in rounds], most=1)
    table.row(f"{what}: relocated bytes for each written byte", [it[share].relocated for it in rounds], most=1)
table.row("a producer without the old topic, records of 1 KiB a second", [it[0].rate for it in rounds])
table.row("its rate at 1 %, against none", [it[0.01].rate / it[0].rate for it in rounds], least=0.75)
halves = [f"--rate={it[0.01].rate // 2:.0f}" for it in rounds]
table.row("its p99 at half of that rate, against none", [run(0.01, it).p99 / run(0, it).p99 for it in halves], most=2)
