"""The commands and settings that docs/guides/kafka-operators.md names exist, and work."""

import re
import urllib.request

from fixtures.apps.reference_client import ReferenceClient
from fixtures.pages import Page, section

PAGE = "guides/kafka-operators.md"


def code_in_column(heading: str, column: int) -> list[str]:
    cells = [line.split("|")[column] for line in section(PAGE, heading).splitlines() if line.startswith("|")]
    code = re.findall("`(.+?)`", " ".join(cells))
    assert code
    return code


def test_the_commands_of_the_table_work(terminal):
    for command in code_in_column("Commands", 3):
        terminal.run(command, input="a record\n")


def test_the_settings_of_the_table_exist(terminal):
    flags = re.findall(r"--([\w-]+)", terminal.run("seedlog agent --help"))
    assert set(code_in_column("Broker settings", 2)) <= set(flags)


def test_a_monitor_sees_the_lag(seedlog, terminal):
    [create_user] = Page(PAGE).take("Monitor consumer lag")
    terminal.run(create_user.code)
    terminal.run("seq 8 | seedlog produce -t visits && seedlog consume -t visits -g billing -n 8")
    terminal.run("seq 42 | seedlog produce -t visits")

    monitor = ReferenceClient(seedlog, terminal.login("lag-monitor"))
    assert monitor.end_offsets("visits")[0] - monitor.committed_offsets("billing", "visits")[0] == 42
    with urllib.request.urlopen(f"http://{seedlog.leader().http_address}/metrics", timeout=30) as metrics:
        assert 'seedlog_group_lag_records{group="billing",topic="visits"} 42\n' in metrics.read().decode()
