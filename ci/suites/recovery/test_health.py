"""While the cluster is healthy and its nodes are ready, the operator may restart the next one."""

import urllib.error

from fixtures import SeedlogCluster, run, until
from fixtures.seedlog_cluster import STABLE_LEADER


def test_two_voters_are_a_problem():
    with SeedlogCluster(2, [STABLE_LEADER]) as cluster:
        status = cluster.try_seedlog("status")
        assert status.returncode == 1
        assert b"only two voters" in status.stdout


def test_a_node_whose_certificate_cannot_call_its_peers_is_never_ready():
    with SeedlogCluster(3, ["--heartbeat-ms=300"], policy="") as cluster:
        leader = cluster.wait_until_ready()
        node = next(node for node in cluster.nodes if node is not leader)
        certs = cluster.certs
        extensions = ["basicConstraints=CA:FALSE", "extendedKeyUsage=serverAuth", "subjectAltName=IP:127.0.0.1"]
        command = ["openssl", "req", "-x509", "-new", "-subj", "/CN=server", "-key", certs / "server-key.pem"]
        command += ["-CA", certs / "ca.pem", "-CAkey", certs / "ca-key.pem", "-out", certs / "server.pem"]
        run(*command, *(f"-addext={extension}" for extension in extensions))

        def knows_the_cause() -> bool:
            try:
                node.http("/readyz")
            except urllib.error.HTTPError as error:
                return b"LEADER_UNREACHABLE" in error.read()
            except OSError:
                return False
            raise AssertionError("the node is ready")

        until("the status warns", lambda: b"would not work after a restart" in cluster.try_seedlog("status").stdout, 20)
        node.kill()
        node.start()
        until("the node says why it is not ready", knows_the_cause)
