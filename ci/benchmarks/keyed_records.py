"""Millions of records with keys. They are copies of one block of lines, so Python does no work for each record."""

import random
import subprocess

from fixtures import SeedlogCluster, running

BLOCK_RECORDS = 100_000
VALUE_BYTES = 100
# Each copy of the block has its number in place of this text.
BLOCK_NUMBER = "####"


class KeyedRecords:
    """About `count` records. Each block updates `keys_per_block` keys in random order: the same keys, or new ones."""

    def __init__(self, count: float, keys_per_block: int, shares_keys: bool):
        self.blocks = max(1, round(count / BLOCK_RECORDS))
        self.count = self.blocks * BLOCK_RECORDS

        generator = random.Random(0)
        prefix = "key" if shares_keys else BLOCK_NUMBER
        keys = [f"{prefix}-{number % keys_per_block:05}" for number in range(BLOCK_RECORDS)]
        generator.shuffle(keys)

        random_bytes = (VALUE_BYTES - len(BLOCK_NUMBER)) // 2
        lines = (f"{key} {BLOCK_NUMBER}{generator.randbytes(random_bytes).hex()}\n" for key in keys)
        self.template = "".join(lines)
        self.bytes = self.blocks * len(self.template)

    def block(self, number: int) -> str:
        return self.template.replace(BLOCK_NUMBER, f"{number:04}")

    def last_values(self) -> dict[str, str]:
        """The last value of each key of the last block."""
        return dict(line.split() for line in self.block(self.blocks - 1).splitlines())

    def write(self, cluster: SeedlogCluster, topic: str) -> None:
        command = ["kcat", "-P", "-b", cluster.brokers, "-t", topic, "-K", " ", "-X", "enable.idempotence=true"]
        with running(*command, stdin=subprocess.PIPE) as producer:
            for number in range(self.blocks):
                producer.stdin.write(self.block(number).encode())
            producer.stdin.close()
            assert producer.wait() == 0, "kcat has failed"
