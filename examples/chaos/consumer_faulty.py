"""Sends an invoice for each order. Mistake: it assumes that no record comes twice.

If the consumer loses its partition before it has committed, the group delivers the record again.
"""

from confluent_kafka import Consumer, KafkaException

from common import GROUP_MEMBER, ORDERS, check_each_order_once, next_record, unique, write_all

topic = unique("orders")
write_all(topic, ORDERS)

invoices = []
consumer = Consumer({**GROUP_MEMBER, "client.id": "billing", "group.id": unique("billing")})
consumer.subscribe([topic])
while ORDERS[-1] not in invoices:
    record = next_record(consumer)
    invoices.append(record.value().decode())
    try:
        consumer.commit(record, asynchronous=False)
    except KafkaException as error:
        print(f"could not commit offset {record.offset()}: {error.args[0].str()}")
consumer.close()

check_each_order_once(invoices)
