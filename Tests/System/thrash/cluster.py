"""The harness's cluster, with OSDs whose disks can be replaced."""

import os
import random
import re
from collections.abc import Callable
from typing import Any

from harness.cluster import Cluster
from harness.compression import enable_compression, half_random, wait_until_compressed
from harness.erasure import ErasurePool
from harness.processes import Process, Result, wait_until
from harness.workspace import Workspace

# `tools/test` raises it, because suites share the processors.
TIMEOUT_FACTOR = int(os.environ.get("PATIENCE", "1"))


def wait_strictly(what: str, condition: Callable[[], Result | None], timeout: float) -> Result:
    """Like `wait_until`, but no command of the condition may fail. It polls often, because conditions watch clients."""
    return wait_until(what, condition, timeout * TIMEOUT_FACTOR, longest_pause=0.1, ignored=())


class OSD:
    """The OSD in one directory. A new disk keeps the directory and the daemon's `name`, but may get another number."""

    def __init__(self, cluster: "ThrashCluster", slot: int, capacity: str) -> None:
        self.cluster = cluster
        self.slot = slot
        self.name = f"osd.{slot}"
        self.directory = cluster.path / self.name
        self.capacity = capacity
        # None while the disk is replaced.
        self.number: int | None = None
        self.is_out = False
        self.is_suspended = False
        self.weight = 1.0

    def __str__(self) -> str:
        return f"osd.{self.number}"

    @property
    def process(self) -> Process:
        return self.cluster.daemons[self.name]

    @property
    def is_responsive(self) -> bool:
        return self.process.is_running and not self.is_suspended

    def is_ready(self) -> bool:
        self.cluster.check_daemons()
        return bool(re.search("^ready", self.process.output, re.MULTILINE))

    def start(self) -> None:
        """Does not wait. Fails if the last process has crashed, or still runs."""
        assert self.process.was_ended, f"{self.name} was not stopped: {self.process.last_line}"
        self.cluster.start_osd(self.slot, wait=False)

    def wait_until_ready(self) -> None:
        self.number = int(self.process.wait_for_output(r"^ready osd\.(\d+)", self.cluster.start_timeout)[1])


class ThrashCluster(Cluster):
    """`pool` names the pool of the images. An OSD is marked out after it was down for `down_out` seconds."""

    start_timeout = 60
    stop_timeout = 30

    def __init__(self, workspace: Workspace, capacities: list[str], down_out: int, monitors: int = 1) -> None:
        super().__init__(workspace, monitors, is_encrypted=False, osds=len(capacities))
        self.all_osds = [OSD(self, slot, capacity) for slot, capacity in enumerate(capacities)]
        self.pool = "rbd"
        self.is_compressed = False
        self._down_out = down_out

    @property
    def monitor(self) -> Process:
        return self.daemons["mon.a"]

    def start(self) -> None:
        super().start()
        for osd in self.all_osds:
            osd.wait_until_ready()

    def start_monitor(self, name: str = "a", *options: object) -> Process:
        return super().start_monitor(name, "--down-out-interval", self._down_out, *options)

    def start_osd(self, number: int, *options: object, wait: bool = True) -> Process:
        return super().start_osd(number, "--capacity", self.all_osds[number].capacity, *options, wait=wait)

    def stop_osds(self) -> None:
        self.stop(*(osd.name for osd in self.all_osds))

    def kill_osds(self, *osds: OSD) -> None:
        """Checks the daemons first, because SIGKILL would hide a crash."""
        self.check_daemons()
        self.kill(*(osd.name for osd in osds))

    def check_daemons(self) -> None:
        for name, daemon in self.daemons.items():
            if not daemon.was_ended:
                assert daemon.is_running, f"{name} exited with {daemon.child.returncode}: {daemon.last_line}"

    def replace_pool(self, name: str, pg_num: int, erasure: tuple[int, int] | None) -> None:
        """Deletes the old pool, because its three copies may not survive the loss of m disks."""
        self.nacre("osd", "pool", "delete", self.pool, self.pool, "--yes-i-really-really-mean-it")
        self.pool = name
        if erasure:
            ErasurePool(self.nacre, name, *erasure, pg_num)
            self.rbd("pool", "init", name)
        else:
            self.create_pool(name, pg_num)

    def compress_pool(self, algorithm: str) -> None:
        enable_compression(self.nacre, self.pool, algorithm)
        self.is_compressed = True

    def finish_compression(self) -> None:
        if self.is_compressed:
            self.nacre("osd", "pool", "set", self.pool, "compression_mode", "force")
            wait_until_compressed(self.nacre, self.pool)

    def new_data(self, rng: random.Random, size: int) -> bytes:
        """Data that the pool can compress, if it does that."""
        return half_random(rng, size) if self.is_compressed else rng.randbytes(size)

    def pgs(self) -> list[dict[str, Any]]:
        return list(self.nacre.json("pg", "dump")["pg_stats"])

    def unclean_pgs(self) -> list[dict[str, Any]]:
        return [pg for pg in self.pgs() if pg["state"] != "active+clean"]
