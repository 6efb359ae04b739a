"""Prints the records of a partition, and waits for new ones. The topic is followed by the partition and the offset:

python tail.py 127.0.0.1:8400,127.0.0.1:8410,127.0.0.1:8420 orders 0 0
"""

import sys

from seedlog import Log, LogError, arguments


def main(addresses: str, topic: str, partition: str = "0", offset: str = "0") -> None:
    log = Log(*addresses.split(","))
    try:
        for record in log.tail(topic, int(partition), int(offset)):
            print(f"{record.offset}: {record.value.decode(errors='replace')}", flush=True)
    except LogError as error:
        # For example, the next record was trimmed. The message names the first offset that is left.
        sys.exit(str(error))


if __name__ == "__main__":
    main(*arguments())
