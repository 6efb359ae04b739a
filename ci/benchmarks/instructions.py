"""The program of `ci/bench instructions`. Unlike a time, a count hardly depends on how busy the machine is."""

import argparse
import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from fixtures import free_port, run, running

SEEDLOG = os.environ["SEEDLOG"]
REFERENCE = Path(__file__).with_suffix(".json")
# The order in which tasks wake changes a count by up to 3 %. Another compiler or libc changes it more.
RATIO_MAX = 1.1
RECORD_BYTES = 1024
WARM_UP_RECORDS = 100


@dataclass(frozen=True)
class Load:
    name: str
    records: int
    # Takes the node's address and a number of records.
    client: Callable[[str, int], None]


def grpc(options: list[str], address: str, records: int) -> None:
    target = [f"--addr={address}", "--topic=default", "--yes"]
    run(SEEDLOG, "bench", *target, "--warm-up=0", f"--size={RECORD_BYTES}", f"--count={records}", *options)


def kcat(address: str, *arguments: str, input: str | None = None) -> str:
    return str(run("kcat", "-b", address, "-tkafka", "-p0", "-Xsocket.nagle.disable=true", *arguments, input=input))


def kafka_write(batch_records: int, address: str, records: int) -> None:
    # The long linger fills each batch, even on a busy machine.
    batching = ["-Xlinger.ms=1000", f"-Xbatch.num.messages={batch_records}", "-Xmax.in.flight=1"]
    kcat(address, "-P", "-Xenable.idempotence=true", *batching, input=("x" * RECORD_BYTES + "\n") * records)


def kafka_fetch(address: str, records: int) -> None:
    dots = kcat(address, "-C", "-e", f"-o-{records}", "-Xfetch.wait.max.ms=1", "-f.")
    if len(dots) != records:
        raise RuntimeError(f"kcat fetched {len(dots)} of {records} records")


# Each read takes the records that the loads before it have written.
LOADS = [
    Load("unary_1", 1000, partial(grpc, ["--mode=unary", "--in-flight=1"])),
    Load("unary_64", 4000, partial(grpc, ["--mode=unary", "--in-flight=64"])),
    Load("stream_64", 8000, partial(grpc, ["--mode=stream", "--in-flight=64"])),
    Load("batches_of_64", 32_000, partial(grpc, ["--mode=batch", "--in-flight=16", "--batch=64"])),
    Load("consume", 32_000, partial(grpc, ["--mode=consume", "--in-flight=1", "--batch=1024"])),
    Load("kafka_write_1", 2000, partial(kafka_write, 1)),
    Load("kafka_fetch_1", 2000, kafka_fetch),
    Load("kafka_write_64", 32_000, partial(kafka_write, 64)),
    Load("kafka_fetch_64", 32_000, kafka_fetch),
]


@contextlib.contextmanager
def node_under_callgrind(directory: Path, flags: list[str]) -> Iterator[str]:
    """Yields the node's address."""
    valgrind = ["valgrind", "--quiet", "--tool=callgrind", f"--vgdb-prefix={directory}/vgdb"]
    valgrind.append(f"--callgrind-out-file={directory}/dump")
    dev = ["dev", "--rpc-port=0", "--http-addr=127.0.0.1:0", "--output=json", "--log=warn"]
    with running(*valgrind, SEEDLOG, *dev, f"--data-dir={directory}/node", *flags, stdout=subprocess.PIPE) as node:
        assert node.stdout
        yield json.loads(node.stdout.readline() or sys.exit("the node did not start"))["rpc_addr"]


def count_instructions(directory: Path, flags: list[str]) -> dict[str, int]:
    callgrind = partial(run, "vgdb", f"--vgdb-prefix={directory}/vgdb")
    counts = {}
    with node_under_callgrind(directory, flags) as address:
        for number, load in enumerate(LOADS, start=1):
            load.client(address, WARM_UP_RECORDS)
            callgrind("zero")
            load.client(address, load.records)
            callgrind("dump")

            [total] = re.findall(r"^totals: (\d+)", (directory / f"dump.{number}").read_text(), re.MULTILINE)
            counts[load.name] = round(int(total) / load.records)
    return counts


def main() -> None:
    parser = argparse.ArgumentParser(prog="ci/bench instructions")
    parser.add_argument("--update", action="store_true")
    parser.add_argument("--traces", action="store_true")
    options = parser.parse_args()

    flags = [f"--otlp-endpoint=http://127.0.0.1:{free_port()}"] if options.traces else []
    with tempfile.TemporaryDirectory() as directory:
        counts = count_instructions(Path(directory), flags)
    if options.update:
        REFERENCE.write_text(json.dumps(counts, indent=2) + "\n")

    reference = json.loads(REFERENCE.read_text())
    print("| instructions per record | reference | counted | ratio |\n|---|--:|--:|--:|")
    for name, count in counts.items():
        print(f"| {name} | {reference[name]} | {count} | {count / reference[name]:.2f} |")
    if worse := [name for name, count in counts.items() if count > RATIO_MAX * reference[name]]:
        sys.exit(f"more than {RATIO_MAX} times the reference: {', '.join(worse)}")


main()
