"""The tables that kafka-transactions prints."""

from .normalizer import CASE_PREFIX, Normalizer, keyed

# The columns that the normalizer knows under the name of a field.
FIELDS = {
    "Coordinator": "node_id",
    "CoordinatorId": "node_id",
    "ProducerId": "producer_id",
    "CurrentTransactionStartTimeMs": "transaction_start_time_ms",
    "LastTimestamp": "last_timestamp",
}


def transaction_rows(output: str, normalizer: Normalizer) -> dict:
    """The rows of this case, by their transactional id or else their producer id."""
    lines = [[cell.strip() for cell in line.split("\t")] for line in output.splitlines()]
    own_lines = [line for line in lines[1:] if not CASE_PREFIX.match(normalizer.normalize(line[0]))]
    rows = [
        {name: normalize(name, cell, normalizer) for name, cell in zip(lines[0], line, strict=False)}
        for line in own_lines
    ]
    return keyed((row.get("TransactionalId", row["ProducerId"]), row) for row in rows)


def normalize(column: str, cell: str, normalizer: Normalizer) -> str:
    if column in FIELDS and cell.isdigit():
        [value] = normalizer.normalize({FIELDS[column]: int(cell)}).values()
        return str(value)
    if column == "TransactionDurationMs" and cell.isdigit():
        return "<duration>"
    return ",".join(sorted(normalizer.normalize(cell).split(",")))
