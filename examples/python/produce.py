"""Appends the values to a topic as one atomic batch, and prints their offsets. The first write creates the topic.

python produce.py 127.0.0.1:8400 orders one two three
"""

from log.v1 import log_pb2 as pb
from seedlog import Log, arguments


def main(addresses: str, topic: str, *values: str) -> None:
    log = Log(*addresses.split(","))
    headers = [pb.Header(name="from", value=b"produce.py")]
    records = [pb.Record(value=value.encode(), key=b"example", headers=headers) for value in values]
    answer = log.produce(topic, records)
    print(f"partition {answer.partition}, offsets {answer.offset} to {answer.offset + answer.count - 1}")


if __name__ == "__main__":
    main(*arguments())
