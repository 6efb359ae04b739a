"""Writes orders with an idempotent producer, so that the broker recognises a retry."""

from confluent_kafka import Producer

from common import BROKER, ORDERS, check_each_order_once, read_all

producer = Producer({**BROKER, "client.id": "shop", "enable.idempotence": True})
for order in ORDERS:
    producer.produce("orders", order, partition=0)
    producer.flush()

check_each_order_once(read_all("orders"))
