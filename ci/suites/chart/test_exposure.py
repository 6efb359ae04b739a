"""The chart exposes no more than its values ask for."""

import pytest

from charts import CASES, render

WITH_TLS = [case for case, values in CASES["seedlog"]["valid"].items() if "tls" in values]


def external_services(case: str) -> list[dict]:
    specs = [service["spec"] for service in render("seedlog", case).of_kind("Service")]
    return [spec for spec in specs if spec.get("type") in ("LoadBalancer", "NodePort")]


@pytest.mark.parametrize(
    ("case", "expected"),
    [
        ("an external service", [8400]),
        ("one address", [8400]),
        ("one IP address", [8400]),
        ("a node port", [8400, 8080]),
    ],
)
def test_only_insecure_external_access_includes_the_http_port(case, expected):
    [service] = external_services(case)

    assert [port["port"] for port in service["ports"]] == expected


@pytest.mark.parametrize("case", WITH_TLS)
def test_network_policy_admits_only_pods_to_the_http_port(case):
    rules = render("seedlog", case).spec("NetworkPolicy")["ingress"]
    sources = [rule.get("from") for rule in rules if {"port": "http"} in rule["ports"]]

    assert sources == [[{"podSelector": {}}], [{"namespaceSelector": {}}]]


def test_source_ranges_apply_to_every_load_balancer():
    ranges = [service.get("loadBalancerSourceRanges") for service in external_services("all load balancers")]

    assert ranges == [["192.0.2.0/24"]] * 5
