"""Compares the space of copies.

No command shows what one copy of a PG takes. So a disk is replaced, and is refilled from the other copies. The new
copies must take about the space of the lost ones. If they take less, the lost ones were inflated. On the other OSDs,
inflated copies show when a deep scrub lets them share their blocks again.
"""

from collections.abc import Callable

from harness.space import pack_promptly

from ..cluster import OSD, ThrashCluster, wait_strictly
from . import osds
from .connection import KIB, MIB

LARGEST_RATIO = 1.15
UNIT = 64 * KIB
# Seconds in which PGs must become clean, and moved copies must be removed.
REST_TIMEOUT = 220


class SpaceCheck:
    """The cluster must be idle."""

    def __init__(self, cluster: ThrashCluster, log: Callable[[str], None]) -> None:
        self.cluster = cluster
        self.log = log
        self.space: dict[OSD, int] = {}

    def refill(self) -> None:
        """Replaces the OSD with the most data."""
        before = measure(self.cluster)
        osd = max(before, key=lambda osd: before[osd])
        osds.replace(osd)
        self.space = measure(self.cluster)
        # A purge removes upmap items, so some new copies may be on other OSDs.
        growth = sum(self.space.values()) - sum(before.values())
        self._compare(osd, before[osd], before[osd] + growth, "a refill")

    def compare_scrubbed(self) -> None:
        """Compares the stopped OSDs with their state after the last refill."""
        for osd, old in self.space.items():
            self._compare(osd, old, allocated_bytes(osd), "a deep scrub")

    def _compare(self, osd: OSD, old: int, new: int, event: str) -> None:
        text = f"the copies of {osd} took {old / MIB:.1f} MiB, and take {new / MIB:.1f} MiB after {event}"
        if max(old, new) > LARGEST_RATIO * min(old, new):
            raise AssertionError(f"unequal space: {text}")
        self.log(text)


def measure(cluster: ThrashCluster) -> dict[OSD, int]:
    """Stops the OSDs meanwhile, because a running store also counts units that wait to be freed."""
    # Recovery packs new copies at once, so the old ones must be packed too.
    pack_promptly(cluster)
    wait_strictly("PGs are clean and the used space is steady", lambda: is_at_rest(cluster), REST_TIMEOUT)
    cluster.finish_compression()
    cluster.stop_osds()
    space = {osd: allocated_bytes(osd) for osd in cluster.all_osds}
    cluster.start_osds()
    osds.wait_until_clean(cluster)
    return space


def is_at_rest(cluster: ThrashCluster) -> bool:
    """Copies that have moved are removed only after their PG is clean."""

    def used() -> list[int]:
        return [node["kb_used"] for node in cluster.nacre.json("osd", "df")["nodes"]]

    before = used()
    return osds.stays_clean(cluster) and osds.stays_clean(cluster) and used() == before


def allocated_bytes(osd: OSD) -> int:
    return int(osd.cluster.nacre.json("osd", "store", "stat", osd.directory)["contents"]["units"]) * UNIT
