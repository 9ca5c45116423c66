"""What happens to the cluster while the images are used. No fault takes more copies than the pool survives."""

import random
import time
from collections import Counter
from collections.abc import Callable

from harness.processes import FAILURES

from ..cluster import OSD, ThrashCluster, wait_strictly
from . import osds
from .filler import Filler
from .workload import Workload

# After so many seconds, an OSD that is down is marked out.
DOWN_OUT = 4


class Faults:
    """Each fault returns whether it was possible. All OSDs run between two faults."""

    def __init__(
        self, cluster: ThrashCluster, workload: Workload, rng: random.Random, log: Callable[[str], None]
    ) -> None:
        self.cluster = cluster
        self.workload = workload
        self.rng = rng
        self.log = log
        self.filler: Filler | None = None
        self.names: list[str] = []
        self.counts: Counter[str] = Counter()

    def inject(self, names: list[str], seconds: float) -> None:
        """Each round has every fault in a random order, so that a short run misses none."""
        self.names = names
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self._work(1)
            for name in self.rng.sample(names, len(names)):
                if FAULTS[name](self):
                    self.counts[name] += 1
                    self._work(self.rng.choice((0.2, 1, 2)))

    def heal(self) -> None:
        """Without the filler the data fits. So the cluster must become clean and take writes, without a command."""
        try:
            self.empty()
            osds.wait_until_clean(self.cluster)
            wait_strictly("OSD_FULL ends", lambda: "OSD_FULL" not in self.cluster.nacre.json("health")["checks"], 30)
            self.workload.write_everywhere()
        except FAILURES as failure:
            raise AssertionError(f"no healing without a command: {failure}") from failure
        self.log("the cluster is clean, and takes writes")

    def fill(self) -> bool:
        self.filler = self.filler or Filler(self.cluster, random.Random(self.rng.random()))
        while self.filler.grow():
            self._work(0.05)
        self.log(f"full, with the filler at {self.filler.position} MiB; {len(self.filler.writes)} of its writes wait")
        self.workload.verify_images()
        return True

    def empty(self) -> bool:
        if not self.filler:
            return False
        self.log("remove the filler")
        self.filler.remove()
        self.filler = None
        return True

    def kill(self) -> bool:
        return self._keep_away(1)

    def out(self) -> bool:
        """The other OSDs get its data, whether that fits or not."""
        return self._keep_away(DOWN_OUT + 4)

    def storm(self) -> bool:
        self.log("kill -9 all OSDs, and start them")
        self.cluster.kill_osds(*self.cluster.all_osds)
        self.cluster.start_osds()
        self.workload.verify_images()
        return True

    def wipe(self) -> bool:
        """An earlier failure counts until all PGs are clean. The new disk may be too small."""
        if not osds.stays_clean(self.cluster):
            self.heal()
        self._perhaps_fill()
        if not osds.stays_clean(self.cluster):
            self.heal()
        osd = self.rng.choice(self.cluster.all_osds)
        osd.capacity = osds.any_capacity(self.rng)
        self.log(f"replace {osd} by a disk of {osd.capacity}")
        osds.replace(osd)
        return True

    def scale(self) -> bool:
        """Waits for the first step of automatic pg_num. The other steps meet the next faults."""
        self.heal()
        count = len(self.cluster.pgs())
        limit = self.rng.choice([limit for limit in (6, 8, 12, 16) if abs(limit - count) > 1])
        self.log(f"pg_num is {count}, and its limits become {limit}")
        for name, value in ("pg_num_min", 1), ("pg_num_max", limit), ("pg_num_min", limit):
            self.cluster.nacre("osd", "pool", "set", self.cluster.pool, name, value)
        wait_strictly("pg_num changes", lambda: len(self.cluster.pgs()) != count, osds.CLEAN_TIMEOUT)
        return True

    def _keep_away(self, seconds: float) -> bool:
        osd = self._spare_osd()
        if not osd:
            self.heal()
            osd = wait_strictly("an OSD may stop", self._spare_osd, osds.CLEAN_TIMEOUT)
        self.log(f"kill -9 {osd}, away for at least {seconds} s")
        self.cluster.kill_osds(osd)
        self._perhaps_fill()
        self._work(seconds)
        self.log(f"start {osd}")
        osd.start()
        osd.wait_until_ready()
        self.workload.verify_images()
        return True

    def _spare_osd(self) -> OSD | None:
        candidates = self.rng.sample(self.cluster.all_osds, len(self.cluster.all_osds))
        return next((osd for osd in candidates if self.cluster.nacre.succeeds("osd", "ok-to-stop", osd.number)), None)

    def _perhaps_fill(self) -> None:
        if "fill" in self.names and self.rng.random() < 0.5:
            self.counts["fill"] += self.fill()

    def _work(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.cluster.check_daemons()
            self.workload.step()


FAULTS = {
    fault.__name__: fault
    for fault in (Faults.fill, Faults.empty, Faults.kill, Faults.out, Faults.storm, Faults.wipe, Faults.scale)
}
