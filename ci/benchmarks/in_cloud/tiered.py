"""The replay of a quiet partition whose records are only in a bucket."""

import os
import tempfile
import time
from pathlib import Path

from beside_kafka.systems import System, Topic
from fixtures import cloud
from fixtures.bucket import s3_server
from fixtures.bucket_proxy import proxy_of
from fixtures.tiering import EVICT_ALL, TieredCluster

from . import replay

BUCKET_LATENCY_SECONDS = 0.05


def replays(layout: replay.Layout, rounds: int) -> list[replay.Replay]:
    with (
        tempfile.TemporaryDirectory() as directory,
        s3_server(Path(directory), "archive") as server,
        proxy_of(server, lambda _: time.sleep(BUCKET_LATENCY_SECONDS)) as proxy,
        cloud.on_volumes(TieredCluster(3, proxy, "s3://archive/tier")) as cluster,
        Topic(System(os.environ["SEEDLOG"], cluster), 1 + layout.others) as topic,
    ):
        replay.fill(topic, layout)
        cluster.seedlog("topic", "set", topic.name, *EVICT_ALL, "--yes")
        cluster.wait_until_evicted(topic.name)

        results = []
        for _ in range(rounds):
            # A restart empties the caches of objects.
            cluster.kill()
            cluster.start()
            results.append(replay.replay(topic, layout))
        return results
