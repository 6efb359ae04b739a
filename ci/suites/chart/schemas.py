"""Validation of objects against the schemas of Kubernetes."""

import functools
import json

import kubernetes_validate

VERSIONS = ("1.37", "1.31", "1.25")
# The schemas do not cover the custom resources of other projects.
CUSTOM_KINDS = {"Certificate", "ServiceMonitor", "PrometheusRule", "DecoratorController"}


def validate(item: dict, versions: tuple[str, ...] = VERSIONS) -> None:
    if item["kind"] not in CUSTOM_KINDS:
        for version in versions:
            _validate_once(json.dumps(item), version)


@functools.cache
def _validate_once(text: str, version: str) -> None:
    """Validation is slow, and many sets of values produce the same object."""
    kubernetes_validate.validate(json.loads(text), version, strict=True)
