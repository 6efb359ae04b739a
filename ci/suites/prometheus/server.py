"""A Prometheus server with the configuration and the alerts of deploy/observability."""

import contextlib
import json
import math
import re
import urllib.error
import urllib.parse
import urllib.request

from fixtures import ROOT, Node, SeedlogCluster, free_port, running, until

OBSERVABILITY = ROOT / "deploy/observability"

# With these durations, the alerts fire within seconds.
SHORTER = {
    r"for: \d+[mh]": "for: 4s",
    r"\[1h\]": "[60s]",
    r"\[\d+[mh]\]": "[5s]",
    r"offset \d+m": "offset 5s",
    r"24 \* 3600": "30",
    r"> 3600": "> 2",
    r"oldest_open_seconds\) > 600": "oldest_open_seconds) > 2",
}


class Prometheus:
    def __init__(self, address: str):
        self.address = address
        self.fired: set[str] = set()

    def is_ready(self) -> bool:
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{self.address}/-/ready", timeout=10):
            return True
        return False

    def get(self, path: str, **parameters: str) -> dict:
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        try:
            with urllib.request.urlopen(url, timeout=10) as response:
                return json.load(response)["data"]
        except urllib.error.HTTPError as error:
            raise RuntimeError(f"{parameters}: {error.read().decode()}") from None

    def query(self, query: str) -> list[dict]:
        return self.get("query", query=query)["result"]

    def has_data(self, query: str) -> bool:
        return any(not math.isnan(float(series["value"][1])) for series in self.query(query))

    def rules(self) -> list[dict]:
        return [rule for group in self.get("rules")["groups"] for rule in group["rules"]]

    def is_firing(self, name: str, subject: Node | str) -> bool:
        """Whether the alert fires with a summary that names the subject."""
        names = {subject} if isinstance(subject, str) else {subject.http_address, subject.name}
        for alert in self.get("alerts")["alerts"]:
            words = set(re.split(r"[\s,]", alert["annotations"]["summary"]))
            if alert["labels"]["alertname"] == name and alert["state"] == "firing" and names & words:
                return True
        return False

    def wait_for_alert(self, name: str, subject: Node | str, seconds: float = 60) -> None:
        until(f"{name} fires for {subject}", lambda: self.is_firing(name, subject), seconds)
        self.fired.add(name)


@contextlib.contextmanager
def monitoring(cluster: SeedlogCluster):
    targets = json.dumps([node.http_address for node in cluster.nodes])
    configuration = (OBSERVABILITY / "prometheus.yaml").read_text()
    configuration = re.sub(r"interval: \w+", "interval: 1s", configuration)
    configuration = re.sub(r"targets: .*", f"targets: {targets}", configuration)
    (cluster.directory / "prometheus.yaml").write_text(configuration)

    rules = (OBSERVABILITY / "rules.yaml").read_text()
    for pattern, shorter in SHORTER.items():
        rules, count = re.subn(pattern, shorter, rules)
        assert count, f"no rule matches {pattern}"
    (cluster.directory / "rules.yaml").write_text(rules)

    prometheus = Prometheus(f"127.0.0.1:{free_port()}")
    flags = ["--config.file=prometheus.yaml", "--storage.tsdb.path=tsdb", f"--web.listen-address={prometheus.address}"]
    with (
        (cluster.directory / "prometheus.log").open("w") as log,
        running("prometheus", *flags, cwd=cluster.directory, stderr=log),
    ):
        until("Prometheus is ready", prometheus.is_ready)
        yield prometheus
