"""Runs the code blocks of docs/getting-started/first-cluster.md unchanged, and checks the cluster that they set up.

ci/steps/package runs this suite. It provides Docker, the directory of the release files in RELEASE, and the version
that the page names in DOCUMENTED_VERSION.
"""

import contextlib
import json
import os
import re
from dataclasses import dataclass
from pathlib import Path

import pytest

from fixtures import ROOT, run, until
from fixtures.pages import Block, Page
from machines import Machine, Shell, allow_ssh, machine, network

ADDRESSES = ["192.0.2.11", "192.0.2.12", "192.0.2.13"]
ROUND_TRIP = "consumed order-1: 2 coffees"


@dataclass
class Site:
    nodes: list[Machine]
    shell: Shell
    admin_password: str


def paste(shell: Shell, *blocks: Block) -> str:
    """Returns the output of the last block."""
    for block in blocks:
        output = shell.run(block.code)
        block.check_output(output)
    return output


def paste_until_it_matches(shell: Shell, block: Block) -> None:
    """For the blocks before which the page tells the reader to wait."""
    until(block.output, lambda: block.matches_output(shell.attempt(block.code).output), seconds=90, interval=2)


def follow_page(shell: Shell) -> str:
    """Returns the password of the user `admin`."""
    page = Page("getting-started/first-cluster.md")
    paste(shell, *page.take("1. Install the package"))
    paste(shell, *page.take("2. Create the certificates"))
    start, status = page.take("3. Start the cluster")
    paste(shell, start)
    paste_until_it_matches(shell, status)
    paste(shell, *page.take("4. Create a topic and a user"))
    paste(shell, *page.take("5. Connect an application"))
    install, query = page.take("6. Monitor the cluster")
    paste(shell, install)
    paste_until_it_matches(shell, query)
    output = paste(shell, *page.take("7. Open the web UI"))
    page.assert_all_taken()
    return re.search(r"password \(shown only once\): (\S+)", output)[1]


@pytest.fixture(scope="module")
def site():
    assert "RELEASE" in os.environ, "run this suite with ci/steps/package"
    with network("192.0.2.0/24"), contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(machine(address)) for address in ADDRESSES]
        workstation = stack.enter_context(machine("192.0.2.10", f"--volume={os.environ['RELEASE']}:/release:ro"))
        release = Path(os.environ["RELEASE"])
        for package in release.glob("*.deb"):
            documented_name = package.name.replace(release.name, os.environ["DOCUMENTED_VERSION"])
            workstation.run(f"cp /release/{package.name} ~/{documented_name}")
        allow_ssh(workstation, nodes)
        shell = stack.enter_context(workstation.shell(seconds_max=15 * 60))
        admin_password = follow_page(shell)
        shell.run("sudo apt-get install -y curl")
        yield Site(nodes, shell, admin_password)


def ask_prometheus(site: Site, path: str) -> dict:
    return json.loads(site.shell.run(f"curl --silent --fail http://localhost:9090/api/v1/{path}"))["data"]


def test_the_record_is_stored(site):
    assert "2 coffees" in site.shell.run("seedlog consume --topic orders")


def test_a_wrong_password_is_refused(site):
    site.shell.run("mkdir wrong; cp --parents billing.py certs/ca.pem wrong; echo guess > wrong/billing.password")
    result = site.shell.attempt("env --chdir wrong python3 billing.py")
    assert "SASL authentication error" in result.output
    assert "produced" not in result.output
    assert result.exit_code != 0


def test_the_user_cannot_write_to_another_topic(site):
    site.shell.run("seedlog topic create salaries")
    result = site.shell.attempt("sed s/orders/salaries/ billing.py | python3")
    assert "TOPIC_AUTHORIZATION_FAILED" in result.output
    assert "produced" not in result.output


def test_the_nodes_have_only_their_own_keys_and_keep_them_private(site):
    for node in site.nodes:
        keys = node.run(r"sudo find /etc/seedlog /home -regex '.*\(-key.pem\|\.key\)' -printf '%m %p\n' | sort")
        assert keys.splitlines() == ["640 /etc/seedlog/gossip.key", "640 /etc/seedlog/server-key.pem"]


def test_prometheus_scrapes_all_nodes_and_has_all_alerts(site):
    assert [target["health"] for target in ask_prometheus(site, "targets")["activeTargets"]] == ["up"] * 3
    loaded = [rule["name"] for group in ask_prometheus(site, "rules?type=alert")["groups"] for rule in group["rules"]]
    assert loaded == re.findall(r"- alert: (\w+)", (ROOT / "deploy/observability/rules.yaml").read_text())


def test_the_web_ui_requires_the_password(site):
    curl = f"curl --silent --show-error --fail --cacert certs/ca.pem https://{ADDRESSES[0]}:8400"
    login = f"--user admin:{site.admin_password}"
    assert "<html" in site.shell.run(f"{curl}/ {login} --header 'Accept: text/html'")
    assert '"orders"' in site.shell.run(f"{curl}/v1/topics {login}")
    assert '"billing"' in site.shell.run(f"{curl}/v1/groups {login}")
    assert "error: 401" in site.shell.attempt(f"{curl}/v1/topics").output


def test_the_application_works_without_one_machine_which_rejoins_after_its_boot(site):
    run("docker", "kill", site.nodes[0].container)
    assert {"produced", ROUND_TRIP} <= set(site.shell.run("python3 billing.py").splitlines())
    run("docker", "start", site.nodes[0].container)
    until("all nodes are ready", lambda: "3 of 3" in site.shell.attempt("seedlog status").output, 120, interval=2)
