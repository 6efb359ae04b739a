"""While a client writes, pods come and go. Afterwards the log must contain each record exactly once."""

import re

import pytest

from fixtures import run
from kube import eventually, get, kubectl
from producer import producing
from release import FIRST_POD, ONE_ADDRESS, SERVICE_PER_POD, cluster_nodes, metrics, seedlog


def cluster_id(pod: str) -> str:
    return re.search('seedlog_node_info{.*cluster_id="([0-9a-f]{32})"', metrics(pod))[1]


def pod_uids(pods: list[str]) -> set[str]:
    return {get("pod", pod)["metadata"]["uid"] for pod in pods}


def test_deleted_leader_exits_cleanly(tls_release):
    tls_release.upgrade(*ONE_ADDRESS)

    with producing(tls_release):
        [leader] = [node["name"] for node in cluster_nodes(FIRST_POD) if node["role"] == "leader"]

        # A finalizer keeps the pod's object until its exit status has been read.
        kubectl("patch", "pod", leader, "--patch", '{"metadata": {"finalizers": ["seedlog/test"]}}')
        kubectl("delete", "pod", leader, "--wait=false")
        eventually("the leader exits with code 0", lambda: get("pod", leader)["status"]["phase"] == "Succeeded")

        kubectl("patch", "pod", leader, "--patch", '{"metadata": {"finalizers": null}}')
        tls_release.wait_until_ready()

    tls_release.assert_log_is_complete()


def test_rolling_restart_adds_a_service_per_pod(tls_release):
    tls_release.upgrade(*ONE_ADDRESS)
    original_pods = pod_uids(tls_release.pods)

    with producing(tls_release):
        tls_release.upgrade(*SERVICE_PER_POD)

    assert original_pods.isdisjoint(pod_uids(tls_release.pods))
    tls_release.assert_log_is_complete()
    tls_release.assert_service_per_pod()


def test_an_upgrade_is_refused_while_a_pod_is_down(tls_release):
    [machine] = [node["metadata"]["name"] for node in get("nodes")["items"]]
    kubectl("cordon", machine)
    kubectl("delete", "pod", FIRST_POD)
    with pytest.raises(RuntimeError, match=f"{FIRST_POD} is not ready") as refusal:
        tls_release.apply("podAnnotations.change=refused")

    # With the override, Kubernetes does what the check prevents.
    tls_release.apply("podAnnotations.change=forced", re.search(r"forceRevision=\d+", str(refusal.value))[0])
    eventually("a second pod is down", lambda: get("pod", tls_release.pods[-1])["status"]["phase"] == "Pending")
    with pytest.raises(RuntimeError, match="is not ready"):
        tls_release.apply("podAnnotations.change=refused-again")

    run("helm", "rollback", "log")
    kubectl("uncordon", machine)
    tls_release.wait_until_ready()
    tls_release.assert_log_is_complete()


def test_first_pod_rejoins_after_losing_its_volume(tls_release):
    claim = f"data-{FIRST_POD}"
    lost_volume = get("pvc", claim)["spec"]["volumeName"]
    original_id = cluster_id(FIRST_POD)

    with producing(tls_release):
        kubectl("delete", "pvc", claim, "--wait=false")
        kubectl("delete", "pod", FIRST_POD)
        tls_release.wait_until_ready()

    assert get("pvc", claim)["spec"]["volumeName"] != lost_volume
    assert {cluster_id(pod) for pod in tls_release.pods} == {original_id}
    tls_release.assert_log_is_complete()


def test_scaling_to_five_pods_and_back(tls_release):
    tls_release.upgrade(*SERVICE_PER_POD)
    original_pods = pod_uids(tls_release.pods)

    with producing(tls_release):
        tls_release.scale(5)

    assert original_pods < pod_uids(tls_release.pods), "scaling must not restart pods"
    tls_release.assert_log_is_complete()
    tls_release.assert_service_per_pod()

    added_pods = tls_release.pods[3:]
    with producing(tls_release):
        for pod in reversed(added_pods):
            seedlog(FIRST_POD, "cluster", "remove", pod, "--yes")
        tls_release.scale(3)
        kubectl("delete", "pvc", *(f"data-{pod}" for pod in added_pods))

    tls_release.assert_log_is_complete()
    tls_release.assert_service_per_pod()
