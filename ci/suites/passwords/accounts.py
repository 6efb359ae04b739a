"""Users that are set up with seedlog's own commands."""

import secrets
from dataclasses import dataclass
from typing import Self

from fixtures import SeedlogCluster


@dataclass(frozen=True)
class Account:
    """A user who may write and read one topic, and join one group."""

    cluster: SeedlogCluster
    user: str
    password: str
    topic: str
    group: str

    @classmethod
    def create(cls, cluster: SeedlogCluster, user: str) -> Self:
        account = cls(cluster, user, secrets.token_hex(12), topic=f"{user}.orders", group=f"{user}-group")
        cluster.seedlog("user", "add", user, "--password-stdin", input=account.password.encode())
        cluster.seedlog("acl", "allow", user, "--produce", "--topic", account.topic)
        cluster.seedlog("acl", "allow", user, "--consume", "--topic", f"{user}.*", "--group", account.group)
        cluster.seedlog("topic", "create", account.topic, "--partitions=3")
        return account
