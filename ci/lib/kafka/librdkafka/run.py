"""The program of ci/steps/librdkafka: runs the tests that tests.toml expects to pass, each in its own process.

    run.py DIRECTORY [PATTERN..]     DIRECTORY has the suite. Runs the entries that contain a pattern, or all.
"""

import json
import re
import subprocess
import sys
import tempfile
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from nodes import Cluster

SUITE, PATTERNS = Path(sys.argv[1]), sys.argv[2:] or [""]
LIST = tomllib.loads(Path(__file__).with_name("tests.toml").read_text())
# The tests wait more than they compute.
AT_ONCE = 6
SECONDS_MAX = 600
# The suite chooses its expectations by a version of Kafka. Later versions add requests that seedlog lacks.
KAFKA_VERSION = "2.8.0"
# The suite expects four partitions in a new topic. With the slow heartbeat, a busy machine causes no election.
FLAGS = ["--kafka-partitions=4", "--heartbeat-ms=500"]
SCENARIOS = {"default": FLAGS, "noautocreate": [*FLAGS, "--auto-create-topics=false"]}


def faults_of_the_list() -> list[str]:
    """Compares the list with the suite's table of tests."""
    table = dict(re.findall(r"\b_TEST\((\d{4}\w+),\s*([^,)]+)", (SUITE / "test.c").read_text()))
    with_broker = {name for name, flags in table.items() if "TEST_F_LOCAL" not in flags}
    entries = [entry for group in LIST["pass"] + LIST["not_run"] for entry in group["tests"]]
    listed = {entry.partition("/")[0] for entry in entries}
    print(f"the suite has {len(table)} tests, and marks {len(table) - len(with_broker)} of them as needing no broker")
    return [
        *(f"tests.toml lacks {name}" for name in sorted(with_broker - set(entries))),
        *(f"the suite has no test {name} that needs a broker" for name in sorted(listed - with_broker)),
        *(f"tests.toml has {entry} twice" for entry in sorted(set(entries)) if entries.count(entry) > 1),
    ]


def fault_of_run(entry: str, scenario: str, brokers: str, directory: Path) -> str | None:
    """Runs a test, or the parts of it that `entry` names. The output goes to the file `output` in `directory`."""
    name, _, part = entry.partition("/")
    (directory / "test.conf").write_text(f"bootstrap.servers={brokers}\n")
    environment = {
        "LD_LIBRARY_PATH": f"{SUITE}/../src:{SUITE}/../src-cpp",
        "TESTS": name[:4],
        "TEST_KAFKA_VERSION": KAFKA_VERSION,
        "TEST_REPORT": "report.json",
        # The suite then waits longer, and only warns about slow calls.
        "CI": "true",
    } | ({"SUBTESTS": part} if part else {})
    command = [SUITE / "test-runner", "-L", "-s", scenario]
    with (directory / "output").open("w") as output:
        try:
            status = subprocess.call(
                command, cwd=directory, env=environment, stdout=output, stderr=output, timeout=SECONDS_MAX
            )
        except subprocess.TimeoutExpired:
            return f"no end within {SECONDS_MAX} s"
    printed = (directory / "output").read_text(errors="replace")
    # o_java_interop, a part of 0113, needs a Java client that the suite does not have here.
    if found := re.search(r'### Test "\d.*\n.*|\[ (?!o_java_interop).*: SKIP: .*', printed):
        return found[0]
    if status:
        return f"the exit status is {status}"
    # The exit status is also 0 after a skipped test, and after a failure that the suite calls a known issue.
    report = json.loads((directory / "report.json").read_text())["tests"]
    listed = {it.partition("/")[0] for group in LIST["pass"] for it in group["tests"] if it[:4] == name[:4]}
    if states := {it: report[it]["state"] for it in listed if report[it]["state"] != "PASSED"}:
        return f"the states are {states}"
    return None if not part or re.search(rf"{re.escape(part)}.*: PASS ", printed) else "no such part has run"


def passes(entry: str, scenario: str, cluster: Cluster) -> bool:
    directory, start = Path(tempfile.mkdtemp(prefix=f"{entry[:4]}-", dir=cluster.directory)), time.monotonic()
    fault = fault_of_run(entry, scenario, cluster.brokers, directory)
    outcome = f"FAILED: {fault}\n    see {directory}/output" if fault else "passed"
    print(f"{time.monotonic() - start:4.0f} s  {entry}: {outcome}\n", end="", flush=True)
    return not fault


if faults := faults_of_the_list():
    sys.exit("\n".join(faults))
results = []
for group in LIST["pass"]:
    scenario, entries = group["scenario"], [it for it in group["tests"] if any(text in it for text in PATTERNS)]
    if entries:
        # The suite selects tests by their number, and several tests have the number 0045. One run covers them all.
        entries = list({(it[:4], it.partition("/")[2]): it for it in entries}.values())
        with Cluster(3, SCENARIOS[scenario]) as cluster, ThreadPoolExecutor(AT_ONCE) as pool:
            # One test reads ../src/statistics_schema.json.
            (cluster.directory / "src").symlink_to(SUITE.parent / "src")
            results += pool.map(lambda entry: passes(entry, scenario, cluster), entries)
print(f"{sum(results)} of {len(results)} entries have passed")
sys.exit(not results or not all(results))
