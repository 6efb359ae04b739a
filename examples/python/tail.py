"""Prints the records of a partition, and waits for new ones. The topic is followed by the partition and the offset:

    python tail.py 127.0.0.1:8400,127.0.0.1:8410,127.0.0.1:8420 orders 0 0
"""

import sys

from seedlog import Log, LogError, arguments


def main(addresses: str, topic: str, partition: str = "0", offset: str = "0") -> None:
    log = Log(*addresses.split(","))
    start = int(offset)
    while True:
        try:
            for record in log.tail(topic, int(partition), start):
                print(f"{record.offset}: {record.value.decode(errors='replace')}", flush=True)
                start = record.offset + 1
        except LogError as error:
            # The record was trimmed before it could be read. Continue with the first one that is left.
            if error.reason != "OFFSET_OUT_OF_RANGE" or int(error.facts["first"]) <= start:
                sys.exit(str(error))
            start = int(error.facts["first"])


if __name__ == "__main__":
    main(*arguments())
