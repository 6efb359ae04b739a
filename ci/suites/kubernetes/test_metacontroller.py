"""deploy/metacontroller. The cluster lacks Metacontroller's image, so the tests send its requests themselves."""

import json
import ssl
from urllib.request import Request, urlopen

import pytest

from fixtures import ROOT, run
from kube import create, eventually, get, kubectl
from release import NAME, SERVICE_PER_POD, pod_services

AS_METACONTROLLER = "--as=system:serviceaccount:prod:meta"
WATCHED_RESOURCES = [
    "api/v1/namespaces",
    "api/v1/services",
    "apis/apps/v1/statefulsets",
    "apis/metacontroller.k8s.io/v1alpha1/compositecontrollers",
    "apis/metacontroller.k8s.io/v1alpha1/controllerrevisions",
    "apis/metacontroller.k8s.io/v1alpha1/decoratorcontrollers",
]


@pytest.fixture(scope="session")
def metacontroller_chart(namespace):
    image = "hook.image.repository=seedlog,hook.image.tag=test"
    run("helm", "install", "meta", ROOT / "deploy/metacontroller", "--set", image)


def parse(manifest: str) -> dict:
    return json.loads(kubectl("create", "--dry-run=client", "--output=json", "--filename=-", input=manifest))


def call_hook() -> list[dict]:
    url = get("decoratorcontroller", "seedlog-service-per-pod")["spec"]["hooks"]["sync"]["webhook"]["url"]
    url = url.replace("meta-hook.prod.svc", get("service", "meta-hook")["spec"]["clusterIP"])
    request = {
        "object": get("statefulset", NAME, AS_METACONTROLLER),
        "attachments": {"Service.v1": {}},
        "finalizing": False,
    }

    with urlopen(url, json.dumps(request).encode(), timeout=5) as response:
        return json.load(response)["attachments"]


@pytest.mark.parametrize("resource", WATCHED_RESOURCES)
def test_service_account_can_list_and_watch(metacontroller_chart, resource):
    """Uses what a pod gets: the address of the API's service, the cluster's root CA, and a token."""
    address = get("service", "kubernetes", "--namespace=default")["spec"]["clusterIP"]
    root_ca = eventually("the namespace has the root CA", lambda: get("configmap", "kube-root-ca.crt"))
    context = ssl.create_default_context(cadata=root_ca["data"]["ca.crt"])
    token = kubectl("create", "token", "meta").strip()

    for watch in ("false", "true"):
        request = Request(f"https://{address}/{resource}?watch={watch}", headers={"Authorization": f"Bearer {token}"})
        with urlopen(request, context=context, timeout=30) as response:
            assert response.status == 200


def test_hook_returns_the_same_services_as_helm(metacontroller_chart, tls_release):
    tls_release.upgrade(*SERVICE_PER_POD)
    manifests = run("helm", "get", "manifest", "log").split("\n---\n")
    expected = [parse(manifest) for manifest in manifests if "LoadBalancer" in manifest]

    tls_release.upgrade("service.lbMode=metacontroller")
    assert not pod_services()

    services = eventually("the hook responds", call_hook)
    assert [parse(json.dumps(service)) for service in services] == expected

    for service in services:
        create(service, AS_METACONTROLLER)
    tls_release.assert_service_per_pod()

    # Helm would refuse to take these services over in a later test.
    kubectl("delete", "services", *tls_release.pods)
