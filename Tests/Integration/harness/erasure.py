"""Erasure-coded pools, and their scrubs."""

import time
from typing import Any

from .commands import Command, delete_pool
from .disks import KIB
from .processes import TIMEOUT, wait_until

CHUNK = 64 * KIB


class Pool:
    """A pool that exists. It must become clean, and must be scrubbed, within the timeout."""

    def __init__(self, nacre: Command, name: str, timeout: float = TIMEOUT) -> None:
        self.nacre, self.name, self.timeout = nacre, name, timeout

    def groups(self) -> list[dict[str, Any]]:
        return self.nacre.json("pg", "ls-by-pool", self.name)["pg_stats"]

    def wait_until_clean(self) -> None:
        wait_until(
            f"{self.name} is clean",
            lambda: all("active+clean" in group["state"] for group in self.groups()),
            self.timeout,
        )

    def deep_scrub(self) -> list[Any]:
        """Returns the inconsistent objects."""
        self._scrub("deep-scrub", "last_deep_scrub_stamp")
        reports = [self.nacre.json("pg", "list-inconsistent", group["pgid"]) for group in self.groups()]
        return [entry for report in reports for entry in report["inconsistents"]]

    def _scrub(self, command: str, stamp: str) -> None:
        def stamps() -> list[float]:
            return [group["stat_sum"][stamp] for group in self.groups()]

        self.wait_until_clean()
        wait_until("new PGs have their first stamp, which needs no scrub", lambda: min(stamps()) > 0)
        newest = max(stamps())
        wait_until("the next scrub gets another stamp", lambda: time.time() >= newest + 1)
        self.nacre("osd", "pool", command, self.name)
        wait_until(f"{self.name} is scrubbed", lambda: min(stamps()) > newest, self.timeout)


class ErasurePool(Pool):
    """Creates a pool with k data shards and m parity shards. `admin` is the command that does so: `nacre` or `ceph`."""

    def __init__(
        self,
        nacre: Command,
        name: str,
        k: int = 2,
        m: int = 1,
        groups: int = 8,
        application: str = "rbd",
        domain: str = "osd",
        admin: Command | None = None,
    ) -> None:
        super().__init__(nacre, name)
        self.k, self.m = k, m
        admin = admin or nacre
        admin("osd", "erasure-code-profile", "set", name, f"k={k}", f"m={m}", f"crush-failure-domain={domain}")
        admin("osd", "pool", "create", name, groups, groups, "erasure", name)
        admin("osd", "pool", "application", "enable", name, application)

    def delete(self) -> None:
        delete_pool(self.nacre, self.name)
        if self.name in self.nacre.json("osd", "crush", "rule", "ls"):
            self.nacre("osd", "crush", "rule", "rm", self.name)
        self.nacre("osd", "erasure-code-profile", "rm", self.name)

    def fold(self) -> None:
        """Encodes all data for which that saves space."""
        self._scrub("scrub", "last_scrub_stamp")

    def keepers(self, name: str) -> list[int]:
        """The OSDs of an object's shards, by position."""
        return self.nacre.json("osd", "map", self.name, name)["up"]
