"""kcat, which runs outside the pods but resolves names as they do."""

import json
from pathlib import Path

from fixtures import run
from kube import eventually
from release import Release

RESOLVER = Path(__file__).with_name("resolv.conf")
WITH_POD_RESOLVER = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', RESOLVER]


def assert_kcat_works(release: Release, bootstrap: str, brokers: list[str]) -> None:
    """kcat discovers exactly these brokers, appends a record, and reads the whole log."""
    kcat = [*WITH_POD_RESOLVER, "kcat", "-b", bootstrap, "-t", "default"]
    if release.certificates:
        kcat += [
            "-Xsecurity.protocol=ssl",
            f"-Xssl.ca.location={release.certificates}/ca.pem",
            f"-Xssl.certificate.location={release.certificates}/root-client.pem",
            f"-Xssl.key.location={release.certificates}/root-client-key.pem",
        ]

    def discovered() -> list[str]:
        metadata = json.loads(run(*kcat, "-L", "-J"))
        return sorted(broker["name"] for broker in metadata["brokers"])

    eventually(f"kcat discovers {brokers} at {bootstrap}", lambda: discovered() == brokers)

    run(*kcat, "-P", "-Xenable.idempotence=true", input=release.next_record())
    assert run(*kcat, "-C", "-q", "-c", len(release.records)).split() == release.records
