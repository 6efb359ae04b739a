"""Sends an invoice for each order, and skips a record that it has already processed.

A real application stores the offset with its result, for example in the same database transaction.
"""

from confluent_kafka import Consumer

from common import GROUP_MEMBER, ORDERS, check_each_order_once, next_record, order_in, try_commit, write_all

write_all("orders", ORDERS)

invoices: list[str] = []
next_offsets: dict[int | None, int] = {}
consumer = Consumer({**GROUP_MEMBER, "client.id": "billing", "group.id": "billing"})
consumer.subscribe(["orders"])
while ORDERS[-1] not in invoices:
    record = next_record(consumer)
    offset = record.offset() or 0
    if offset >= next_offsets.get(record.partition(), 0):
        invoices.append(order_in(record))
        next_offsets[record.partition()] = offset + 1
    try_commit(consumer, record)
consumer.close()

check_each_order_once(invoices)
