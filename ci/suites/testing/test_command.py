"""`seedlog dev -- COMMAND`, and what a sweep reports. test_examples.py has sweeps that find mistakes."""

import json
import os
import pty
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from fixtures import until
from fixtures.processes import running
from testing.dev import dev_command, run_dev, run_printed_command

# Writes one record without retries, and then runs the statement in its argument if that has failed.
WRITE_ONCE = """
import os, signal, sys
from confluent_kafka import Producer
errors = []
producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "client.id": "a b:c", "retries": 0})
producer.produce("orders", "paid", on_delivery=lambda error, _: errors.append(error))
producer.flush()
if errors[0]:
    exec(sys.argv[1])
"""
WRITE_WITH_RETRIES = WRITE_ONCE.replace('"retries": 0', '"retry.backoff.max.ms": 100')
REFUSE_ALL = ["--chaos", "--seeds=3..5", "--faults=refused-write", "--fault-rate=1", "--topic=orders"]


def write_once(on_error: str) -> list[str]:
    return ["--", sys.executable, "-c", WRITE_ONCE, on_error]


def is_running(pid: str) -> bool:
    try:
        return ") Z " not in Path(f"/proc/{pid}/stat").read_text()
    except FileNotFoundError, ProcessLookupError:
        return False


@pytest.mark.parametrize("options", [[], ["--tls"], ["--nodes=3"]], ids=" ".join)
def test_the_command_has_its_streams_its_exit_code_and_a_broker(options):
    script = '"$SEEDLOG" produce -t orders > /dev/null 2>&1; "$SEEDLOG" consume -t orders; echo warning >&2; exit 7'
    result = run_dev("--topic=orders", "--log=error", *options, "--", "sh", "-c", script, input="paid\n")
    assert (result.returncode, result.stdout, result.stderr) == (7, "paid\n", "warning\n")


def test_each_run_has_free_ports_and_a_directory_that_is_removed():
    show = 'echo "$KAFKA_BOOTSTRAP_SERVERS $SEEDLOG_HTTP_URL $SEEDLOG_FAULTS_URL $SEEDLOG_RUN_DIR"'
    result = run_dev("--chaos", "--", "sh", "-c", f"""{show}; "$SEEDLOG" dev --chaos -- sh -c '{show}'""")
    outer, inner = (line.split() for line in result.stdout.splitlines())
    assert len({*outer, *inner}) == 8
    assert not Path(outer[3]).exists()


def test_a_missing_program_is_named():
    result = run_dev("--", "no-such-program")
    assert result.returncode == 127 and 'cannot run "no-such-program"' in result.stderr


@pytest.mark.parametrize(("options", "end", "exit_code"), [([], "exit 0", 0), (["--timeout=1s"], "wait", 124)])
def test_no_process_of_the_command_stays_behind(options, end, exit_code):
    # The first has lost our variables, and the second has left our process group.
    script = f"env -i sleep 600 & echo $!; setsid sleep 600 & echo $!; {end}"
    with running(*dev_command(*options, "--", "sh", "-c", script), stdout=subprocess.PIPE, text=True) as dev:
        pids = [dev.stdout.readline().strip() for _ in range(2)]
        assert dev.wait(60) == exit_code
    until("the processes have ended", lambda: not any(map(is_running, pids)))


@pytest.mark.parametrize("name", ["INT", "TERM", "QUIT", "KILL"])
def test_a_signal_reaches_the_command_while_the_broker_still_serves(name):
    script = f"""trap '"$SEEDLOG" node ping && exit 9' {name}; echo $$; while :; do sleep 600 & wait; done"""
    script = "echo $$; exec sleep 600" if name == "KILL" else script
    with running(*dev_command("--", "sh", "-c", script), stdout=subprocess.PIPE, text=True) as dev:
        pid = dev.stdout.readline().strip()
        dev.send_signal(signal.Signals[f"SIG{name}"])
        assert dev.wait(60) == (-signal.SIGKILL if name == "KILL" else 9)
    until("the command has ended", lambda: not is_running(pid))


def test_the_command_can_read_from_the_terminal():
    keyboard, terminal = pty.openpty()
    os.write(keyboard, b"7\n")
    command = ["setsid", "--ctty", "--wait", *dev_command("--chaos", "--", "sh", "-c", "read code; exit $code")]
    assert subprocess.run(command, stdin=terminal, timeout=60).returncode == 7


