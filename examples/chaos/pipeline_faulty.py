"""Writes orders for a reader that skips duplicates. Mistake: its retries can change their sequence.

Several batches are in flight. If the broker refuses one and accepts the next, the retry arrives last.
"""

from confluent_kafka import Producer

from common import BROKER, ORDERS, check_sequence, read_all

producer = Producer({**BROKER, "client.id": "shop", "batch.num.messages": 5})
for order in ORDERS:
    producer.produce("orders", order, partition=0)
producer.flush()

check_sequence(read_all("orders"))
