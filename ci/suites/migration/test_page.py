"""Runs the commands of the migration page between secured clusters, and tries the other ways to log in at Kafka."""

import re
import shutil

import pytest
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from fixtures import STABLE_LEADER, SeedlogCluster
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import eventually_equal
from fixtures.pages import Page
from migration.clusters import PASSWORD, SecuredKafka
from migration.mirror import Mirror
from migration.shop import PARTITIONS, TOPIC, Group, Shop, abort_a_transaction
from migration.terminal import Terminal

READ_ONLY = [
    (ResourceType.TOPIC, "*", AclOperation.READ),
    (ResourceType.TOPIC, "*", AclOperation.DESCRIBE_CONFIGS),
    (ResourceType.GROUP, "*", AclOperation.DESCRIBE),
    (ResourceType.BROKER, "kafka-cluster", AclOperation.DESCRIBE),
    (ResourceType.BROKER, "kafka-cluster", AclOperation.DESCRIBE_CONFIGS),
]


@pytest.fixture(scope="module")
def seedlog():
    with SeedlogCluster(3, [STABLE_LEADER, "--passwords"], policy="") as running:
        (running.directory / "mirror.password").write_text(PASSWORD)
        yield running


@pytest.fixture(scope="module")
def kafka(seedlog):
    """It has a CA of its own."""
    seedlog.seedlog("certs", "init", seedlog.directory / "kafka-certs")
    shutil.copy(seedlog.directory / "kafka-certs/ca.pem", seedlog.directory / "kafka-ca.pem")
    with SecuredKafka(seedlog.directory / "kafka-certs") as running:
        ReferenceClient(running).create_topic("visits", 1)
        yield running


def add_user(client: ReferenceClient, user: str, mechanism=ScramMechanism.SCRAM_SHA_512) -> None:
    upsertion = UserScramCredentialUpsertion(user, ScramCredentialInfo(mechanism, 4096), PASSWORD.encode())
    client.admin.alter_user_scram_credentials([upsertion])[user].result()


def add_acls(client: ReferenceClient, user: str, rules: list, permission=AclPermissionType.ALLOW) -> None:
    def binding(resource_type, name, operation):
        pattern = ResourcePatternType.PREFIXED if name.endswith(".") else ResourcePatternType.LITERAL
        return AclBinding(resource_type, name, pattern, f"User:{user}", "*", operation, permission)

    for response in client.admin.create_acls([binding(*rule) for rule in rules]).values():
        response.result()


def login_flags(user: str) -> list[str]:
    return [f"--from-user={user}", "--from-password-file=mirror.password"]


def test_the_mirror_finds_a_mechanism_and_never_exposes_a_password(kafka, seedlog):
    client = ReferenceClient(kafka)
    add_user(client, "sha=256,only", ScramMechanism.SCRAM_SHA_256)
    for user in "sha=256,only", "plain", "CN=root":
        add_acls(client, user, READ_ONLY)
    tls = "--from-tls-ca=kafka-ca.pem"
    certificate = ["--from-tls-cert=kafka-certs/root-client.pem", "--from-tls-key=kafka-certs/root-client-key.pem"]

    def mirror(listener: str, *flags: str) -> Mirror:
        return Mirror(kafka.listeners[listener], seedlog, "-t", "visits", *flags)

    for working in [
        mirror("certificate", tls, *certificate),
        mirror("login", tls, *login_flags("plain")),
        mirror("login", tls, *login_flags("sha=256,only")),
        mirror("unencrypted", *login_flags("sha=256,only")),
    ]:
        working.succeeds("--check")
    mirror("unencrypted", *login_flags("plain")).fails("--once", 'rejects the user "plain" or its password')
    mirror("login", tls).fails("--check", "may expect a login")
    mirror("login").fails("--check", "may expect TLS")
    mirror("login", f"--from-tls-ca={seedlog.certs / 'ca.pem'}").fails("--check", "certificate")


def test_groups_that_kafka_hides_prevent_the_cutover(kafka, seedlog):
    client = ReferenceClient(kafka)
    add_user(client, "limited")
    client.commit("hidden", "visits", {0: 0})
    add_acls(client, "limited", READ_ONLY[:2])
    mirror = Mirror(kafka.listeners["unencrypted"], seedlog, "-t", "visits", *login_flags("limited"))
    for flag in "--check", "--cut-over":
        mirror.fails(flag, "Describe on the cluster")
    add_acls(client, "limited", READ_ONLY[3:])
    for flag in "--check", "--cut-over":
        mirror.fails(flag, '"hidden"')


