"""Finds the differences between two sets of observations, and checks them against differences.toml."""

import json
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Self

ABSENT = "absent"
PRESENT = "present"


@dataclass(frozen=True)
class Difference:
    """A value that differs. The path has the form CASE/LABEL/FIELD/FIELD..."""

    path: str
    kafka: str
    seedlog: str

    def __str__(self) -> str:
        return f"{self.path}: Kafka has {self.kafka!r}, seedlog has {self.seedlog!r}"

    def covers(self, other: Self) -> bool:
        """Whether `other` matches, if the fields of this difference are taken as patterns."""
        return (
            matches(other.path, self.path) and matches(other.kafka, self.kafka) and matches(other.seedlog, self.seedlog)
        )


def matches(text: str, pattern: str) -> bool:
    return fnmatchcase(text, pattern.replace("[", "[[]"))


def render(value) -> str:
    if isinstance(value, dict):
        return PRESENT
    if isinstance(value, bytes):
        return value.hex()
    return value if isinstance(value, str) else json.dumps(value, default=repr)


def find_differences(path: str, kafka, seedlog) -> Iterator[Difference]:
    # The normalizer turns an array of structs into a dictionary, but cannot recognize an empty one.
    if kafka == [] and isinstance(seedlog, dict):
        kafka = {}
    if seedlog == [] and isinstance(kafka, dict):
        seedlog = {}

    if not (isinstance(kafka, dict) and isinstance(seedlog, dict)):
        if kafka != seedlog:
            yield Difference(path, render(kafka), render(seedlog))
        return

    # If the error codes differ, the other fields of the struct differ as a consequence.
    names = kafka | seedlog if kafka.get("error_code") == seedlog.get("error_code") else ["error_code"]
    for name in names:
        yield from find_differences(f"{path}/{name}", kafka.get(name, ABSENT), seedlog.get(name, ABSENT))


class IntendedDifferences:
    """The list of intended differences, and which of them have occurred."""

    def __init__(self, text: str):
        self.patterns: list[Difference] = []
        self.seen: set[Difference] = set()

        for entry in tomllib.loads(text)["difference"]:
            reason = entry.pop("reason")
            assert reason and entry, "a difference needs a reason and at least one path"
            self.patterns += [Difference(path, *values) for path, values in entry.items()]

    def unintended(self, case: str, kafka: dict, seedlog: dict) -> list[Difference]:
        result = []
        for difference in find_differences(case, kafka, seedlog):
            patterns = [pattern for pattern in self.patterns if pattern.covers(difference)]
            self.seen.update(patterns)
            if not patterns:
                result.append(difference)
        return result

    def gone(self, unfinished_cases: set[str]) -> list[Difference]:
        """The listed differences that have not occurred, and cannot be in a case that was left out or aborted."""
        return [
            pattern
            for pattern in self.patterns
            if pattern not in self.seen
            and not any(matches(case, pattern.path.partition("/")[0]) for case in unfinished_cases)
        ]
