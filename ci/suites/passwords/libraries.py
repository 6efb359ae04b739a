"""The eight clients. Each has a driver with the commands `produce` and `consume` of ../fixtures/apps/drivers.py."""

import re
import sys
from pathlib import Path

import pytest

from fixtures import need, until
from fixtures.accounts import Account
from fixtures.apps.drivers import FRANZ_GO, KAFKAJS, SARAMA, Driver, Library, consumed
from fixtures.apps.process import Process
from fixtures.java import class_path, compile_java, java_command

HERE = Path(__file__).parent
SECONDS_MAX = 120


def build_java(_name: str) -> list:
    return java_command(compile_java(class_path("kafka"), HERE / "Driver.java"), "Driver")


def build_python(name: str) -> list:
    if name == "kcat":
        need("kcat")
    return [sys.executable, HERE / "python_driver.py", name]


JAVA = Library("java", build_java)
CONFLUENT = Library("confluent-kafka", build_python)
KCAT = Library("kcat", build_python)
KAFKA_PYTHON = Library("kafka-python", build_python)
AIOKAFKA = Library("aiokafka", build_python)

# How each client reports that the node has refused its login, as opposed to a connection that broke during the login.
LOGIN_REFUSED = {
    JAVA: "SaslAuthenticationException",
    CONFLUENT: "SASL authentication error: (?!SaslAuthenticateRequest failed: Local)",
    KCAT: "SASL authentication error: (?!SaslAuthenticateRequest failed: Local)",
    KAFKA_PYTHON: "SaslAuthenticationFailed",
    AIOKAFKA: "SaslAuthenticationFailed",
    FRANZ_GO: "SASL_AUTHENTICATION_FAILED",
    SARAMA: "SASL Authentication failed",
    KAFKAJS: "SASL [A-Z0-9 ]+ authentication failed: (?!Closed connection|Connection |Not connected)",
}
NOT_AUTHORIZED = "(?i:authorization.?(failed|exception)|not authorized)"
LIBRARIES = list(LOGIN_REFUSED)


def parameters(short: list[Library]) -> list:
    """All libraries, of which only `short` are in the short part of the suite."""
    return [pytest.param(it, id=it.name, marks=[] if it in short else [pytest.mark.nightly]) for it in LIBRARIES]


def driver_with_login(library: Library, mechanism: str, account: Account, start) -> Driver:
    driver = Driver(library, account.cluster.brokers, start)
    driver.command = [
        "env",
        f"LOGIN_CA_FILE={account.cluster.certs / 'ca.pem'}",
        f"LOGIN_MECHANISM={mechanism}",
        f"LOGIN_USER={account.user}",
        f"LOGIN_PASSWORD={account.password}",
        *driver.command,
    ]
    return driver


def logged(process: Process, pattern: str) -> list[str]:
    return [line for line in process.log_file.read_text().splitlines() if re.search(pattern, line)]


def wait_for_error(process: Process, pattern: str) -> None:
    until(f"{process.log_file} reports {pattern}", lambda: logged(process, pattern), SECONDS_MAX)


def wait_for_records(consumer: Process, expected: dict[str, str]) -> None:
    def has_all() -> bool:
        consumer.check_running()
        return {record.key: record.value for record in consumed(consumer)} == expected

    until(f"{consumer.output_file} has {len(expected)} records", has_all, SECONDS_MAX)
