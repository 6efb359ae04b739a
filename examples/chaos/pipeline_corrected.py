"""Writes orders with an idempotent producer, so that the broker refuses a batch that overtakes another."""

from confluent_kafka import Producer

from common import BROKER, ORDERS, check_sequence, read_all

producer = Producer({**BROKER, "client.id": "shop", "batch.num.messages": 5, "enable.idempotence": True})
for order in ORDERS:
    producer.produce("orders", order, partition=0)
producer.flush()

check_sequence(read_all("orders"))
