"""Transactions with raw requests. Each producer has one transaction, so any connection may end it."""

from collections.abc import Sequence
from dataclasses import dataclass

from kafka import errors

from fixtures import Node, until
from fixtures.libraries.consumers import PATIENCE
from fixtures.raw.connection import Request, call, call_all, checked
from fixtures.raw.fields import add_partitions_request
from fixtures.raw.partitions import Partition, by_topic
from fixtures.raw.records import batch, produce_request, produced_offsets

TRANSACTION_TIMEOUT_MS = 900_000


@dataclass(frozen=True)
class Producer:
    transactional_id: str
    producer_id: int
    producer_epoch: int


def init_producers(node: Node, transactional_ids: Sequence[str]) -> list[Producer]:
    """Like a real client, it asks again while the leader makes room for new ids."""
    producers = {}

    def have_all_ids() -> bool:
        missing = [name for name in transactional_ids if name not in producers]
        requests = (
            Request("InitProducerId", 0, transactional_id=name, transaction_timeout_ms=TRANSACTION_TIMEOUT_MS)
            for name in missing
        )
        for name, response in zip(missing, list(call_all(node, requests)), strict=True):
            if response.error_code != errors.CoordinatorNotAvailableError.errno:
                producers[name] = Producer(name, checked(response).producer_id, response.producer_epoch)
        return len(producers) == len(transactional_ids)

    until("all producers have their ids", have_all_ids, PATIENCE)
    return [producers[name] for name in transactional_ids]


def write_all(node: Node, targets: dict[Producer, Sequence[Partition]]) -> None:
    """Each producer begins a transaction, and writes its transactional id to its partitions."""

    def begin(producer: Producer) -> Request:
        topics = {it["name"]: it["partitions"] for it in by_topic(targets[producer], lambda target: target.number)}
        return Request("AddPartitionsToTxn", 0, **add_partitions_request(vars(producer), topics))

    def write(producer: Producer) -> Request:
        records = batch(producer.transactional_id.encode(), producer=producer.producer_id, is_transactional=True)
        return produce_request(targets[producer], records, producer.transactional_id)

    for response in call_all(node, map(begin, targets)):
        results = [it for topic in response.results_by_topic_v3_and_below for it in topic.results_by_partition]
        assert {result.partition_error_code for result in results} == {0}
    for response in call_all(node, map(write, targets)):
        produced_offsets(response)


def end_all(node: Node, producers: Sequence[Producer], committed: bool) -> None:
    for response in call_all(node, (Request("EndTxn", 0, **vars(it), committed=committed) for it in producers)):
        checked(response)


def is_known(node: Node, transactional_id: str) -> bool:
    [state] = call(node, Request("DescribeTransactions", 0, transactional_ids=[transactional_id])).transaction_states
    if state.error_code == errors.TransactionalIdNotFoundError.errno:
        return False
    checked(state)
    return True
