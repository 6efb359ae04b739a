"""Commits and fetches the offsets of groups with raw requests."""

from collections.abc import Collection

from fixtures import Node
from size.connection import Request, call_all, checked
from size.partitions import Offsets, Partition, by_topic, results


def commit_request(group: str, offsets: Offsets, metadata: str = "", generation: int = -1, member: str = "") -> Request:
    def fields(partition: Partition) -> dict:
        return {
            "partition_index": partition.number,
            "committed_offset": offsets[partition],
            "committed_metadata": metadata,
        }

    topics = by_topic(offsets, fields)
    return Request(
        "OffsetCommit", 5, group_id=group, generation_id_or_member_epoch=generation, member_id=member, topics=topics
    )


def commit_all(node: Node, groups: dict[str, Offsets], metadata: str = "") -> None:
    """Commits for groups that have no members. This creates the groups that do not exist."""
    for response in call_all(node, (commit_request(group, offsets, metadata) for group, offsets in groups.items())):
        results(response)


def committed_offsets(node: Node, groups: Collection[str]) -> dict[str, Offsets]:
    responses = call_all(node, (Request("OffsetFetch", 2, group_id=group, topics=None) for group in groups))
    return {
        group: {partition: result.committed_offset for partition, result in results(checked(response)).items()}
        for group, response in zip(groups, responses, strict=True)
    }


def assert_committed(node: Node, expected: dict[str, Offsets]) -> None:
    for group, offsets in committed_offsets(node, expected).items():
        assert offsets == expected[group], f"the group {group} has other offsets on {node}"
