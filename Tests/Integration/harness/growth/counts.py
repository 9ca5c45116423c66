"""The work of OSDs and of a backup target, in counts that do not depend on load."""

import os
import re
import signal
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from ..cluster import Cluster
from ..processes import Process, wait_until

# Keys are those that the stores have visited in scans. Those of objects include the index of images.
REQUESTS, OBJECT_KEYS, OMAP_KEYS, TARGET_KIB = COUNTS = ("requests", "keys of objects", "keys of omaps", "target KiB")
REPORT = re.compile(
    r"^work osd\.\d+: (\d+) requests, (\d+) keys of objects, (\d+) keys of omaps; "
    r"epoch (\d+), (\d+) snapshots to trim\n",
    re.MULTILINE,
)
QUIET_SECONDS = 3


def ask(clusters: list[Cluster]) -> list[list[int]]:
    """The numbers in the line that each OSD prints after SIGUSR1."""
    osds = [cluster.daemons[f"osd.{number}"] for cluster in clusters for number in cluster.osds]
    starts = [len(osd.output) for osd in osds]
    for osd in osds:
        osd.child.send_signal(signal.SIGUSR1)

    def answer(osd: Process, start: int) -> list[int]:
        found = wait_until(f"{osd.name} reports its work", lambda: REPORT.search(osd.output, start))
        return [int(number) for number in found.groups()]

    return [answer(osd, start) for osd, start in zip(osds, starts, strict=True)]


class Meter:
    """Counts for clusters without other clients, and for a target in a directory."""

    def __init__(self, cluster: Cluster, target: Path) -> None:
        self.clusters, self.target = [cluster], target

    def totals(self) -> Counter[str]:
        """The work of all OSDs so far."""
        reports = ask(self.clusters)
        return Counter({name: sum(report[index] for report in reports) for index, name in enumerate(COUNTS[:3])})

    def wait_until_trimmed(self) -> None:
        first = self.clusters[:1]
        epoch = first[0].nacre.json("osd", "stat")["epoch"]
        wait_until("the OSDs have trimmed", lambda: all(known >= epoch and not left for *_, known, left in ask(first)))

    def wait_until_quiet(self) -> None:
        """For jobs that do not say when they are done."""

        def is_quiet() -> bool:
            before = self.totals()
            time.sleep(QUIET_SECONDS)
            return self.totals() == before

        wait_until("the OSDs get no more requests", is_quiet, 600)

    def measure(self, work: Callable[[], object], before: Counter[str]) -> tuple[Counter[str], Counter[str]]:
        """What the work costs, and the totals after it. A file of the target counts if it is written or read."""
        for path in self._files():
            os.utime(path, ns=(0, path.stat().st_mtime_ns))
        work()
        after = self.totals()
        cost = after - before
        cost[TARGET_KIB] = sum(each.st_size for each in map(Path.stat, self._files()) if each.st_atime_ns) // 1024
        return cost, after

    def _files(self) -> list[Path]:
        return [path for path in self.target.rglob("*") if path.is_file()]
