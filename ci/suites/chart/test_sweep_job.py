"""The Job that runs a sweep of the simulation."""

import yaml

from charts import DEPLOY
from schemas import validate

OBJECTS = list(yaml.safe_load_all((DEPLOY / "sweep/job.yaml").read_text()))


def test_objects_match_the_schemas():
    for item in OBJECTS:
        # The Job needs Kubernetes 1.29 or later.
        validate(item, versions=("1.37", "1.31"))


def test_number_of_parts_equals_number_of_completions():
    [job] = [item["spec"] for item in OBJECTS if item["kind"] == "Job"]

    assert f"--part=$(PART)/{job['completions']}" in job["template"]["spec"]["containers"][0]["args"]
