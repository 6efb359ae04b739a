"""All tests share one release, which starts in plaintext and then switches to TLS for the rest of the run.

Each test sets the other values that it depends on, so it can be selected alone: ci/steps/kubernetes -k PATTERN
"""

import os
from pathlib import Path

import pytest

pytest.register_assert_rewrite("kcat", "producer", "release")

from fixtures import run  # noqa: E402
from kube import create_volume, eventually, kubectl  # noqa: E402
from release import FIRST_POD, LB_DOMAIN, NAME, ONE_ADDRESS, POD_DOMAIN, Release, consume, seedlog  # noqa: E402


def pytest_collection_modifyitems(items):
    items.sort(key=lambda item: "tls_release" in item.fixturenames)


@pytest.fixture(scope="session")
def namespace():
    # The tests delete pods and volumes, so they must never reach the developer's own cluster.
    if os.environ.get("KUBECONFIG") != "/run/kubeconfig":
        pytest.exit("this suite needs its own cluster: run ci/steps/kubernetes", pytest.ExitCode.USAGE_ERROR)

    kubectl("create", "namespace", "prod")
    kubectl("label", "namespace", "prod", "pod-security.kubernetes.io/enforce=restricted")
    kubectl("config", "set-context", "--current", "--namespace=prod")


@pytest.fixture(scope="session")
def release(namespace, tmp_path_factory):
    """Three nodes without TLS, and a log that is not empty."""
    # Five pods need one volume each, and one volume is lost.
    for _ in range(6):
        create_volume(tmp_path_factory.mktemp("volume-"))

    release = Release()
    # With this heartbeat, a busy machine causes no elections.
    release.upgrade("image.repository=seedlog", "image.tag=test", "insecure=true", "config.heartbeat-ms=300")
    seedlog(FIRST_POD, "produce", input=release.next_record() + "\n")
    return release


@pytest.fixture(scope="session")
def certificates(namespace, tmp_path_factory):
    """The files of `seedlog certs init`, which are also stored in the Secrets `gossip`, `server` and `root-client`."""
    directory = tmp_path_factory.mktemp("tls") / "certs"
    run(os.environ["SEEDLOG"], "certs", "init", directory, "--host", f"{NAME},*.{POD_DOMAIN},*.{LB_DOMAIN}")

    kubectl("create", "secret", "generic", "gossip", f"--from-file={directory}/gossip.key")
    for name in ("server", "root-client"):
        files = [
            f"--from-file=tls.crt={directory}/{name}.pem",
            f"--from-file=tls.key={directory}/{name}-key.pem",
            f"--from-file=ca.crt={directory}/ca.pem",
        ]
        kubectl("create", "secret", "generic", name, *files)
    return directory


@pytest.fixture(scope="session")
def tls_release(release, certificates):
    """The release after the switch to TLS that docs/guides/kubernetes.md describes, and the pod `client`."""
    kubectl("scale", "statefulset", NAME, "--replicas=0")
    kubectl("wait", "--for=delete", "pod", *release.pods, "--timeout=2m")
    release.upgrade("tls.existingSecret=server", "gossip.existingSecret=gossip", "insecure=false", *ONE_ADDRESS)
    release.certificates = certificates

    kubectl("create", "--filename", Path(__file__).with_name("client.yaml"))
    eventually("the pod `client` reads the log", lambda: consume("client") == release.records)
    return release
