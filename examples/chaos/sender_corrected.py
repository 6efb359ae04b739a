"""Writes orders, and keeps each one until its delivery report confirms it.

A record that has timed out may have been written, so the reader must skip duplicates.
"""

from confluent_kafka import KafkaError, Message, Producer

from common import BROKER, ORDERS, check_each_order_once, order_in, read_all

unconfirmed = set(ORDERS)


def on_delivery(error: KafkaError | None, record: Message) -> None:
    if error is None:
        unconfirmed.remove(order_in(record))


producer = Producer({**BROKER, "client.id": "shop", "enable.idempotence": True, "delivery.timeout.ms": 5000})
while unconfirmed:
    for order in sorted(unconfirmed):
        producer.produce("orders", order, partition=0, on_delivery=on_delivery)
    producer.flush()

check_each_order_once(set(read_all("orders")))
