"""Copies orders to another topic. One transaction has both the record and the offset.

After an error, the new producer ends the transaction of its predecessor, and the new consumer continues at the offset
of the last committed transaction.
"""

from contextlib import closing

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from common import BROKER, GROUP_MEMBER, ORDERS, check_each_order_once, next_record, read_all, write_all

write_all("orders", ORDERS)


def copy() -> None:
    producer = Producer({**BROKER, "client.id": "copier", "transactional.id": "copier"})
    producer.init_transactions()
    with closing(Consumer({**GROUP_MEMBER, "client.id": "copier", "group.id": "copier"})) as consumer:
        consumer.subscribe(["orders"])
        while True:
            record = next_record(consumer)
            producer.begin_transaction()
            producer.produce("archive", record.value(), partition=0)
            next_offset = TopicPartition("orders", 0, (record.offset() or 0) + 1)
            producer.send_offsets_to_transaction([next_offset], consumer.consumer_group_metadata())
            producer.commit_transaction()
            if record.offset() == len(ORDERS) - 1:
                return


while True:
    try:
        copy()
        break
    except KafkaException as error:
        print(f"restarting after an error: {error.args[0].str()}")

check_each_order_once(read_all("archive"))
