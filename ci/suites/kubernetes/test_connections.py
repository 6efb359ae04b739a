"""Clients reach the nodes at each kind of address, with and without TLS."""

import json

import pytest

from fixtures import run
from java import brokers_without_server_name
from kcat import assert_kcat_works
from kube import eventually, get, kubectl
from release import (
    EXTERNAL_ADDRESS,
    EXTERNAL_SERVICE,
    FIRST_POD,
    LB_DOMAIN,
    NAME,
    ONE_ADDRESS,
    POD_DOMAIN,
    SERVICE_ADDRESS,
    SERVICE_PER_POD,
    Release,
    cluster_nodes,
)


def assert_java_learns(release: Release, service: str, brokers: list[str]) -> None:
    eventually(
        f"a client without a server name learns {brokers} at {service}",
        lambda: brokers_without_server_name(service, release.certificates) == brokers,
    )


class TestPlaintext:
    def test_helm_test(self, release):
        run("helm", "test", "log")

    def test_pod_names(self, release):
        release.upgrade("service.lb=false")

        assert_kcat_works(release, f"{NAME}:8400", release.addresses(POD_DOMAIN))

    @pytest.mark.parametrize(("host", "domain"), [(f"{FIRST_POD}.{LB_DOMAIN}", LB_DOMAIN), (NAME, POD_DOMAIN)])
    def test_service_per_pod(self, release, host, domain):
        release.upgrade(*SERVICE_PER_POD)

        assert_kcat_works(release, f"{host}:8400", release.addresses(domain))


class TestTls:
    def test_helm_test(self, tls_release):
        run("helm", "test", "log")

    def test_acl_model_equals_that_of_certs_init(self, tls_release, certificates):
        assert get("configmap", f"{NAME}-acl")["data"]["model.conf"] == (certificates / "model.conf").read_text()

    def test_one_address(self, tls_release):
        tls_release.upgrade(*ONE_ADDRESS)

        assert_kcat_works(tls_release, SERVICE_ADDRESS, [SERVICE_ADDRESS])
        tls_release.assert_log_is_complete()

    def test_external_service(self, tls_release):
        tls_release.upgrade(*EXTERNAL_SERVICE)

        assert_kcat_works(tls_release, EXTERNAL_ADDRESS, [EXTERNAL_ADDRESS])
        assert_java_learns(tls_release, f"{NAME}-external", [EXTERNAL_ADDRESS])
        assert_java_learns(tls_release, NAME, tls_release.addresses(POD_DOMAIN))

    @pytest.mark.parametrize(("service", "domain"), [(FIRST_POD, LB_DOMAIN), (NAME, POD_DOMAIN)])
    def test_advertised_addresses_depend_on_the_service(self, tls_release, service, domain):
        tls_release.upgrade(*SERVICE_PER_POD)
        expected = tls_release.addresses(domain)
        host = f"{service}.{LB_DOMAIN}"

        nodes = cluster_nodes("client", f"--addr={host}:8400")
        assert sorted(node["rpc_addr"] for node in nodes) == expected
        assert_kcat_works(tls_release, f"{host}:8400", expected)
        assert_java_learns(tls_release, service, expected)

    def test_load_balancers_work_while_only_some_pods_have_the_external_port(self, tls_release):
        def replace_pods_from(number: int) -> None:
            strategy = {"updateStrategy": {"rollingUpdate": {"partition": number}}}
            kubectl("patch", "statefulset", NAME, "--patch", json.dumps({"spec": strategy}))

        tls_release.upgrade(*SERVICE_PER_POD, "service.singlePort=true")
        external = tls_release.addresses(LB_DOMAIN)
        assert_java_learns(tls_release, NAME, external)

        replace_pods_from(2)
        tls_release.upgrade("service.singlePort=false")
        arguments = [get("pod", pod)["spec"]["containers"][0]["args"] for pod in tls_release.pods]
        assert ["--external-port=8403" in flags for flags in arguments] == [False, False, True]
        for pod in tls_release.pods:
            assert_java_learns(tls_release, pod, external)
        assert_kcat_works(tls_release, external[0], external)

        replace_pods_from(0)
        tls_release.wait_until_ready()
        assert_java_learns(tls_release, NAME, tls_release.addresses(POD_DOMAIN))