def test_a_sweep_tries_no_seed_if_the_command_fails_without_faults():
    result = run_dev(*REFUSE_ALL, "--", "sh", "-c", "echo broken; exit 3")
    assert result.returncode == 3 and "seed 3" not in result.stderr
    assert result.stderr.startswith("broken\n") and "fails even without faults" in result.stderr


def test_a_sweep_without_any_fault_does_not_pass():
    result = run_dev(*REFUSE_ALL, "--", "true")
    assert result.returncode == 1 and "no fault happened" in result.stderr


def test_a_clean_sweep_counts_the_faults_and_warns_of_missing_kinds():
    result = run_dev(*REFUSE_ALL, "--faults=rebalance", "--output=json", *write_once("pass"))
    assert json.loads(result.stdout) == {
        "result": "passed",
        "seeds": 2,
        "injected": {"rebalance": 0, "refused-write": 2},
    }
    assert result.returncode == 0 and result.stderr.count("never happened") == 1
    assert "rebalance never happened" in result.stderr


def test_the_printed_command_repeats_exactly_the_remaining_fault():
    result = run_dev(*REFUSE_ALL, "--output", "json", *write_once("sys.exit(5)"))
    report = json.loads(result.stdout)
    assert (result.returncode, report["seed"], report["faults"]) == (5, 3, ["refused-write:Produce:1:a b:c"])

    repeated = run_printed_command(report["command"])
    assert repeated.returncode == 5 and "injected 1 fault;" in repeated.stderr


def test_a_listed_fault_that_never_happens_is_no_success():
    result = run_dev("--chaos", "--only-fault=refused-write:Produce:1:renamed", *write_once("sys.exit(5)"))
    assert result.returncode == 1 and 'Produce #1 of "renamed" never happened' in result.stderr


def test_a_sweep_says_if_its_time_limit_has_ended_the_faults_early():
    result = run_dev(*REFUSE_ALL, "--timeout=6s", "--", "sleep", "3.1")
    assert result.returncode == 2 and "--timeout is too short" in result.stderr

    options = ["--chaos", "--seeds=3..4", "--faults=overtaken-write", "--fault-rate=1", "--timeout=16s"]
    result = run_dev(*options, "--", sys.executable, "-c", WRITE_WITH_RETRIES, "sys.exit(1)")
    assert result.returncode == 0 and "with the seeds [3], the command ended without faults" in result.stderr


def test_an_interrupted_sweep_shows_the_seed_and_its_output(tmp_path):
    script = 'cd "$0"; if [ -e control ]; then echo stuck; touch seed; sleep 600; fi; touch control'
    with running(
        *dev_command(*REFUSE_ALL, "--", "sh", "-c", script, tmp_path), stderr=subprocess.PIPE, text=True
    ) as dev:
        until("the seed runs", (tmp_path / "seed").exists)
        dev.terminate()
        assert "stuck\nseed 3, 0 faults: was ended by signal 15" in dev.stderr.read()
        assert dev.wait(60) == 143


def test_a_hang_is_a_failure(monkeypatch):
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    result = run_dev(*REFUSE_ALL, "--timeout=16s", "--shrink-time=0s", *write_once("print('a' * 3); signal.pause()"))
    assert result.returncode == 124 and "aaa\n" in result.stderr
    assert "With seed 3, the command did not end within 16s" in result.stdout and "no time to shrink" in result.stdout


def test_a_command_that_faults_only_slow_down_does_not_hang():
    options = ["--chaos", "--faults=overtaken-write", "--fault-rate=1", "--timeout=16s"]
    result = run_dev(*options, "--", sys.executable, "-c", WRITE_WITH_RETRIES, "sys.exit(1)")
    assert result.returncode == 0 and "the faults have ended after half of the time limit" in result.stderr


def test_a_failure_that_does_not_come_back_is_not_shrunk(tmp_path):
    result = run_dev(*REFUSE_ALL, "--", "sh", "-c", 'echo >> "$0"; test $(wc -l < "$0") != 2', tmp_path / "runs")
    assert result.returncode == 1 and "again in 0 of 3 runs.\nThat is too unreliable to shrink" in result.stdout
