"""Clients reach the nodes at each kind of address, with and without TLS."""

import pytest

from fixtures import run
from kcat import assert_kcat_works
from kube import get
from release import FIRST_POD, LB_DOMAIN, NAME, ONE_ADDRESS, POD_DOMAIN, SERVICE_ADDRESS, SERVICE_PER_POD, cluster_nodes


class TestPlaintext:
    def test_helm_test(self, release):
        run("helm", "test", "log")

    def test_pod_names(self, release):
        release.upgrade("service.lb=false")

        assert_kcat_works(release, f"{NAME}:8400", release.addresses(POD_DOMAIN))

    @pytest.mark.parametrize("host", [f"{FIRST_POD}.{LB_DOMAIN}", NAME])
    def test_service_per_pod(self, release, host):
        release.upgrade(*SERVICE_PER_POD)

        assert_kcat_works(release, f"{host}:8400", release.addresses(LB_DOMAIN))


class TestTls:
    def test_helm_test(self, tls_release):
        run("helm", "test", "log")

    def test_acl_model_equals_that_of_certs_init(self, tls_release, certificates):
        assert get("configmap", f"{NAME}-acl")["data"]["model.conf"] == (certificates / "model.conf").read_text()

    def test_one_address(self, tls_release):
        tls_release.upgrade(*ONE_ADDRESS)

        assert_kcat_works(tls_release, SERVICE_ADDRESS, [SERVICE_ADDRESS])
        tls_release.assert_log_is_complete()

    @pytest.mark.parametrize(("host", "domain"), [(f"{FIRST_POD}.{LB_DOMAIN}", LB_DOMAIN), (NAME, POD_DOMAIN)])
    def test_advertised_addresses_depend_on_the_bootstrap_host(self, tls_release, host, domain):
        tls_release.upgrade(*SERVICE_PER_POD)
        expected = tls_release.addresses(domain)

        nodes = cluster_nodes("client", f"--addr={host}:8400")
        assert sorted(node["rpc_addr"] for node in nodes) == expected
        assert_kcat_works(tls_release, f"{host}:8400", expected)
