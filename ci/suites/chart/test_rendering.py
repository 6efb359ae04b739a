"""Every chart renders valid objects from valid values, and refuses invalid values."""

import re

import pytest

from charts import CASES, DEPLOY, HELM, render, template
from fixtures import run
from schemas import validate

VALID = [(chart, case) for chart in CASES for case in CASES[chart]["valid"]]
REFUSED = [(chart, values, message) for chart in CASES for values, message in CASES[chart]["refused"]]


@pytest.fixture(params=VALID, ids=": ".join)
def rendered(request):
    return render(*request.param)


@pytest.mark.parametrize("chart", CASES)
def test_lint(chart):
    run(HELM, "lint", "--strict", DEPLOY / chart)


def test_objects_match_the_schemas(rendered):
    assert rendered.objects
    for item in rendered.objects:
        validate(item)


def test_names_are_unique_and_short_enough(rendered):
    names = [f"{item['kind']}/{item['metadata']['name']}" for item in rendered.objects]
    assert sorted(names) == sorted(set(names))

    for service in rendered.of_kind("Service"):
        assert len(service["metadata"]["name"]) <= 63


def test_notes_are_complete(rendered):
    assert "kubectl" in rendered.notes
    assert "<no value>" not in rendered.notes


@pytest.mark.parametrize(("chart", "values", "message"), REFUSED)
def test_invalid_values_are_refused(chart, values, message):
    with pytest.raises(RuntimeError, match=re.escape(message)):
        template(DEPLOY / chart, values)
