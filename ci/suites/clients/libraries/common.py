"""What all adapters share."""

from typing import NamedTuple

# How long a test waits for a client. The clients' own timeouts are longer, so a client that keeps retrying fails.
SECONDS_MAX = 20

# A reader that checks its position between polls, and whose last fetch does not delay its end for long.
POLL_SECONDS = 0.02
FETCH_WAIT_MS = 20


class Record(NamedTuple):
    key: bytes | None = None
    value: bytes | None = b"value"
    headers: tuple[tuple[str, bytes | None], ...] = ()
    timestamp_ms: int = 1_700_000_000_000
