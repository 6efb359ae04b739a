"""Dead letters are written with the permissions and the quota of the user who has asked for them."""

import json
import os
import time

import pytest
from confluent_kafka import AcknowledgeType

from fixtures import run, until
from fixtures.libraries import confluent
from fixtures.share_groups import FROM_THE_START, create_dead_letter_topic, dead_letter_settings, lag, work, worker


@pytest.fixture
def letters(cluster, account):
    """The user chooses this topic for its group."""
    topic = create_dead_letter_topic(cluster, account.group)
    cluster.seedlog("acl", "allow", account.user, "--operation=alter-configs", "--group", account.group)
    cluster.seedlog("acl", "allow", account.user, "--operation=write", "--topic", topic)
    login = {"SEEDLOG_USER": account.user, "SEEDLOG_PASSWORD": account.password}
    connection = [f"--addr={cluster.brokers}", f"--tls-ca={cluster.certs / 'ca.pem'}"]
    settings = [FROM_THE_START, *dead_letter_settings(topic)]
    run(cluster.program, "group", "set", account.group, *settings, *connection, env=os.environ | login)
    return topic


def reject(account, topic, count):
    rejected = []
    login = confluent.password(str(account.cluster.certs / "ca.pem"), account.user, account.password)
    with worker(account.cluster.brokers, account.group, topic, login) as consumer:
        until(
            "the jobs are rejected",
            lambda: rejected.extend(work(consumer, lambda _: AcknowledgeType.REJECT)) or len(rejected) == count,
        )


def finding(cluster):
    findings = json.loads(cluster.try_seedlog("doctor", "--output=json").stdout)["findings"]
    return "".join(it["what"] for it in findings if it["reason"] == "GROUP_DEAD_LETTERS")


def test_a_letter_that_its_user_may_not_write_waits_and_blocks_no_other(cluster, account, letters):
    other = f"other.{account.user}"
    read_other = [account.user, "--operation=read", "--topic", other]
    write_letters = [account.user, "--operation=write", "--topic", letters]
    cluster.seedlog("acl", "allow", *read_other)
    cluster.seedlog("produce", "-t", other, "-m", "1")
    cluster.seedlog("produce", "-t", account.topic, "-m", "2")

    cluster.seedlog("acl", "remove", *write_letters)
    reject(account, other, 1)
    assert account.user in until("the doctor names the cause", lambda: finding(cluster))
    assert (lag(cluster, account.group), cluster.seedlog("consume", letters)) == (1, b"")

    cluster.seedlog("acl", "remove", *read_other)
    cluster.seedlog("acl", "allow", *write_letters)
    reject(account, account.topic, 1)
    assert until("a letter is written", lambda: cluster.seedlog("consume", letters)) == b"2\n"

    cluster.seedlog("acl", "allow", *read_other)
    until("all jobs are finished", lambda: lag(cluster, account.group) == 0)
    assert cluster.seedlog("consume", letters) == b"2\n1\n"


def test_letters_count_against_the_quota_of_their_user(cluster, account, letters):
    count, job_bytes, bytes_per_s, burst_seconds = 48, 10_000, 20_000, 10
    cluster.seedlog("quota", "set", "--for-user", account.user, f"--producer-rate={bytes_per_s}")
    cluster.seedlog("produce", "-t", account.topic, input=(b"1".rjust(job_bytes) + b"\n") * count)
    began = time.monotonic()
    reject(account, account.topic, count)

    until("all jobs are finished", lambda: lag(cluster, account.group) == 0)
    assert cluster.seedlog("consume", letters).count(b"\n") == count
    # Up to 16 letters are written before they are paid for.
    assert time.monotonic() - began >= (count - 16) * job_bytes / bytes_per_s - burst_seconds
