"""The hook of deploy/metacontroller. The cluster lacks Metacontroller's image, so the test calls the hook itself."""

import json
from urllib.request import urlopen

from fixtures import ROOT, run
from kube import create, eventually, get, kubectl
from release import NAME, SERVICE_PER_POD, pod_services

AS_METACONTROLLER = "--as=system:serviceaccount:prod:meta"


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


def test_hook_returns_the_same_services_as_helm(tls_release):
    tls_release.upgrade(*SERVICE_PER_POD)
    manifests = run("helm", "get", "manifest", "log").split("\n---\n")
    expected = [parse(manifest) for manifest in manifests if "LoadBalancer" in manifest]

    tls_release.upgrade("service.lbMode=metacontroller")
    assert not pod_services()

    image = "hook.image.repository=seedlog,hook.image.tag=test"
    run("helm", "install", "meta", ROOT / "deploy/metacontroller", "--set", image)
    services = eventually("the hook responds", call_hook)
    assert [parse(json.dumps(service)) for service in services] == expected

    for service in services:
        create(service, AS_METACONTROLLER)
    tls_release.assert_service_per_pod()

    # Helm would refuse to take these services over in a later test.
    kubectl("delete", "services", *tls_release.pods)
