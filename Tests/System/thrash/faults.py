"""The random faults of a standard run."""

import functools
import heapq
import itertools
import random
import shutil
import time
from collections import Counter
from collections.abc import Callable

import pytest

from .clients import Fio, ModelClient
from .cluster import OSD, ThrashCluster, wait_strictly

# Seconds for which a client may get no reply: a grace of 6, a lease of 5, and peering on a busy machine.
LONGEST_STALL = 40
# Seconds in which all PGs must be clean after the last fault.
CLEAN_TIMEOUT = 180


class Thrasher:
    """Injects faults, and undoes them from timers, so that they overlap. Each fault returns whether it was possible.

    No fault takes the last copy of any data. `erasure` has k and m of an erasure-coded pool.
    """

    def __init__(
        self,
        cluster: ThrashCluster,
        fio: Fio,
        model: ModelClient,
        rng: random.Random,
        log: Callable[[str], None],
        erasure: tuple[int, int] | None,
    ) -> None:
        self.cluster = cluster
        self.osds = cluster.all_osds
        self.fio = fio
        self.model = model
        self.rng = rng
        self.log = log
        self.erasure = erasure
        self.counts: Counter[str] = Counter()
        # A heap of deadlines, sequence numbers and actions.
        self._timers: list[tuple[float, int, Callable[[], None]]] = []
        self._sequence = itertools.count()
        self._last_check = self._last_expected_outage = time.monotonic()
        # Clients may wait until these OSDs are ready again.
        self._killed_together: set[OSD] = set()

    def inject_one_of(self, names: list[str]) -> None:
        self.inject(self.rng.choices(names, [FAULTS[name][0] for name in names])[0])

    def inject(self, name: str) -> None:
        if FAULTS[name][1](self):
            self.counts[name] += 1

    def check_processes(self) -> None:
        """No daemon has crashed, no client has failed, and requests are served unless an outage is expected."""
        self.cluster.check_daemons()
        self.model.check()
        self.fio.check()
        now = time.monotonic()
        self._killed_together = {osd for osd in self._killed_together if not (osd.is_responsive and osd.is_ready())}
        # If this process has not run for a while, the whole machine may have been paused.
        if self._killed_together or not self.cluster.monitor.is_running or now - self._last_check > 5:
            self._last_expected_outage = now
        self._last_check = now
        if now - self._last_expected_outage > LONGEST_STALL:
            stalled = self.model.stalled_seconds
            assert stalled <= LONGEST_STALL, f"no request was answered for {stalled} s, and the cluster should serve"

    def run_timers(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while True:
            self.check_processes()
            while self._timers and self._timers[0][0] <= time.monotonic():
                heapq.heappop(self._timers)[2]()
            if time.monotonic() >= end:
                return
            time.sleep(0.05)

    def _after(self, seconds: float, action: Callable[[], None]) -> None:
        heapq.heappush(self._timers, (time.monotonic() + seconds, next(self._sequence), action))

    # Selecting OSDs

    def _ready_osds(self) -> list[OSD]:
        """A new OSD counts only when a timer has read its number."""
        return [osd for osd in self.osds if osd.number is not None and osd.is_responsive and osd.is_ready()]

    def _may_stop(self, osd: OSD) -> bool:
        """Asks the cluster about this OSD together with those that are already killed or suspended."""
        numbers = {other.number for other in self.osds if other is osd or not other.is_responsive}
        existing = [number for number in self.cluster.nacre.json("osd", "ls") if number in numbers]
        result = self.cluster.nacre.attempt("osd", "ok-to-stop", *existing)
        if result.returncode:
            self.log(f"  {osd} may not stop: {(result.stdout + result.stderr).strip()}")
        return result.returncode == 0

    def _stoppable_osd(self) -> OSD | None:
        ready = self._ready_osds()
        if not ready or not self.cluster.monitor.is_running:
            return None
        osd = self.rng.choice(ready)
        return osd if self._may_stop(osd) else None

    def _may_lose_weight(self, osd: OSD) -> bool:
        """Enough other OSDs must be in with their whole weight. Otherwise CRUSH finds too few for some PGs."""
        size = sum(self.erasure) if self.erasure else 3
        return sum(other is not osd and not other.is_out and other.weight == 1 for other in self.osds) >= size

    # Faults

    def _revive(self, osd: OSD) -> None:
        if osd.process.is_running:
            return
        self.log(f"start {osd} in the directory {osd.name}")
        osd.start()

    def kill(self) -> bool:
        osd = self._stoppable_osd()
        if osd is None:
            return False
        delay = self.rng.choice((0, 0.3, 1, 3, 8, 12, 26))
        self.log(f"kill -9 {osd}, down for {delay} s")
        self.cluster.kill_osds(osd)
        self._after(delay, functools.partial(self._revive, osd))
        return True

    def kill_twice(self) -> bool:
        """Kills an OSD again while it starts, peers or recovers."""
        osd = self._stoppable_osd()
        if osd is None:
            return False
        times = self.rng.choice((2, 2, 3))
        self.log(f"kill -9 {osd}, {times} times")
        self._kill_repeatedly(osd, times)
        return True

    def _kill_repeatedly(self, osd: OSD, times: int) -> None:
        def restart() -> None:
            self._revive(osd)
            if times > 1:
                self._after(self.rng.choice((0.2, 0.5, 1, 2, 4)), kill_again)

        def kill_again() -> None:
            if not osd.is_responsive:
                return
            if osd.number is None or not self.cluster.monitor.is_running or not self._may_stop(osd):
                self._after(1, kill_again)
                return
            self.log(f"kill -9 {osd} again")
            self._kill_repeatedly(osd, times - 1)

        self.cluster.kill_osds(osd)
        self._after(self.rng.uniform(0, 2), restart)

    def storm(self) -> bool:
        """Kills several OSDs without `ok-to-stop`. Their disks stay, so clients may wait but lose nothing."""
        ready = self._ready_osds()
        if len(ready) < 2:
            return False
        osds = self.rng.sample(ready, self.rng.randint(2, len(ready)))
        self.log(f"kill -9 {', '.join(map(str, osds))} at once")
        self.cluster.kill_osds(*osds)
        self._killed_together.update(osds)
        for osd in osds:
            self._after(self.rng.uniform(0, 5), functools.partial(self._revive, osd))
        return True

    def stop(self) -> bool:
        osd = self._stoppable_osd()
        if osd is None:
            return False
        delay = self.rng.choice((0.5, 2, 5, 7, 9, 13, 18))
        self.log(f"SIGSTOP {osd} for {delay} s")
        osd.process.suspend()
        osd.is_suspended = True
        self._after(delay, functools.partial(self._resume, osd))
        return True

    def _resume(self, osd: OSD) -> None:
        self.log(f"SIGCONT {osd}")
        osd.process.resume()
        osd.is_suspended = False

    def mark_out(self) -> bool:
        osds = [osd for osd in self.osds if not osd.is_out and osd.number is not None]
        if len(osds) < len(self.osds) or not self.cluster.monitor.is_running:
            return False
        osd = self.rng.choice(osds)
        if not self._may_lose_weight(osd):
            return False
        number = osd.number
        self.log(f"out {osd}")
        self.cluster.nacre("osd", "out", number)
        osd.is_out = True

        def undo() -> None:
            if osd.number != number:
                return
            if not self.cluster.monitor.is_running:
                self._after(1, undo)
                return
            self.log(f"in {osd}")
            self.cluster.nacre("osd", "in", number)
            osd.is_out = False

        self._after(self.rng.choice((0.5, 3, 10, 20)), undo)
        return True

    def mark_down(self) -> bool:
        """The OSDs keep running, and boot again by themselves."""
        ready = self._ready_osds()
        if not ready or not self.cluster.monitor.is_running:
            return False
        osds = self.rng.sample(ready, self.rng.randint(1, min(3, len(ready))))
        self.log(f"down {', '.join(map(str, osds))}")
        self.cluster.nacre("osd", "down", *[osd.number for osd in osds])
        self._last_expected_outage = time.monotonic()
        return True

    def wipe(self) -> bool:
        """A disk fails for good. The other OSDs must recover its data."""
        if self.erasure:
            return self._wipe_several(self.erasure[1])
        if not self.cluster.monitor.is_running:
            return False
        # An inactive or recovering PG may need objects that only this disk has, even outside its acting set.
        states = [pg["state"].split("+") for pg in self.cluster.pgs()]
        if any("active" not in state or "recovering" in state for state in states):
            return False
        osd = self._stoppable_osd()
        if osd is None:
            return False
        self.log(f"kill -9 {osd}, and its disk is gone")
        self._replace_disk(osd, self.rng.choice((0, 1, 4)))
        return True

    def _wipe_several(self, count: int) -> bool:
        """Several disks fail together. This first waits until all earlier failures are repaired."""
        while self._timers or len(self._ready_osds()) < len(self.osds):
            self.run_timers(0.2)
        self.wait_until_clean(CLEAN_TIMEOUT, "before disks are wiped")
        osds = self.rng.sample(self.osds, count)
        self.log(f"kill -9 {', '.join(map(str, osds))} at once, and their disks are gone")
        self.cluster.kill_osds(*osds)
        for osd in osds:
            self._replace_disk(osd, self.rng.choice((0, 1, 4)))
        return True

    def fold(self) -> bool:
        """A scrub encodes all objects while the next faults begin."""
        if not self.cluster.monitor.is_running:
            return False
        result = self.cluster.nacre.attempt("osd", "pool", "scrub", self.cluster.pool)
        self.log(f"scrub of the pool: {(result.stdout + result.stderr).strip()}")
        return result.returncode == 0

    def recompress(self) -> bool:
        if not self.cluster.monitor.is_running:
            return False
        settings = {
            "mode": ("none", "force", "force"),
            "algorithm": ("lz4", "zstd"),
            "required_ratio": ("0.4", "0.875"),
        }
        name = self.rng.choice(list(settings))
        value = self.rng.choice(settings[name])
        self.log(f"compression_{name} becomes {value}")
        return self.cluster.nacre.succeeds("osd", "pool", "set", self.cluster.pool, f"compression_{name}", value)

    def destroy(self) -> bool:
        """Replaces a disk as an administrator does: marks it out, and waits for `safe-to-destroy`."""
        if (
            len(self._ready_osds()) < len(self.osds)
            or any(osd.is_out for osd in self.osds)
            or not self.cluster.monitor.is_running
        ):
            return False
        osd = self.rng.choice(self.osds)
        if not self._may_lose_weight(osd):
            return False
        number = osd.number
        self.log(f"out {osd}, to be destroyed when that is safe")
        self.cluster.nacre("osd", "out", number)
        osd.is_out = True
        deadline = time.monotonic() + 60

        def destroy_if_safe() -> None:
            if osd.number != number:
                return  # Another fault has wiped it.
            if not osd.is_responsive or not self.cluster.monitor.is_running:
                self._after(1, destroy_if_safe)
                return
            if self.cluster.nacre.succeeds("osd", "safe-to-destroy", osd.number):
                self.log(f"safe to destroy: kill -9 {osd}, and its disk is gone")
                self._replace_disk(osd, 0)
            elif time.monotonic() > deadline:
                self.log(f"in {osd}: not safe to destroy after 60 s")
                self.cluster.nacre("osd", "in", osd.number)
                osd.is_out = False
            else:
                self._after(0.5, destroy_if_safe)

        self._after(1, destroy_if_safe)
        return True

    def _replace_disk(self, osd: OSD, delay: float) -> None:
        number = osd.number
        self.cluster.kill_osds(osd)
        shutil.rmtree(osd.directory)
        osd.number = None
        osd.is_out = False
        osd.weight = 1

        def purge() -> None:
            if not self.cluster.monitor.is_running:
                self._after(0.5, purge)
                return
            result = self.cluster.nacre.attempt("osd", "purge", number, "--yes-i-really-mean-it")
            if result.returncode:
                self.log(f"  purge osd.{number}: {result.stderr.strip()}")
                self._after(0.5, purge)
                return
            self.log(f"purged osd.{number}")
            self._after(delay, start)

        def start() -> None:
            osd.start()
            read_number()

        def read_number() -> None:
            if osd.is_ready():
                osd.wait_until_ready()
                self.log(f"{osd} is new, in the directory {osd.name}")
            else:
                self._after(0.2, read_number)

        self._after(0, purge)

    def restart_monitor(self) -> bool:
        if not self.cluster.monitor.is_running:
            return False
        delay = self.rng.choice((0, 0, 1, 4, 9))
        monitor = self.cluster.monitor.name
        if self.rng.random() < 0.7:
            self.log(f"kill -9 mon, down for {delay} s")
            self.cluster.kill(monitor)
        else:
            self.log(f"SIGTERM mon, down for {delay} s")
            self.cluster.stop(monitor)

        def undo() -> None:
            self.log("start mon")
            self.cluster.start_again(monitor)
            self._last_expected_outage = time.monotonic()

        self._after(delay, undo)
        return True

    def change_weights(self) -> bool:
        """Changes primaries or moves copies, without stopping an OSD."""
        ready = self._ready_osds()
        if not ready or not self.cluster.monitor.is_running:
            return False
        osd = self.rng.choice(ready)
        if osd.is_out:
            return False
        if self.rng.random() < 0.5:
            weight = self.rng.choice((0, 0.5, 1, 1))
            self.log(f"primary-affinity {osd} {weight}")
            self.cluster.nacre("osd", "primary-affinity", osd.number, weight)
        else:
            weight = self.rng.choice((0.4, 0.7, 1, 1))
            if weight < 1 and not self._may_lose_weight(osd):
                return False
            osd.weight = weight
            self.log(f"reweight {osd} {weight}")
            self.cluster.nacre("osd", "reweight", osd.number, weight)
        return True

    def rest(self) -> bool:
        """Injects no fault until all PGs are clean."""
        while self._timers:
            self.run_timers(0.2)
        self.wait_until_clean(CLEAN_TIMEOUT, "between faults")
        return True

    # Recovery

    def undo_all(self) -> None:
        self.log("undo all faults")
        deadline = time.monotonic() + 120
        while self._timers:
            self.run_timers(0.2)
            assert time.monotonic() <= deadline, "the faults were not undone within 120 s"
        for osd in self.osds:
            self.cluster.nacre("osd", "in", osd.number)
            osd.is_out = False
            self.cluster.nacre("osd", "reweight", osd.number, 1)
            osd.weight = 1
            self.cluster.nacre("osd", "primary-affinity", osd.number, 1)

    def wait_until_clean(self, seconds: float, when: str) -> None:
        began = time.monotonic()

        def is_clean() -> bool:
            self.check_processes()
            return not self.cluster.unclean_pgs()

        try:
            wait_strictly(f"all PGs are clean {when}", is_clean, seconds)
        except pytest.fail.Exception as timeout:
            unclean = [(pg["pgid"], pg["state"], pg["acting"]) for pg in self.cluster.unclean_pgs()]
            raise AssertionError(f"{timeout}: {unclean[:6]}") from None
        self.log(f"all PGs are clean after {time.monotonic() - began:.1f} s")


# The relative frequency and the method of each fault.
FAULTS: dict[str, tuple[int, Callable[[Thrasher], bool]]] = {
    "kill": (26, Thrasher.kill),
    "twice": (10, Thrasher.kill_twice),
    "storm": (8, Thrasher.storm),
    "stop": (16, Thrasher.stop),
    "out": (9, Thrasher.mark_out),
    "down": (8, Thrasher.mark_down),
    "wipe": (16, Thrasher.wipe),
    "destroy": (5, Thrasher.destroy),
    "monitor": (6, Thrasher.restart_monitor),
    "weights": (6, Thrasher.change_weights),
    "rest": (4, Thrasher.rest),
    "fold": (8, Thrasher.fold),
    "recompress": (8, Thrasher.recompress),
}
