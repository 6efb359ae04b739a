"""The comparison notices what it must notice."""

import pytest

from .comparison import Difference, IntendedDifferences

LIST = """
[[difference]]
reason = "No epochs."
"Fetch.*/epoch" = ["0", "-1"]
"""


@pytest.fixture
def intended():
    return IntendedDifferences(LIST)


def test_a_listed_difference_is_accepted(intended):
    assert intended.unintended("Fetch.a", {"epoch": 0}, {"epoch": -1}) == []
    assert intended.gone(set()) == []


@pytest.mark.parametrize("seedlog", [{"epoch": -2}, {"epoch": None}, {}, {"epoch": -1, "more": {}}, "disconnected"])
def test_any_other_difference_is_reported(intended, seedlog):
    assert len(intended.unintended("Fetch.a", {"epoch": 0}, seedlog)) == 1


def test_a_listed_difference_is_reported_in_another_case(intended):
    assert intended.unintended("Produce.a", {"epoch": 0}, {"epoch": -1}) == [Difference("Produce.a/epoch", "0", "-1")]


def test_a_difference_has_gone_once_all_of_its_cases_have_finished_without_it(intended):
    intended.unintended("Fetch.a", {"epoch": 0}, {"epoch": 0})

    assert intended.gone({"Fetch.b"}) == []
    assert intended.gone({"Produce.a"}) == intended.patterns
