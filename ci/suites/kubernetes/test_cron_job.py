"""The chart's CronJob backs up the cluster to a volume."""

import json
import os

from fixtures import run
from kube import create, create_volume, eventually, kubectl
from release import NAME, metrics


def test_a_scheduled_backup_has_all_records_and_shows_in_the_metrics(tls_release, tmp_path_factory):
    directory = tmp_path_factory.mktemp("backup-")
    create_volume(directory)
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "volumeName": directory.name,
    }
    create({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": spec})

    def has_reported_success(pod: str) -> bool:
        samples = dict(line.rsplit(" ", 1) for line in metrics(pod).splitlines())
        return float(samples["seedlog_backup_success_timestamp_seconds"]) > 0

    tls_release.upgrade("backup.target=/backup/log", "backup.existingClaim=backups", "backup.schedule=* * * * *")
    eventually("a node has the report", lambda: any(map(has_reported_success, tls_release.pods)))
    kubectl("delete", f"cronjob/{NAME}-backup", "--cascade=foreground")
    tls_release.upgrade("backup.target=")

    verified = json.loads(run(os.environ["SEEDLOG"], "backup", "verify", directory / "log", "--output=json"))
    [topic] = [topic for topic in verified["topics"] if topic["name"] == "default"]
    assert topic["partitions"] == [{"records": [{"first_offset": 0, "next_offset": len(tls_release.records)}]}]
