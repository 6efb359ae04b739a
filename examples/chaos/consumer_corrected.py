"""Sends an invoice for each order, and skips a record that it has already processed.

A real application stores the offset with its result, for example in the same database transaction.
"""

from confluent_kafka import Consumer, KafkaException

from common import GROUP_MEMBER, ORDERS, check_each_order_once, next_record, unique, write_all

topic = unique("orders")
write_all(topic, ORDERS)

invoices = []
next_offsets = {}
consumer = Consumer({**GROUP_MEMBER, "client.id": "billing", "group.id": unique("billing")})
consumer.subscribe([topic])
while ORDERS[-1] not in invoices:
    record = next_record(consumer)
    if record.offset() >= next_offsets.get(record.partition(), 0):
        invoices.append(record.value().decode())
        next_offsets[record.partition()] = record.offset() + 1
    try:
        consumer.commit(record, asynchronous=False)
    except KafkaException as error:
        print(f"could not commit offset {record.offset()}: {error.args[0].str()}")
consumer.close()

check_each_order_once(invoices)
