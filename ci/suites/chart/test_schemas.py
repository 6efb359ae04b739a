"""The validation on which the other tests rely must be able to fail."""

import pytest
from kubernetes_validate import SchemaNotFoundError, ValidationError

from schemas import validate

SERVICE = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a"}}


def test_unknown_field_is_rejected():
    with pytest.raises(ValidationError):
        validate(SERVICE | {"spec": {"port": 1}})


def test_unknown_kind_is_rejected():
    with pytest.raises(SchemaNotFoundError):
        validate(SERVICE | {"kind": "Servic"})
