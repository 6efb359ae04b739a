"""Writes orders. Mistake: librdkafka retries by default, but is not idempotent by default.

If the broker has appended a record and its response is lost, the retry appends the record again.
"""

from confluent_kafka import Producer

from common import BROKER, ORDERS, check_each_order_once, read_all

producer = Producer({**BROKER, "client.id": "shop"})
for order in ORDERS:
    producer.produce("orders", order, partition=0)
    producer.flush()

check_each_order_once(read_all("orders"))
