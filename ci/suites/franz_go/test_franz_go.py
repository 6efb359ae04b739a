"""The transaction tests of franz-go's own suite, in the version of ../applications/go/go.mod.

Three groups in a chain copy records in transactions, while members join, abort and leave. tests.toml lists the parts
that must pass, and gives a reason for each other part.
"""

import re
import subprocess
import tomllib
from pathlib import Path

import pytest

from applications.drivers import go
from fixtures import TARGET

LIST = tomllib.loads(Path(__file__).with_name("tests.toml").read_text())
NOT_RUN = [part for group in LIST["not_run"] for part in group["tests"]]

TEST = "TestTxnEtl"
RESULT = re.compile(rf"--- (?P<result>PASS|FAIL|SKIP): {TEST}/(?P<part>\S+)")
# The test commits its input in transactions of 10,000 records.
RECORDS = 100_000
SECONDS_MAX = 600


@pytest.fixture(scope="module")
def program() -> Path:
    program = TARGET / "go/bin/kgo.test"
    go("test", "-c", "-vet=off", "-o", program, "github.com/twmb/franz-go/pkg/kgo")
    return program


def test_the_listed_parts_pass_and_only_the_exceptions_are_skipped(cluster, program):
    command = [program, "-test.v", f"-test.run=^{TEST}$", f"-test.timeout={SECONDS_MAX}s"]
    environment = {"KGO_SEEDS": cluster.brokers, "KGO_TEST_RECORDS": str(RECORDS)}
    output = cluster.directory / "franz-go.output"
    with output.open("w") as file:
        status = subprocess.call(command, env=environment, stdout=file, stderr=file)

    results = {match["part"]: match["result"] for match in RESULT.finditer(output.read_text(errors="replace"))}
    assert results == dict.fromkeys(LIST["pass"], "PASS") | dict.fromkeys(NOT_RUN, "SKIP"), f"see {output}"
    assert status == 0, f"see {output}"
