"""Appends each line of a file exactly once to partition 0 of a topic, even if servers or this program fail. A second
run continues where the first one stopped.

    python exactly_once.py 127.0.0.1:8400 visits access.log

The first run registers a producer, and stores its id in access.log.producer before it sends a record. The sequence of a
record is the number of its line, so the cluster knows which line is next. The cluster does not compare the content of
records, so this program refuses a file that has changed.
"""

import hashlib
import json
import os
import sys
import tempfile
from pathlib import Path

from log.v1 import log_pb2 as pb
from seedlog import Log, arguments

BATCH_LINES = 100


def create(path: Path, state: dict) -> None:
    """Creates the file whole or not at all, and syncs it. Fails if another run has created it."""
    with tempfile.NamedTemporaryFile("w", dir=path.parent) as new:
        json.dump(state, new)
        new.flush()
        os.fsync(new.fileno())
        os.link(new.name, path)
    directory = os.open(path.parent, os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


def main(addresses: str, topic: str, file: str) -> None:
    log = Log(*addresses.split(","))
    content, state_file = Path(file).read_bytes(), Path(f"{file}.producer")
    job = {"topic": topic, "sha256": hashlib.sha256(content).hexdigest()}
    if not state_file.exists():
        ids = {"topic_id": log.describe(topic, for_produce=True).topic.id, "producer_id": log.register_producer()}
        create(state_file, {"job": job, "ids": ids})
    state = json.loads(state_file.read_text())
    if state["job"] != job:
        sys.exit(f"{state_file} belongs to another topic or to other lines; delete it to append all lines of {file}")

    lines = content.splitlines()
    # A batch of an earlier run may still be on its way. This run sends the same batch, and only one of both counts.
    first = log.describe(topic, **state["ids"]).producer[0].next_sequence
    for at in range(first, len(lines), BATCH_LINES):
        batch = [pb.Record(value=line) for line in lines[at : at + BATCH_LINES]]
        log.produce(topic, batch, partition=0, sequence=at, **state["ids"])
    print(f"{len(lines)} lines are in the topic")


if __name__ == "__main__":
    main(*arguments())
