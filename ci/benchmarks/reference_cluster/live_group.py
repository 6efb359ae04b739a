"""A group whose members speak the consumer protocol with raw requests, and so take no CPU from the measurements."""

import struct
from concurrent.futures import ThreadPoolExecutor

from fixtures import Node, until, wire
from fixtures.raw.commits import commit_request
from fixtures.raw.connection import TIMEOUT_MS, Request, call, call_all, checked
from fixtures.raw.partitions import Partition, by_topic, results

NAME = "live"
# The longest session. It outlasts the time between two calls of `commit`.
SESSION_MS = 1_800_000


def consumer_message(topics: list[bytes]) -> bytes:
    """A subscription or an assignment of version 0, without user data."""
    return struct.pack(">h", 0) + wire.array(*topics) + struct.pack(">i", -1)


def assignment(partitions: list[Partition]) -> bytes:
    topics = by_topic(partitions, lambda partition: struct.pack(">i", partition.number))
    return consumer_message([wire.string(topic["name"]) + wire.array(*topic["partitions"]) for topic in topics])


class LiveGroup:
    def __init__(self, leader: Node, count: int, partitions: list[Partition]):
        self.partitions = partitions
        self.subscription = consumer_message(sorted({wire.string(partition.topic) for partition in partitions}))
        self.count = count
        # The generation that has all members.
        self.generation: int | None = None

        with ThreadPoolExecutor(count) as threads:
            joined = list(threads.map(self._join, [leader] * count))
        self.shares = {response.member_id: partitions[number::count] for number, response in enumerate(joined)}
        self._sync(leader, joined[0].leader)

    def _join(self, leader: Node):
        """Adds one member, which joins again until the group is complete. Returns its last response."""
        member = ""

        def join():
            nonlocal member
            response = checked(call(leader, self._join_request(member)))
            member = response.member_id

            # Only the group's leader gets the list of members.
            if len(response.members) == self.count:
                self.generation = response.generation_id
            return response if response.generation_id == self.generation else None

        return until("all members have joined", join, 120, interval=0.5)

    def _join_request(self, member: str) -> Request:
        fields = {
            "group_id": NAME,
            "session_timeout_ms": SESSION_MS,
            "rebalance_timeout_ms": TIMEOUT_MS,
            "protocol_type": "consumer",
            "protocols": [{"name": "roundrobin", "metadata": self.subscription}],
        }
        return Request("JoinGroup", 3, member_id=member, **fields)

    def _request(self, api: str, member: str, **fields) -> Request:
        return Request(api, 1, group_id=NAME, generation_id=self.generation, member_id=member, **fields)

    def _sync(self, leader: Node, assignor: str) -> None:
        assignments = [{"member_id": member, "assignment": assignment(share)} for member, share in self.shares.items()]
        requests = [
            self._request("SyncGroup", member, assignments=assignments if member == assignor else [])
            for member in self.shares
        ]
        for response in call_all(leader, requests, in_flight=len(requests)):
            checked(response)

    def commit(self, leader: Node, offset: int) -> None:
        """Fails unless all members are still in the same generation."""
        heartbeats = [self._request("Heartbeat", member) for member in self.shares]
        until("all members are alive", lambda: not any(each.error_code for each in call_all(leader, heartbeats)))

        requests = [
            commit_request(NAME, dict.fromkeys(share, offset), generation=self.generation, member=member)
            for member, share in self.shares.items()
        ]
        for response in call_all(leader, requests):
            results(response)
