"""Numbered input for an application that copies it, and the check of the copy."""

from applications.waiting import eventually
from fixtures.background import repeating
from fixtures.lines import assert_same_lines
from transactions.client import Client

PARTITIONS = 4


class Events:
    """The topic `events`. The key and the value of a record are the same."""

    def __init__(self, client: Client):
        self.client = client
        self.sent: list[str] = []
        client.create_topic("events", PARTITIONS)

    def flowing(self):
        """Writes to all partitions for the duration of a `with` statement."""
        return repeating(self._write, pause_seconds=0.05)

    def _write(self) -> None:
        for partition in range(PARTITIONS):
            event = f"event-{len(self.sent)}"
            self.client.send("events", event, event, partition=partition)
            self.sent.append(event)

    def check_copied_once(self, topic: str) -> None:
        self.client.flush()
        eventually("all events are copied", lambda: self.client.table(topic).keys() >= set(self.sent))
        assert_same_lines(sorted(record.key for record in self.client.records_so_far(topic)), sorted(self.sent))
        self.client.check_aborted_records_are_hidden(topic)
