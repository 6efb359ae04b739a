"""A producer that writes while a test disrupts the cluster."""

import contextlib
import subprocess
import threading

from fixtures import running
from kube import SECONDS_MAX, eventually
from release import Release, consume


@contextlib.contextmanager
def producing(release: Release):
    """The pod `client` appends records before, during and after the block. All of them must be acknowledged."""
    command = ["kubectl", "exec", "--stdin", "client", "--", "/seedlog", "produce"]
    stop = threading.Event()

    def send() -> None:
        with contextlib.suppress(BrokenPipeError), producer.stdin:
            while not stop.wait(0.02):
                print(release.next_record(), file=producer.stdin, flush=True)

    def wait_for_progress() -> None:
        sent = len(release.records)
        eventually("the log grows", lambda: producer.poll() is not None or len(consume("client")) > sent)

    with running(*command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as producer:
        threading.Thread(target=send, daemon=True).start()
        try:
            wait_for_progress()
            yield
            wait_for_progress()
        finally:
            stop.set()

        assert producer.wait(SECONDS_MAX) == 0, "not every record was acknowledged"
