"""What checks.py does with kubectl and helm. The release is `log`, in the namespace `prod`."""

import contextlib
import json
import subprocess
import tempfile
import threading
import time
from pathlib import Path

NAME = "log-seedlog"
SECONDS_MAX = 180


def run(*command: object, stdin: str = "") -> str:
    words = list(map(str, command))
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=SECONDS_MAX)
    if done.returncode:
        raise RuntimeError(f"{' '.join(words)}: {done.stdout[-2000:]}{done.stderr}")
    return done.stdout


def until(what: str, holds) -> None:
    """Waits until the condition holds. A command or a connection that fails is tried again."""
    end, failure = time.monotonic() + SECONDS_MAX, None
    while time.monotonic() < end:
        try:
            if holds():
                return
        except (RuntimeError, OSError) as error:
            failure = error
        time.sleep(0.5)
    raise TimeoutError(f"not within {SECONDS_MAX} s: {what}") from failure


def get(*arguments: str) -> dict:
    return json.loads(run("kubectl", "get", "--output", "json", *arguments))


def create(kind: str, name: str, spec: dict) -> None:
    made = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    run("kubectl", "create", "--filename", "-", stdin=json.dumps(made))


def create_volume(name: str) -> None:
    """A new volume belongs to root, and has `lost+found` as a new file system has."""
    path = tempfile.mkdtemp()
    Path(path, "lost+found").mkdir(mode=0o700)
    anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    create("PersistentVolume", name, {
        "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": path},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
    })


def upgrade(*values: str) -> None:
    run("helm", "upgrade", "--install", "log", "deploy/seedlog", "--reuse-values", "--set", ",".join(values))


def names(count: int) -> list[str]:
    return [f"{NAME}-{number}" for number in range(count)]


def seedlog(pod: str, *arguments: object, stdin: str = "") -> str:
    return run("kubectl", "exec", "--stdin", pod, "--", "/seedlog", *arguments, stdin=stdin)


def servers(pod: str, *arguments: str) -> list[dict]:
    return json.loads(seedlog(pod, "cluster", "nodes", "--output", "json", *arguments))


def wait_for_voters(count: int) -> None:
    """Waits until exactly these pods exist, are ready and vote. No container may have ended by itself."""
    run("kubectl", "rollout", "status", f"statefulset/{NAME}")

    def are_ready() -> bool:
        pods = get("pods", "--selector", "app.kubernetes.io/instance=log")["items"]
        containers = [container for pod in pods for container in pod["status"].get("containerStatuses", [])]
        assert not any(container["restartCount"] for container in containers), f"a node has ended: {containers}"
        return [container["ready"] for container in containers] == [True] * count

    def voters() -> list[str]:
        return sorted(server["name"] for server in servers(f"{NAME}-0") if server["role"] in ("leader", "voter"))

    until(f"{count} pods are ready", are_ready)
    until(f"{count} nodes vote", lambda: voters() == names(count))


@contextlib.contextmanager
def writes(records: list[str]):
    """The pod `client` appends numbers before, during and after the block, and adds them to `records`.

    `seedlog produce` ends with 0 only if each record was acknowledged.
    """
    client = subprocess.Popen(["kubectl", "exec", "--stdin", "client", "--", "/seedlog", "produce"],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True)
    ends = threading.Event()

    def send() -> None:
        with contextlib.suppress(BrokenPipeError), client.stdin:
            while not ends.wait(0.02):
                records.append(str(len(records)))
                print(records[-1], file=client.stdin, flush=True)

    def wait_for_a_new_record() -> None:
        sent = len(records)
        until("the log grows", lambda: client.poll() is not None or len(seedlog("client", "consume").split()) > sent)

    threading.Thread(target=send, daemon=True).start()
    wait_for_a_new_record()
    yield
    wait_for_a_new_record()
    ends.set()
    assert client.wait(SECONDS_MAX) == 0, "the client could not append each record"
