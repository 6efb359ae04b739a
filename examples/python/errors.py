"""Makes common mistakes and prints the node's answer to each: code, reason and facts for programs, and a message for
people. The program writes two records to the topic `errors`.

    python errors.py 127.0.0.1:8400
"""

from log.v1 import log_pb2 as pb
from seedlog import Log, LogError, arguments


def main(addresses: str) -> None:
    log = Log(*addresses.split(","))
    record = pb.Record(value=b"hi")
    producer = log.register_producer()
    first = log.produce("errors", [record, record], producer_id=producer, sequence=0)
    mistakes = {
        "reading past the end": lambda: log.read("errors", 0, 1 << 40),
        "producing nothing": lambda: log.produce("errors", []),
        "a record of 2 MiB": lambda: log.produce("errors", [pb.Record(value=bytes(2 << 20))]),
        "a misspelt topic": lambda: log.read("erors", 0, 0),
        "a missing partition": lambda: log.read("errors", 7, 0),
        "an offset that is taken": lambda: log.produce("errors", [record], expected_offset=first.offset),
        "a sequence too far": lambda: log.produce("errors", [record], producer_id=producer, sequence=99),
        "an old sequence": lambda: log.produce("errors", [record], producer_id=producer, sequence=1),
        "an invented producer": lambda: log.produce("errors", [record], producer_id=7, sequence=0),
    }
    for what, mistake in mistakes.items():
        try:
            mistake()
        except LogError as error:
            # The bookmark differs in each run, and says nothing about the mistake.
            error.facts.pop("bookmark", None)
            facts = " ".join(f"{name}={fact}" for name, fact in sorted(error.facts.items()))
            written = "maybe written" if error.maybe_written else "not written"
            print(f"{what}: {error.code.name} {error.reason} ({facts}; {written}): {error}")


if __name__ == "__main__":
    main(*arguments())
