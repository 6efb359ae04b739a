"""The examples of the guide that use the image. ci/steps/testing runs this file with Docker."""

import json
import os
import re
import shlex
import shutil
import subprocess
import time

import pytest

from fixtures import until
from fixtures.pages import Page
from fixtures.processes import run, running
from fixtures.tools import ROOT
from testing.guide import code, container_example, saved

pytestmark = pytest.mark.nightly

IMAGE = "seedlog"
# Stands in for the application of the Compose example.
KCAT_IMAGE = "my-app"
NO_PULLS = {
    "TESTCONTAINERS_RYUK_DISABLED": "true",
    "TESTCONTAINERS_CHECKS_DISABLE": "true",
    "TESTCONTAINERS_HOST_OVERRIDE": "localhost",
}


@pytest.fixture(scope="module", autouse=True)
def images():
    run(ROOT / "ci/image", IMAGE)
    run(ROOT / "ci/lib/kcat-image", KCAT_IMAGE)


def check_kcat_works(topic: str, *kcat: object) -> None:
    run(*kcat, "-P", "-t", topic, input="paid\n", timeout=30)
    assert run(*kcat, "-C", "-t", topic, "-c", 1, "-q", timeout=30) == "paid\n"


def test_one_line_starts_a_broker_and_the_web_ui():
    [block] = Page("guides/testing.md").take("Start a broker", "sh")
    started = time.monotonic()
    with running(*shlex.split(block.code), stderr=subprocess.PIPE, text=True) as container:
        try:
            block.check_output("".join(container.stderr.readline() for _ in range(3)))
            print(f"ready {time.monotonic() - started:.2f} s after `docker run`")
            check_kcat_works("orders", "kcat", "-b", "127.0.0.1:8400")
            assert "<html" in run("curl", "--fail", "--header", "Accept: text/html", "http://localhost:8080")
            assert run(os.environ["SEEDLOG"], "consume", "-t", "orders") == "paid\n"
        finally:
            container.terminate()
            assert container.wait(30) == 0


@pytest.mark.parametrize("language", ["Java", "Python", "Go"])
def test_the_testcontainers_example_passes(language):
    run(*container_example(language), env={**os.environ, **NO_PULLS})


def compose_file(has_acls: bool) -> str:
    text = code("Compose", "yaml")
    if not has_acls:
        return text
    variables = re.findall(r"`(SEEDLOG_TLS_\w+=\S+)`", (ROOT / "docs/guides/testing.md").read_text())
    options = "--tls --kafka-sasl-plaintext --data-dir /data --user app:secret"
    return text.replace("orders:6\n", f"orders:6 {options}\n    environment: {json.dumps(variables)}\n")


@pytest.mark.parametrize("has_acls", [False, True], ids=["plain", "with ACLs"])
def test_the_compose_example_serves_the_host_and_a_neighbour(has_acls):
    login = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", "sasl.username=app", "sasl.password=secret"]
    login = [f"-X{setting}" for setting in login if has_acls]
    tool = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
    compose = [*tool, "--project-name=guide", "--file", saved("compose.yaml", compose_file(has_acls))]
    try:
        # This waits until the broker is healthy.
        run(*compose, "up", "--detach")
        check_kcat_works(
            "inside", "docker", "run", "--rm", "-i", "--network=guide_default", KCAT_IMAGE, "-b", "kafka:8400", *login
        )
        check_kcat_works("outside", "kcat", "-b", "127.0.0.1:8400", *login)
    finally:
        run(*compose, "down", "--volumes")


@pytest.mark.parametrize("options", [[], ["--chaos", "--fault-rate=0", "--nodes=3"]], ids=["one node", "cluster"])
def test_random_ports_on_a_remote_docker_host_work_beside_a_neighbour(options):
    ports = [8400, 8410, 8420] if options else [8400]
    published = [f"--publish={port}" for port in ports]
    container = run("docker", "run", "--detach", *published, IMAGE, "dev", "--insecure", *options).strip()
    try:
        until("the broker is ready", lambda: "seedlog is ready" in run("sh", "-c", f"docker logs {container} 2>&1"))
        network = "{{with .NetworkSettings.Networks.bridge}}{{.Gateway}} {{.IPAddress}}{{end}}"
        docker_host, container_ip = run("docker", "inspect", "--format", network, container).split()
        mapped = [f"{docker_host}:{run('docker', 'port', container, port).split()[0].split(':')[-1]}" for port in ports]
        named = ",".join(f"node-{number}={address}" for number, address in enumerate(mapped, 1))
        run("docker", "exec", container, "/seedlog", "dev", "advertise", named if options else mapped[0])

        on_host = ["kcat", "-b", mapped[0]]
        in_neighbour = ["docker", "run", "--rm", "-i", KCAT_IMAGE, "-b", f"{container_ip}:8400"]
        assert all(f" at {address}" in run(*on_host, "-L") for address in mapped)
        assert all(f" at {container_ip}:{port}" in run(*in_neighbour, "-L") for port in ports)
        check_kcat_works("outside", *on_host)
        check_kcat_works("inside", *in_neighbour)
    finally:
        run("docker", "rm", "--force", "--volumes", container)
