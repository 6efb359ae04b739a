"""Sends an invoice for each order. Mistake: it assumes that no record comes twice.

If the consumer loses its partition before it has committed, the group delivers the record again.
"""

from confluent_kafka import Consumer

from common import GROUP_MEMBER, ORDERS, check_each_order_once, next_record, order_in, try_commit, write_all

write_all("orders", ORDERS)

invoices: list[str] = []
consumer = Consumer({**GROUP_MEMBER, "client.id": "billing", "group.id": "billing"})
consumer.subscribe(["orders"])
while ORDERS[-1] not in invoices:
    record = next_record(consumer)
    invoices.append(order_in(record))
    try_commit(consumer, record)
consumer.close()

check_each_order_once(invoices)
