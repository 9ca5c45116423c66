"""Erasure-coded pools."""

import time

from .disks import KIB
from .processes import wait_until

CHUNK = 64 * KIB


class ErasurePool:
    """Creates a pool with k data shards and m parity shards. `admin` is the command that does so: `nacre` or `ceph`."""

    def __init__(self, nacre, name, k=2, m=1, groups=8, application="rbd", domain="osd", admin=None):
        self.nacre, self.name, self.k, self.m = nacre, name, k, m
        admin = admin or nacre
        admin("osd", "erasure-code-profile", "set", name, f"k={k}", f"m={m}", f"crush-failure-domain={domain}")
        admin("osd", "pool", "create", name, groups, groups, "erasure", name)
        admin("osd", "pool", "application", "enable", name, application)

    def delete(self):
        self.nacre("osd", "pool", "delete", self.name, self.name, "--yes-i-really-really-mean-it")
        if self.name in self.nacre.json("osd", "crush", "rule", "ls"):
            self.nacre("osd", "crush", "rule", "rm", self.name)
        self.nacre("osd", "erasure-code-profile", "rm", self.name)

    def groups(self):
        return self.nacre.json("pg", "ls-by-pool", self.name)["pg_stats"]

    def wait_until_clean(self):
        wait_until(f"{self.name} is clean", lambda: all("active+clean" in group["state"] for group in self.groups()))

    def fold(self):
        """Encodes all data for which that saves space."""
        self._scrub("scrub", "last_scrub_stamp")

    def deep_scrub(self):
        """Returns the inconsistent objects."""
        self._scrub("deep-scrub", "last_deep_scrub_stamp")
        reports = [self.nacre.json("pg", "list-inconsistent", group["pgid"]) for group in self.groups()]
        return [entry for report in reports for entry in report["inconsistents"]]

    def _scrub(self, command, stamp):
        def stamps():
            return [group["stat_sum"][stamp] for group in self.groups()]

        self.wait_until_clean()
        wait_until("new PGs have their first stamp, which needs no scrub", lambda: min(stamps()) > 0)
        newest = max(stamps())
        wait_until("the next scrub gets another stamp", lambda: time.time() >= newest + 1)
        self.nacre("osd", "pool", command, self.name)
        wait_until(f"{self.name} is scrubbed", lambda: min(stamps()) > newest)

    def keepers(self, name):
        """The OSDs of an object's shards, by position."""
        return self.nacre.json("osd", "map", self.name, name)["up"]
