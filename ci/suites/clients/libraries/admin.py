"""The admin client of confluent-kafka, with blocking calls for topic settings."""

from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from fixtures.topics import unique_name

from .common import SECONDS_MAX


def result(futures: dict):
    """Waits for the result of a call that concerns one resource."""
    [future] = futures.values()
    return future.result(SECONDS_MAX)


class Admin(AdminClient):
    def __init__(self, brokers: str, settings: dict | None = None):
        super().__init__({"bootstrap.servers": brokers, **(settings or {})})

    def create_topic(self, settings: dict[str, str]) -> str:
        name = unique_name()
        result(self.create_topics([NewTopic(name, config=settings)]))
        return name

    def settings(self, topic: str) -> dict[str, str]:
        entries = result(self.describe_configs([ConfigResource("topic", topic)]))
        return {name: entry.value for name, entry in entries.items()}

    def change_settings(self, topic: str, changes: dict[str, str | None]) -> None:
        """The value None resets a setting."""
        entries = []
        for name, value in changes.items():
            operation = AlterConfigOpType.DELETE if value is None else AlterConfigOpType.SET
            entries.append(ConfigEntry(name, value, incremental_operation=operation))
        result(self.incremental_alter_configs([ConfigResource("topic", topic, incremental_configs=entries)]))
