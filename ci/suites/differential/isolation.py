"""What a consumer makes of Fetch responses. Unlike the responses, this does not depend on markers."""

from fixtures.raw.batches import CONTROL, TRANSACTIONAL, decode
from fixtures.raw.fields import position

from .logs import fetch_request
from .run import Run

READ_UNCOMMITTED = 0
READ_COMMITTED = 1
LEVELS = {"committed": READ_COMMITTED, "uncommitted": READ_UNCOMMITTED}

ABORT_MARKER_KEY = bytes(4)


def delivered_values(response: dict) -> list[str]:
    """Drops the markers, and each batch between the start of an aborted transaction and its marker."""
    [partition] = response["responses"][0]["partitions"]
    starts = {(it["producer_id"], it["first_offset"]) for it in partition["aborted_transactions"] or []}
    aborting = set()
    values = []
    for batch in decode(partition["records"]):
        producer = batch["producer_id"]
        if (producer, batch["base_offset"]) in starts:
            aborting.add(producer)

        if batch["attributes"] & CONTROL:
            if batch["contents"][0]["key"] == ABORT_MARKER_KEY:
                aborting.discard(producer)
        elif not (batch["attributes"] & TRANSACTIONAL and producer in aborting):
            values += [record["value"].decode() for record in batch["contents"]]
    return values


def read(run: Run, partition: int, isolation_level: int) -> list[str]:
    request = fetch_request(run, position(partition=partition))
    return delivered_values(run.system.call("Fetch", **request, isolation_level=isolation_level))


def compare_values(run: Run, label: str = "values", partition: int = 0) -> None:
    run.observe(label, {name: read(run, partition, level) for name, level in LEVELS.items()})
