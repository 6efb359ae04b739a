"""The client with which the tests write an application's input and check its output."""

from dataclasses import dataclass, field

from confluent_kafka import OFFSET_BEGINNING, Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, OffsetSpec

from applications.waiting import PATIENCE, eventually
from fixtures import Cluster


@dataclass(frozen=True)
class Record:
    partition: int
    offset: int
    key: str | None
    value: str | None
    # Not all applications report these two.
    timestamp: int = field(default=0, compare=False)
    headers: tuple = field(default=(), compare=False)


def decode(data: bytes | None) -> str | None:
    return None if data is None else data.decode()


class ReferenceClient:
    """A wrapper of confluent-kafka. It writes each record exactly once, so any duplicate is the application's."""

    def __init__(self, cluster: Cluster, settings: dict | None = None):
        self.connection = {"bootstrap.servers": cluster.brokers, "log_level": 0, "allow.auto.create.topics": False}
        self.connection |= settings or {}
        self.admin = AdminClient(self.connection)
        # Joins in Kafka Streams rely on Java's partitioner.
        self.producer = Producer(self.connection | {"enable.idempotence": True, "partitioner": "murmur2_random"})
        self.delivery_errors = []
        self.consumers: dict[str, Consumer] = {}
        self.received: dict[str, list[Record]] = {}

    def close(self) -> None:
        for consumer in self.consumers.values():
            consumer.close()

    def create_topic(self, topic: str, partitions: int = 3, settings: dict[str, str] | None = None) -> None:
        self.admin.create_topics([NewTopic(topic, partitions, config=settings or {})])[topic].result()
        eventually(f"the topic {topic} exists", lambda: self.partitions(topic))

    def partitions(self, topic: str) -> list[int]:
        """The list is empty if the topic does not exist."""
        return sorted(self.admin.list_topics(topic, PATIENCE).topics[topic].partitions)

    def settings(self, topic: str) -> dict[str, str]:
        [response] = self.admin.describe_configs([ConfigResource("topic", topic)]).values()
        return {name: entry.value for name, entry in response.result().items()}

    def change_setting(self, topic: str, name: str, value: str) -> None:
        change = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("topic", topic, incremental_configs=[change])
        self.admin.incremental_alter_configs([resource])[resource].result()

    def send(self, topic: str, key: str, value: str | None, **options) -> None:
        self.producer.produce(topic, key=key, value=value, on_delivery=self._note_delivery, **options)

    def _note_delivery(self, error, _message) -> None:
        if error:
            self.delivery_errors.append(error)

    def flush(self) -> None:
        assert self.producer.flush(PATIENCE) == 0, "some records were not acknowledged"
        assert not self.delivery_errors, self.delivery_errors

    def records_so_far(self, topic: str) -> list[Record]:
        """Does not wait for records. The first call for a topic starts to follow it from its beginning."""
        if topic not in self.consumers:
            self._follow(topic)

        for message in self.consumers[topic].consume(100_000, timeout=0):
            assert not message.error(), message.error()
            record = Record(
                partition=message.partition(),
                offset=message.offset(),
                key=decode(message.key()),
                value=decode(message.value()),
                timestamp=message.timestamp()[1],
                headers=tuple(message.headers() or ()),
            )
            self.received[topic].append(record)
        return list(self.received[topic])

    def _follow(self, topic: str) -> None:
        partitions = eventually(f"the topic {topic} exists", lambda: self.partitions(topic))
        consumer = Consumer(self.connection | {"group.id": "unused", "enable.auto.commit": False})
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in partitions])
        self.consumers[topic] = consumer
        self.received[topic] = []

    def records(self, topic: str) -> list[Record]:
        """All records up to the current end of the topic."""
        count = sum(self.end_offsets(topic).values())
        eventually(f"{count} records of {topic} arrive", lambda: len(self.records_so_far(topic)) >= count)
        return self.records_so_far(topic)

    def table(self, topic: str) -> dict[str, str]:
        """The latest value so far of each key that has not been deleted."""
        latest = {record.key: record.value for record in self.records_so_far(topic)}
        return {key: value for key, value in latest.items() if value is not None}

    def start_offsets(self, topic: str) -> dict[int, int]:
        return self._offsets(topic, OffsetSpec.earliest())

    def end_offsets(self, topic: str) -> dict[int, int]:
        return self._offsets(topic, OffsetSpec.latest())

    def _offsets(self, topic: str, which: OffsetSpec, **options) -> dict[int, int]:
        request = {TopicPartition(topic, number): which for number in self.partitions(topic)}
        responses = self.admin.list_offsets(request, **options)
        return {key.partition: response.result().offset for key, response in responses.items()}

    def committed_offsets(self, group: str, topic: str) -> dict[int, int]:
        """A partition without a committed offset has 0."""
        request = ConsumerGroupTopicPartitions(group, [TopicPartition(topic, each) for each in self.partitions(topic)])
        response = self.admin.list_consumer_group_offsets([request])[group].result()
        return {each.partition: max(each.offset, 0) for each in response.topic_partitions}

    def commit(self, group: str, topic: str, offsets: dict[int, int]) -> None:
        consumer = Consumer(self.connection | {"group.id": group})
        consumer.commit(offsets=[TopicPartition(topic, *each) for each in offsets.items()], asynchronous=False)
        consumer.close()
