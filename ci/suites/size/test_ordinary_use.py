"""A node of 1 GiB has room for the producers and groups of ordinary applications."""

from fixtures.libraries.consumers import consumer, receive
from fixtures.raw.commits import commit_all, committed_offsets
from fixtures.raw.partitions import DEFAULT, create_topics
from fixtures.raw.records import add_producers, assert_retries_are_recognized, batch, produce


def test_the_retries_of_many_wide_producers_are_recognized(single):
    [node] = single.nodes
    writes = add_producers(node, [create_topics(node, ["wide"], 200)] * 120)

    # The oldest producers would be forgotten first.
    assert_retries_are_recognized(node, [*writes[:5], writes[-1]])


def test_abandoned_groups_do_not_keep_a_new_group_from_starting(single):
    [node] = single.nodes
    offsets = dict.fromkeys(create_topics(node, ["wide"], 200), 0)
    commit_all(node, {f"abandoned-{number}": offsets for number in range(300)})
    produce(node, [DEFAULT], batch(b"invoice"))

    with consumer(single, "billing") as member:
        member.subscribe([DEFAULT.topic])
        [message] = receive(member, 1)
        member.commit(message, asynchronous=False)

    assert committed_offsets(node, ["billing", "abandoned-0"]) == {"billing": {DEFAULT: 1}, "abandoned-0": offsets}
