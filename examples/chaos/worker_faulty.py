"""Prints a label for each order. Mistake: it commits a record before it has processed it.

If the worker crashes in between, its successor continues with the next record.
"""

import os
from pathlib import Path

from confluent_kafka import Consumer

from common import GROUP_MEMBER, ORDERS, check_each_order_once, next_record, order_in, try_commit, write_all

# This directory survives a restart of the command.
labels = Path(os.environ["SEEDLOG_RUN_DIR"], "labels")
if not labels.exists():
    write_all("orders", ORDERS)
    labels.mkdir()

consumer = Consumer({**GROUP_MEMBER, "client.id": "labels", "group.id": "labels", "enable.partition.eof": True})
consumer.subscribe(["orders"])
while not (record := next_record(consumer)).error():
    try_commit(consumer, record)
    (labels / order_in(record)).touch()
consumer.close()

check_each_order_once(label.name for label in labels.iterdir())
