"""Byte-rate quotas: their administration, and the throttling of producers and consumers."""

import contextlib
import os

from fixtures.raw.acls import on_cluster
from fixtures.raw.batches import Record, batch
from fixtures.raw.fields import position

from ..logs import append, fetch_request, produce_request
from ..registry import case, rights_case, tool_case
from ..rights import compare_rights

EXACT_NAME = 0
DEFAULT_NAME = 1
ANY_NAME = 2

PRODUCER_RATE = "producer_byte_rate"
CONSUMER_RATE = "consumer_byte_rate"


def alteration(names: dict, rates: dict) -> dict:
    """A name of None is the default, and a rate of None removes the quota."""
    entity = [{"entity_type": entity_type, "entity_name": name} for entity_type, name in names.items()]
    operations = [{"key": key, "value": float(rate or 0), "remove": rate is None} for key, rate in rates.items()]
    return {"entity": entity, "ops": operations}


def component(entity_type: str, match_type: int, name: str | None = None) -> dict:
    return {"entity_type": entity_type, "match_type": match_type, "match": name}


@contextlib.contextmanager
def quotas(run, *entities: dict, rates: dict):
    """Sets the rates for each entity. All cases share the clusters, so the quotas are removed at the end."""

    def alter(rates: dict) -> None:
        run.system.call("AlterClientQuotas", entries=[alteration(names, rates) for names in entities])
        run.system.settle()

    alter(rates)
    try:
        yield
    finally:
        alter({PRODUCER_RATE: None, CONSUMER_RATE: None})


def listed(response: dict) -> list[str]:
    """The entries of a DescribeClientQuotas response, whose order has no meaning."""

    def text(entry: dict) -> str:
        names = sorted(f"{part['entity_type']}={part['entity_name']}" for part in entry["entity"])
        return " ".join(names + sorted(f"{value['key']}={value['value']}" for value in entry["values"]))

    return sorted(map(text, response["entries"]))


def outcomes(response: dict) -> list[dict]:
    """The errors of an AlterClientQuotas response, by the names of their entities."""

    def outcome(entry: dict) -> dict:
        names = sorted(f"{part['entity_type']}={part['entity_name']}" for part in entry["entity"])
        return {"name": " ".join(names), "error_code": entry["error_code"]}

    return [outcome(entry) for entry in response["entries"]]


@case("DescribeClientQuotas", short=True)
def filters(run):
    run.compare("no quotas", components=[])
    user, client = run.name("user"), run.name("client")
    entities = [{"user": user}, {"user": None}, {"client-id": client}, {"user": user, "client-id": None}]
    requests = {
        "all": [],
        "one user": [component("user", EXACT_NAME, user)],
        "default user": [component("user", DEFAULT_NAME)],
        "any client": [component("client-id", ANY_NAME)],
        "user and default client": [component("user", EXACT_NAME, user), component("client-id", DEFAULT_NAME)],
        "any address": [component("ip", ANY_NAME)],
    }
    with quotas(run, *entities, rates={PRODUCER_RATE: 1 << 40, CONSUMER_RATE: 1 << 41}):
        for label, components in requests.items():
            for strict in (False, True):
                run.observe(
                    f"{label}, strict={strict}", listed(run.send(components=components, strict=strict).response())
                )


@case("DescribeClientQuotas")
def invalid_filters(run):
    run.compare("unknown type", components=[component("group", ANY_NAME)])
    run.compare("empty type", components=[component("", ANY_NAME)])
    run.compare("twice", components=[component("user", ANY_NAME)] * 2)
    run.compare("exact without a name", components=[component("user", EXACT_NAME)])
    run.compare("default with a name", components=[component("user", DEFAULT_NAME, "name")])
    run.compare("unknown match type", components=[component("user", 3)])
    run.compare("address and user", components=[component("ip", ANY_NAME), component("user", ANY_NAME)])


@case("AlterClientQuotas", short=True)
def changes(run):
    def alter(label: str, *entries: dict, **fields) -> None:
        run.observe(label, outcomes(run.send(entries=list(entries), **fields).response()))
        run.system.settle()
        run.observe(f"{label}, description", listed(run.system.call("DescribeClientQuotas", components=[])))

    user = {"user": run.name("user")}
    with quotas(run, user, rates={PRODUCER_RATE: 1000}):
        alter("validate only", alteration(user, {PRODUCER_RATE: 5}), validate_only=True)
        alter("second rate", alteration(user, {CONSUMER_RATE: 2000}))
        alter("remove one", alteration(user, {PRODUCER_RATE: None}))
        alter("remove a missing one", alteration(user, {PRODUCER_RATE: None}))
        # Strimzi names all of Kafka's quotas in each change.
        undeclared = dict.fromkeys([PRODUCER_RATE, "request_percentage", "controller_mutation_rate"])
        alter("remove the undeclared ones", alteration(user, {CONSUMER_RATE: 2500} | undeclared))
        alter("remove an unknown key", alteration(user, {"speed": None}))
        alter("unknown key beside a valid one", alteration(user, {PRODUCER_RATE: 7, "speed": 1}))
        invalid = [
            alteration({}, {PRODUCER_RATE: 1}),
            alteration({"user": ""}, {PRODUCER_RATE: 1}),
            alteration({"group": "name"}, {PRODUCER_RATE: 1}),
            *(alteration({"client-id": f"rate {rate}"}, {PRODUCER_RATE: rate}) for rate in (0, -1, 1.5, 1e30)),
        ]
        alter("valid beside invalid", *invalid, alteration(user, {CONSUMER_RATE: 3000}))


@case("Produce", first_version=3)
def throttled(run):
    run.create_topic()
    request = produce_request(run.topic, batch(Record(os.urandom(300_000))))
    with quotas(run, {"user": "ANONYMOUS"}, rates={PRODUCER_RATE: 10_000}):
        response = run.send(**request).response()
    # There is no upper bound, because Kafka may still count the bytes of this case's previous version.
    run.observe("over the quota", response | {"throttle_time_ms": response["throttle_time_ms"] > 15_000})
    run.compare("without the quota", **request)


@case("Fetch")
def throttled_consumer(run):
    def fetch() -> dict:
        response = run.send(**fetch_request(run, position())).response()
        return {"is_throttled": response["throttle_time_ms"] > 0, "topics": len(response["responses"])}

    run.create_topic()
    append(run, batch(Record(os.urandom(300_000))))
    with quotas(run, {"user": "ANONYMOUS"}, rates={CONSUMER_RATE: 10_000}):
        run.observe("exceeds the quota", fetch())
        run.observe("over the quota", fetch())
    run.observe("without the quota", fetch())


@rights_case("AlterClientQuotas")
def rights_to_alter_quotas(run):
    request = {"entries": [alteration({"user": run.name("user")}, {PRODUCER_RATE: 1})], "validate_only": True}
    compare_rights(run, [on_cluster("ALTER_CONFIGS")], request)


@tool_case("kafka-configs")
def client_quotas(run):
    client = f"--entity-type clients --entity-name {run.name('client')}"
    run.compare_output("add", f"--alter {client} --add-config {PRODUCER_RATE}=1024")
    run.system.settle()
    run.compare_output("describe", f"--describe {client}")
    run.compare_output("delete", f"--alter {client} --delete-config {PRODUCER_RATE}")
    run.system.settle()
    run.compare_output("describe the deleted", f"--describe {client}")
