"""Ships orders in boxes of 20. Mistake: it keeps a half-packed box when it loses its partition.

When the partition comes back, the consumer continues at its last commit, and packs the same orders again.
"""

import time
from itertools import chain

from confluent_kafka import Consumer

from common import GROUP_MEMBER, ORDERS, check_each_order_once, next_record, order_in, try_commit, write_all

write_all("orders", ORDERS)

box: list[str] = []
# By their last order, so that a box that is packed again replaces its predecessor.
shipped: dict[str, list[str]] = {}
consumer = Consumer({**GROUP_MEMBER, "client.id": "shipping", "group.id": "shipping", "heartbeat.interval.ms": 200})
consumer.subscribe(["orders"])
while ORDERS[-1] not in shipped:
    record = next_record(consumer)
    time.sleep(0.02)  # Packing takes a while.
    box.append(order_in(record))
    if order_in(record) in ORDERS[19::20]:
        shipped[box[-1]] = box.copy()
        box.clear()
        try_commit(consumer, record)
consumer.close()

check_each_order_once(chain(*shipped.values()))