def test_topics_that_the_client_may_not_read_or_see_are_obstacles(kafka, seedlog):
    client = ReferenceClient(kafka)
    add_user(client, "blind")
    add_acls(client, "blind", READ_ONLY[2:])
    mirror = Mirror(kafka.listeners["unencrypted"], seedlog, *login_flags("blind"))
    mirror.fails("--check", "Kafka hides topics")
    mirror.fails("--cut-over", 'the source hides the topic "visits"')
    add_acls(client, "blind", [(ResourceType.TOPIC, "*", AclOperation.DESCRIBE), READ_ONLY[1]])
    mirror.fails("--check", 'needs the permission Read on: "visits"')


def test_the_page_moves_a_shop_in_stages_and_back(kafka, seedlog):
    page = Page("getting-started/migrating-from-kafka.md")
    terminal = Terminal(kafka, seedlog, seedlog.directory)
    [connect] = page.take("Connect to a secured Kafka cluster")

    def code_of(block) -> str:
        return connect.code + block.code.replace("kafka-1:9092", kafka.listeners["login"])

    old = ReferenceClient(kafka)
    for user in "mirror", "shop", "billing":
        add_user(old, user)
    add_acls(old, "mirror", READ_ONLY)
    add_acls(old, "shop", [(ResourceType.TOPIC, "shop.", AclOperation.WRITE)])
    add_acls(
        old, "billing", [(ResourceType.TOPIC, TOPIC, AclOperation.READ), (ResourceType.GROUP, "*", AclOperation.READ)]
    )
    add_acls(old, "billing", [(ResourceType.TOPIC, "hr.", AclOperation.READ)])
    add_acls(old, "billing", [(ResourceType.TOPIC, "hr.salaries", AclOperation.READ)], AclPermissionType.DENY)
    old.create_topic(TOPIC, PARTITIONS)
    shop, billing, audit = Shop(), Group("billing"), Group("audit")
    shop.write(old, 1500)
    abort_a_transaction(old)
    shop.write(old, 1500)
    billing.read(old, 2000)
    audit.read(old, 300)

    [check] = page.take("1. Check")
    report = terminal.run(code_of(check))
    check.check_output(report)
    assert "unknown" not in report
    assert "withheld" not in report
    assert report.index("seedlog acl deny billing") < report.index("seedlog acl allow")
    for user in "shop", "billing":
        assert f"seedlog user add {user}\n" in report
        terminal.run(f"seedlog user add {user} --output json | jq -r .password > {user}.password")
    terminal.run("\n".join(re.findall("seedlog acl (?:deny|allow) (?:shop|billing) .*", report)))

    def log_in(user: str) -> ReferenceClient:
        return ReferenceClient(seedlog, terminal.login(user))

    [copy] = page.take("2. Copy")
    [move_group] = page.take("Move in stages")
    [cut_over] = page.take("3. Cut over")
    with terminal.running("mirror", code_of(copy)):
        with shop.writing(old):
            terminal.run(code_of(move_group))
            count = shop.count
            assert sorted(billing.read(log_in("billing"), count)) == list(range(2000, count))
        abort_a_transaction(old)
        confirmed = f"{code_of(cut_over).rstrip()} --yes"
        terminal.run(f"{confirmed} -t visits")
        cut_over.check_output(terminal.run(confirmed).replace(" topic,", " topics,"))
    page.assert_all_taken()

    shop.write(log_in("shop"), 300)
    assert sorted(billing.read(log_in("billing"), shop.count)) == list(range(count, shop.count))
    assert sorted(audit.read(log_in("billing"), shop.count)) == list(range(300, shop.count))
    roll_back(terminal)
    orders = sorted(str(number) for number in range(shop.count))
    eventually_equal("the orders in Kafka", lambda: sorted(it.value for it in old.records_so_far(TOPIC)), orders)


def roll_back(terminal: Terminal) -> None:
    page = Page("guides/mirror-maker.md")
    for block in page.take("Set up"):
        terminal.run(block.code)
    terminal.use_one_replica()
    prepare, copy = page.take("Copy the new records back")
    _, final_check = page.take("Move the applications back")
    prepare.check_output(terminal.run(prepare.code))
    with terminal.running("to-kafka", copy.code):
        terminal.repeat(final_check)
