"""Each service leads to the right port of a pod, also while an upgrade has replaced only some of the pods."""

import pytest

from charts import CASES, Rendered, render

INTERNAL_PORT = 8400
EXTERNAL_PORT = 8403
WITH_EXTERNAL_PORT = ["a service per pod from Helm", "TLS for clients outside", "an external service", "everything"]
ALL = list(CASES["seedlog"]["valid"])


def targets(services: Rendered, pods: Rendered) -> dict[str, int]:
    """For each of the services, the port of the pods to which it forwards port 8400."""
    named = {port["name"]: port["containerPort"] for port in pods.container("seedlog")["ports"]}
    return {
        service["metadata"]["name"]: named.get(port["targetPort"], port["targetPort"])
        for service in services.of_kind("Service")
        for port in service["spec"]["ports"]
        if port["port"] == 8400
    }


@pytest.mark.parametrize("case", ALL)
def test_only_the_services_for_external_clients_lead_to_the_external_port(case):
    rendered = render("seedlog", case)
    has_external_port = f"--external-port={EXTERNAL_PORT}" in rendered.container("seedlog")["args"]
    assert has_external_port == (case in WITH_EXTERNAL_PORT)

    for name, port in targets(rendered, rendered).items():
        is_external = has_external_port and name not in ("log-seedlog", "log-seedlog-headless")
        assert port == (EXTERNAL_PORT if is_external else INTERNAL_PORT), name


@pytest.mark.parametrize("case", WITH_EXTERNAL_PORT)
def test_services_reach_the_pods_that_still_have_a_single_port(case):
    assert set(targets(render("seedlog", case), render("seedlog", "a single port")).values()) == {INTERNAL_PORT}


def test_services_reach_the_pods_that_still_have_an_external_port():
    before, after = render("seedlog", "a service per pod from Helm"), render("seedlog", "a single port")

    assert targets(after, before) == targets(before, before)


@pytest.mark.parametrize("case", [case for case in ALL if case != "nothing optional"])
def test_network_policy_does_not_use_the_name_whose_port_differs_between_pods(case):
    rules = render("seedlog", case).spec("NetworkPolicy")["ingress"]

    assert {"port": INTERNAL_PORT} in rules[0]["ports"]
    assert not any({"port": "grpc"} in rule["ports"] for rule in rules)
