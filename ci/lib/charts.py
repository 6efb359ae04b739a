"""Renders the charts in deploy/ with the values of chart-values.yaml, and checks each object. See ci/steps/chart."""

import functools
import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import kubernetes_validate
import yaml

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
KUBERNETES = ["1.37", "1.31", "1.25"]
# Kinds of other projects, of which the schemas know nothing.
FOREIGN_KINDS = {"Certificate", "ServiceMonitor", "PrometheusRule", "DecoratorController"}


def helm(*arguments: object, values: dict | None = None) -> subprocess.CompletedProcess:
    command = ["helm", *map(str, arguments)] + (["--values", "-"] if values is not None else [])
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True)


def render(chart: Path, values: dict) -> list[dict]:
    """Returns the objects of the release `log` in the namespace `prod`."""
    done = helm("template", "log", chart, "--namespace", "prod", "--include-crds", values=values)
    if done.returncode:
        raise ValueError(done.stderr)
    return [found for found in yaml.safe_load_all(done.stdout) if found]


@functools.cache
def problem(text: str, versions: tuple[str, ...] = tuple(KUBERNETES)) -> str | None:
    """Why an object is wrong. Many sets of values lead to the same object, which is checked once."""
    found = json.loads(text)
    for version in versions:
        try:
            kubernetes_validate.validate(found, version, strict=True)
        except kubernetes_validate.SchemaNotFoundError:
            if found["kind"] not in FOREIGN_KINDS:
                return f"Kubernetes {version} does not know this kind"
        except kubernetes_validate.ValidationError as error:
            return f"Kubernetes {version}: {'.'.join(map(str, error.path))}: {error.message}"
    return None


def check_alerts(objects: list[dict]) -> list[str]:
    """The chart must have the alerts of deploy/observability, and these must watch the job of the chart."""
    rules = (DEPLOY / "observability" / "rules.yaml").read_text()
    problems = []
    for found in objects:
        if found["kind"] == "PrometheusRule" and found["spec"] != yaml.safe_load(rules):
            problems.append("PrometheusRule: other alerts than deploy/observability/rules.yaml")
        if found["kind"] == "ServiceMonitor":
            job = found["spec"]["endpoints"][0]["relabelings"][0]["replacement"]
            watched = re.findall('job=~"([^"]+)"', rules)
            if not watched or not all(re.fullmatch(pattern, job) for pattern in watched):
                problems.append(f"ServiceMonitor: the alerts watch {watched}, and not the job {job}")
    return problems


def check_client_address(objects: list[dict]) -> list[str]:
    """The certificate must have the host that clients outside are told, and the network policy must let them in."""
    specs = {found["kind"]: found.get("spec") for found in objects}
    env = specs["StatefulSet"]["template"]["spec"]["containers"][0]["env"] if "NetworkPolicy" in specs else []
    problems = []
    for address in [variable["value"] for variable in env if variable["name"] == "SEEDLOG_ADVERTISE_CLIENT_ADDR"]:
        host, certificate = address.split(":")[0].replace("{name}", "*"), specs.get("Certificate")
        if certificate and host not in certificate["dnsNames"] + certificate["ipAddresses"]:
            problems.append(f"Certificate: {host} is missing")
        if {"ports": [{"port": "grpc"}]} not in specs["NetworkPolicy"]["ingress"]:
            problems.append(f"NetworkPolicy: the clients of {address} are refused")
    return problems


def check_objects(objects: list[dict]) -> list[str]:
    problems = []
    for found in objects:
        name = f"{found['kind']} {found['metadata']['name']}"
        if why := problem(json.dumps(found)):
            problems.append(f"{name}: {why}")
        if found["kind"] == "Service" and len(found["metadata"]["name"]) > 63:
            problems.append(f"{name}: the name is too long")
        for container in found.get("spec", {}).get("template", {}).get("spec", {}).get("containers", []):
            if container["name"] == "metacontroller" and "command" not in container:
                problems.append(f"{name}: the image has no entry point, so the container needs a command")
    names = [(found["apiVersion"], found["kind"], found["metadata"]["name"]) for found in objects]
    return problems + [f"twice: {name}" for name in sorted(set(names)) if names.count(name) > 1]


def with_notes(chart: Path, directory: str) -> Path:
    """A copy of the chart that also renders what `helm install` prints, as an object of the kind Notes."""
    copy = Path(shutil.copytree(chart, Path(directory) / chart.name))
    template = f'kind: Notes\ntext: {{{{ include "{chart.name}/templates/NOTES.txt" . | toJson }}}}\n'
    (copy / "templates" / "notes.yaml").write_text(template)
    return copy


def check_chart(chart: Path, cases: dict) -> list[str]:
    failures, count = [], 0
    lint = helm("lint", "--strict", chart)
    if lint.returncode:
        failures.append(f"helm lint: {lint.stdout}{lint.stderr}")
    with tempfile.TemporaryDirectory() as directory:
        copy = with_notes(chart, directory)
        for title, values in cases["valid"].items():
            try:
                objects = render(copy, values)
            except ValueError as error:
                failures.append(f"{title}: {error}")
                continue
            [notes] = [found["text"] for found in objects if found["kind"] == "Notes"]
            if "kubectl" not in notes or "<no value>" in notes:
                failures.append(f"{title}: NOTES.txt: {notes}")
            objects = [found for found in objects if found["kind"] != "Notes"]
            problems = check_objects(objects) + check_alerts(objects) + check_client_address(objects)
            failures += [f"{title}: {why}" for why in problems]
            count += len(objects)
    for values, message in cases["refused"]:
        done = helm("template", "log", chart, values=values)
        if done.returncode == 0 or message not in done.stderr:
            failures.append(f"{values} is not refused with {message!r}: {done.stderr or 'accepted'}")
    print(f"{chart.name}: {len(cases['valid'])} sets of values, {count} objects, {len(cases['refused'])} refused values")
    return [f"{chart.name}: {failure}" for failure in failures]


def check_sweep() -> list[str]:
    """The Job that runs a sweep needs Kubernetes 1.29, and says its number of parts twice."""
    claim, job = yaml.safe_load_all((DEPLOY / "sweep" / "job.yaml").read_text())
    problems = [why for found in (claim, job) if (why := problem(json.dumps(found), ("1.37", "1.31")))]
    arguments = job["spec"]["template"]["spec"]["containers"][0]["args"]
    if f"--part=$(PART)/{job['spec']['completions']}" not in arguments:
        problems.append(f"{job['spec']['completions']} parts are not those of {arguments}")
    return [f"deploy/sweep/job.yaml: {why}" for why in problems]


def main() -> None:
    # The checks themselves must be able to fail.
    wrong = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a"}, "spec": {"port": 1}}
    assert problem(json.dumps(wrong)) and problem(json.dumps({**wrong, "kind": "Servic"})), "a wrong object passes"
    charts = yaml.safe_load((Path(__file__).parent / "chart-values.yaml").read_text())
    failures = [failure for name, cases in charts.items() for failure in check_chart(DEPLOY / name, cases)]
    failures += check_sweep()
    if failures:
        sys.exit("\n".join(failures))


if __name__ == "__main__":
    main()
