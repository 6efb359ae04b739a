"""Writes orders. Mistake: it takes the return of `flush` for a success.

`flush` also returns when the producer has given up on a record. Only the delivery report says so.
"""

from confluent_kafka import Producer

from common import BROKER, ORDERS, check_each_order_once, read_all

producer = Producer({**BROKER, "client.id": "shop", "enable.idempotence": True, "delivery.timeout.ms": 5000})
for order in ORDERS:
    producer.produce("orders", order, partition=0)
producer.flush()

check_each_order_once(set(read_all("orders")))
