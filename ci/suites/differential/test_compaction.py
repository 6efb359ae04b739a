"""Kafka and seedlog compact the same history, and each client reads the same records from both."""

import functools

import pytest

from fixtures.apps.drivers import KAFKAJS
from fixtures.topics import CODECS

from .consumers import CONSUMERS, decoded
from .history import RECORDS, START_OFFSETS, History
from .logs import EARLIEST, LATEST, MAX_TIMESTAMP, list_offsets_request

HISTORIES = [*map(History, CODECS), History("gzip", tombstones_expire=True)]

SHORT_HISTORY = History("zstd")
SHORT_CLIENTS = ["confluent-kafka", "kafka-python", "aiokafka"]


def nightly_unless(is_short: bool) -> list:
    return [] if is_short else [pytest.mark.nightly]


def history_parameters() -> list:
    return [pytest.param(each, id=each.name, marks=nightly_unless(each == SHORT_HISTORY)) for each in HISTORIES]


def client_parameters() -> list:
    return [
        pytest.param(
            history,
            client,
            id=f"{history.name}-{client}",
            marks=nightly_unless(history == SHORT_HISTORY and client in SHORT_CLIENTS),
        )
        for history in HISTORIES
        for client in CONSUMERS
        if client != KAFKAJS.name or history.codec in KAFKAJS.codecs
    ]


@functools.cache
def compact_once(history: History, *systems) -> None:
    for system in systems:
        history.write(system)
    for system in systems:
        history.finish(system)


@pytest.fixture(autouse=True)
def compacted(history, kafka, seedlog):
    compact_once(history, kafka, seedlog)


@pytest.mark.parametrize("history", history_parameters())
def test_the_same_records_remain(history, kafka, seedlog):
    records = history.fetch(seedlog, partition=0)

    assert records == history.fetch(kafka, partition=0)
    assert [record["offset"] for record in records] == history.remaining_offsets


@pytest.mark.parametrize("history", history_parameters())
def test_a_search_by_time_finds_the_same_offset(history, kafka, seedlog):
    removed_times = [RECORDS[offset].timestamp for offset in START_OFFSETS.values()]
    times = [EARLIEST, LATEST, MAX_TIMESTAMP, *removed_times]

    def search(system, time: int) -> dict:
        response = system.call("ListOffsets", **list_offsets_request(history.topic, time))
        [found] = response["topics"][0]["partitions"]
        return {name: found[name] for name in ("offset", "timestamp")}

    assert {time: search(seedlog, time) for time in times} == {time: search(kafka, time) for time in times}


@pytest.mark.parametrize(("history", "client"), client_parameters())
def test_a_client_that_starts_in_a_gap_builds_the_same_table(history, client, kafka, seedlog):
    """Compares the records themselves, because a table would hide a repeated record."""
    assert not set(START_OFFSETS.values()) & set(history.remaining_offsets)
    expected = [
        decoded(partition, offset, RECORDS[offset].key, RECORDS[offset].value)
        for partition, start in START_OFFSETS.items()
        for offset in history.remaining_offsets
        if offset >= start
    ]

    for system in (kafka, seedlog):
        updates = CONSUMERS[client](system, history.topic)
        assert sorted(updates, key=lambda update: update.partition) == expected, system.cluster.name
