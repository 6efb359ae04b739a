"""Rendering the charts in deploy/ with Helm."""

import functools
import json
import shutil
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

import yaml

from fixtures import ROOT, run

DEPLOY = ROOT / "deploy"
HELM = Path(sys.executable).with_name("helm")
CASES = yaml.safe_load(Path(__file__).with_name("values.yaml").read_text())


@dataclass
class Rendered:
    objects: list[dict]
    notes: str

    def of_kind(self, kind: str) -> list[dict]:
        return [item for item in self.objects if item["kind"] == kind]

    def spec(self, kind: str) -> dict:
        [item] = self.of_kind(kind)
        return item["spec"]

    def container(self, name: str) -> dict:
        workloads = self.of_kind("StatefulSet") + self.of_kind("Deployment")
        pods = [workload["spec"]["template"]["spec"] for workload in workloads]
        [found] = [container for pod in pods for container in pod["containers"] if container["name"] == name]
        return found


def template(chart: Path, values: dict) -> list[dict]:
    """Returns the objects of the release `log` in the namespace `prod`."""
    options = ["--namespace=prod", "--include-crds", "--values=-"]
    output = run(HELM, "template", "log", chart, *options, input=json.dumps(values))
    return [item for item in yaml.safe_load_all(output) if item]


@functools.cache
def render(chart: str, case: str) -> Rendered:
    """Renders a chart with one of the valid sets of values.yaml."""
    with tempfile.TemporaryDirectory() as directory:
        # `helm template` omits NOTES.txt, so a copy of the chart wraps that text in an object.
        copy = shutil.copytree(DEPLOY / chart, Path(directory, chart))
        wrapper = f'kind: Notes\ntext: {{{{ include "{chart}/templates/NOTES.txt" . | toJson }}}}\n'
        (copy / "templates/notes.yaml").write_text(wrapper)
        objects = template(copy, CASES[chart]["valid"][case])

    [notes] = [item for item in objects if item["kind"] == "Notes"]
    objects.remove(notes)
    return Rendered(objects, notes["text"])
