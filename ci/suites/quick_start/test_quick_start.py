"""Runs docs/getting-started/quick-start.md as it is written. Its ports must be free: see ci/steps/arm."""

import os
import re
import signal
import subprocess

from fixtures import until
from fixtures.pages import Page
from fixtures.processes import run


def test_the_quick_start(tmp_path):
    (tmp_path / "seedlog").symlink_to(os.environ["SEEDLOG"])
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    page = Page("getting-started/quick-start.md")
    start, connect = page.take("Start a cluster")
    produce, group, kcat = page.take("Produce and consume")
    [kill] = page.take("Kill the leader")
    page.assert_all_taken()

    def shell(code: str) -> str:
        return run("bash", "-ec", f"{connect.code.splitlines()[0]}\n{code}", env=environment)

    banner = tmp_path / "banner"
    with banner.open("w") as output, subprocess.Popen(start.code.split(), env=environment, stderr=output) as dev:
        try:
            until("the cluster is ready", lambda: "SEEDLOG_ADDR" in banner.read_text())
            assert "The cluster is healthy" in shell(connect.code)
            assert "created\npaid\nshipped\n" in shell(produce.code)
            assert re.search(r"created\npaid\n.*lag +1 record.*shipped\n", shell(group.code), re.DOTALL)
            assert "created\npaid\nshipped\n" in shell(kcat.code)

            leader_pid = re.search(r"process (\d+), leader", banner.read_text())[1]
            assert "created\npaid\nshipped\ndelivered\n" in shell(kill.code.replace("PID", leader_pid))
        finally:
            dev.send_signal(signal.SIGINT)
