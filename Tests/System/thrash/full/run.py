"""The order of a run: snapshots, faults, healing, and the comparison of copies."""

import argparse
import random

from harness.processes import FAILURES
from harness.workspace import Workspace

from ..cluster import ThrashCluster
from ..run import Run
from . import osds
from .connection import MIB
from .faults import DOWN_OUT, FAULTS, Faults
from .space import SpaceCheck
from .workload import Workload

FULL_FAULTS = [*FAULTS, "refill"]
COPIES = 3
PG_NUM = 8


class FullRun(Run):
    def __init__(self, args: argparse.Namespace, workspace: Workspace) -> None:
        self.rng = random.Random(args.seed)
        count = (sum(args.erasure) if args.erasure else COPIES) + 1
        capacities = [osds.any_capacity(self.rng) for _ in range(count)]
        # Automatic pg_num waits while only one monitor votes.
        super().__init__(args, ThrashCluster(workspace, capacities, DOWN_OUT, monitors=3))
        self.space = SpaceCheck(self.cluster, self.log)

    def check_processes(self) -> None:
        self.cluster.check_daemons()

    def perform(self) -> str:
        try:
            self._start_cluster()
            return self._thrash(self._create_images())
        except FAILURES:
            # If an OSD has exited, that is the cause.
            self.check_processes()
            raise

    def _start_cluster(self) -> None:
        cluster = self.cluster
        cluster.start()
        cluster.replace_pool("small", PG_NUM, self.args.erasure)
        if self.args.compression:
            cluster.compress_pool(self.args.compression)
        self._set_automatic_steps("off")
        for limit in "pg_num_min", "pg_num_max":
            cluster.nacre("osd", "pool", "set", cluster.pool, limit, PG_NUM)
        cluster.nacre("config", "set", "mon", "mon_rebalance_interval", 1)
        self.log(", ".join(f"{osd} has {osd.capacity}" for osd in cluster.all_osds))

    def _create_images(self) -> Workload:
        object_mib = self.rng.choice((1, 2, 4))
        workload = Workload(self.cluster, random.Random(self.rng.random()), object_mib * MIB)
        workload.create_history()
        self.log(f"a thick and a thin image have their snapshots, and objects of {object_mib} MiB")
        return workload

    def _thrash(self, workload: Workload) -> str:
        # Later, repairs may have inflated all copies alike.
        self._compare_space()
        self._set_automatic_steps("on")
        faults = Faults(self.cluster, workload, self.rng, self.log)
        faults.inject([name for name in self.args.only if name in FAULTS], self.args.seconds)
        self.log("the faults have ended")
        faults.heal()
        self.cluster.finish_compression()
        workload.verify_images()
        self._set_automatic_steps("off")
        self._compare_space()
        osds.wait_until_clean(self.cluster)
        self.scrub()
        workload.verify_all()
        self.log("the images and all snapshots have their data")
        self.stop_and_fsck()
        self.space.compare_scrubbed()
        done = ", ".join(f"{count} {name}" for name, count in sorted(faults.counts.items()))
        refusals = sum(image.refusals for image in workload.images)
        return f"faults on small OSDs ({done}); {workload.steps} requests, {refusals} writes refused for lack of space"

    def _set_automatic_steps(self, mode: str) -> None:
        self.cluster.nacre("osd", "pool", "set", self.cluster.pool, "pg_autoscale_mode", mode)
        self.cluster.nacre("balancer", mode)

    def _compare_space(self) -> None:
        if "refill" not in self.args.only:
            return
        if self.args.erasure:
            # This folds all objects, so that no fold changes the space later.
            osds.wait_until_clean(self.cluster)
            self.scrub(is_deep=False)
        self.space.refill()
