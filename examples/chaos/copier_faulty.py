"""Copies orders to another topic. Mistake: it writes and commits in two separate steps.

If the commit fails after the write, the copier continues at the old offset, and writes the record again. An idempotent
producer does not help, because this is a new write and not a retry.
"""

from contextlib import closing

from confluent_kafka import Consumer, KafkaException, Producer

from common import BROKER, GROUP_MEMBER, ORDERS, check_each_order_once, next_record, read_all, write_all

write_all("orders", ORDERS)


def copy() -> None:
    producer = Producer({**BROKER, "client.id": "copier", "enable.idempotence": True})
    with closing(Consumer({**GROUP_MEMBER, "client.id": "copier", "group.id": "copier"})) as consumer:
        consumer.subscribe(["orders"])
        while True:
            record = next_record(consumer)
            producer.produce("archive", record.value(), partition=0)
            producer.flush()
            consumer.commit(message=record, asynchronous=False)
            if record.offset() == len(ORDERS) - 1:
                return


while True:
    try:
        copy()
        break
    except KafkaException as error:
        print(f"restarting after an error: {error.args[0].str()}")

check_each_order_once(read_all("archive"))
