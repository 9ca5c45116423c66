"""A run on OSDs with enough space: faults and the checks after them, or the negative control."""

import argparse
import contextlib
import functools
import random
import shutil
import time
from collections.abc import Iterator

from harness.commands import Command
from harness.workspace import TOP, Workspace

from .clients import FIO_JOB_BYTES, FIO_JOBS, Fio, ModelClient
from .cluster import OSD, ThrashCluster, wait_strictly
from .faults import CLEAN_TIMEOUT, Thrasher
from .run import Run

OSDS = 5
EARLIER_RELEASE = TOP / "Tests/Integration/ceph/earlier_release.tar.zst"
CONVERTED_FORMAT = 6
NEWEST_FORMAT = 8


def store_format(osd: OSD) -> int:
    with (osd.directory / "block").open("rb") as file:
        return file.read(9)[8]


class StandardRun(Run):
    def __init__(self, args: argparse.Namespace, workspace: Workspace) -> None:
        osds = max(OSDS, sum(args.erasure or ()) + 1)
        super().__init__(args, ThrashCluster(workspace, ["6G"] * osds, down_out=20))
        self.rng = random.Random(args.seed)

    def perform(self) -> str:
        self._start()
        if self.args.negative:
            return self._revert_acknowledged_writes()
        self._thrash()
        self._verify()
        counts = ", ".join(f"{count} {name}" for name, count in sorted(self.thrasher.counts.items()))
        clients = f"{self.fio.passes} passes of fio; the model client's {self.model.last_line}"
        return f"{self.args.seconds:.0f} s of faults ({counts}); {clients}"

    def check_processes(self) -> None:
        self.thrasher.check_processes()

    def _start(self) -> None:
        cluster, workspace, args = self.cluster, self.cluster.workspace, self.args
        if args.convert:
            Command(workspace, "tar")("-C", cluster.path, "-xf", EARLIER_RELEASE)
        cluster.start()
        if args.erasure:
            cluster.replace_pool("coded", 32, args.erasure)
        if args.compression:
            cluster.compress_pool(args.compression)
        model_uri = cluster.create_image(f"{cluster.pool}/model", "96M")
        fio_uri = cluster.create_image(f"{cluster.pool}/fio", f"{FIO_JOBS * FIO_JOB_BYTES}B")
        self.model = ModelClient(workspace, model_uri, args.seed)
        self.fio = Fio(workspace, fio_uri, args.seed, cluster.is_compressed)
        self.thrasher = Thrasher(cluster, self.fio, self.model, self.rng, self.log, args.erasure)
        self.log(f"{len(cluster.all_osds)} OSDs, fio with {FIO_JOBS} jobs, and the model client")

    def _inject_faults(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.thrasher.run_timers(self.rng.choice((0, 0.2, 1, 2, 4)))
            if time.monotonic() < end:
                self.thrasher.inject_one_of(self.args.only)

    def _convert_under_faults(self) -> None:
        """The level rises only while all OSDs are up, so the faults pause until a store begins to convert."""

        def has_begun() -> bool:
            self.check_processes()
            return self._converted_stores() > 0

        self._inject_faults(self.args.seconds / 4)
        self.thrasher.undo_all()
        assert not has_begun(), "a store was converted before the level was raised"
        self.cluster.nacre("config", "set", "mon", "mon_level_delay", 0)
        wait_strictly("a store begins to convert", has_begun, 120)
        self.log(f"{self._converted_stores()} stores have begun to convert")
        if "storm" in self.args.only:
            self.thrasher.inject("storm")
        self._inject_faults(self.args.seconds * 3 / 4)

    def _thrash(self) -> None:
        if self.args.convert:
            self._convert_under_faults()
        else:
            self._inject_faults(self.args.seconds)
        if self.args.erasure and "wipe" in self.args.only and "wipe" not in self.thrasher.counts:
            self.thrasher.inject("wipe")
        self.thrasher.undo_all()
        self.thrasher.wait_until_clean(CLEAN_TIMEOUT, "after the last fault")

    def _verify(self) -> None:
        if self.args.convert:
            self._wait_for_conversion()
        self.fio.finish()
        self.model.execute("check")
        self.log("both clients have read back all their data")
        self.cluster.finish_compression()
        self._read_every_copy()
        self.scrub()
        wait_strictly("health is OK", self._is_healthy, 30)
        self.log("HEALTH_OK")
        self.model.execute("quit")
        self.stop_and_fsck()

    def _is_healthy(self) -> bool:
        return bool(self.cluster.nacre.json("health")["status"] == "HEALTH_OK")

    def _converted_stores(self) -> int:
        return sum(store_format(osd) >= CONVERTED_FORMAT for osd in self.cluster.all_osds)

    def _wait_for_conversion(self) -> None:
        def is_complete() -> bool:
            formats = {store_format(osd) for osd in self.cluster.all_osds}
            return formats == {NEWEST_FORMAT} and "converting" not in self.cluster.nacre.json("versions")

        wait_strictly("all stores are converted", is_complete, 120)
        self.log("all stores have the new format")

    def _read_every_copy(self) -> None:
        """Each OSD in turn becomes the primary of all its PGs, and the clients verify their data."""
        osds = self.cluster.all_osds
        for osd in osds:
            for other in osds:
                self.cluster.nacre("osd", "primary-affinity", other.number, int(other is osd))
            wait_strictly(f"{osd} is the primary of all its PGs", functools.partial(self._is_primary, osd), 60)
            self.model.execute("check")
            self.fio.verify_last_pass()
        for osd in osds:
            self.cluster.nacre("osd", "primary-affinity", osd.number, 1)
        self.thrasher.wait_until_clean(60, "after reading every copy")
        self.log("every copy was read with its OSD as the primary")

    def _is_primary(self, osd: OSD) -> bool:
        self.check_processes()
        return all(
            pg["state"] == "active+clean" and (osd.number not in pg["acting"] or pg["acting_primary"] == osd.number)
            for pg in self.cluster.pgs()
        )

    def _revert_acknowledged_writes(self) -> str:
        """Restores older copies of all disks. The model client must find the loss."""
        self._wait_until_clean()
        self.thrasher.run_timers(3)
        self.fio.finish()
        copy = Command(self.cluster.workspace, "cp", "-a", "--sparse=always", "--reflink=auto")
        with self._osds_stopped():
            for osd in self.cluster.all_osds:
                copy(osd.directory, f"{osd.directory}.before")
        self.model.execute("check")
        self.model.execute("go")
        self.thrasher.run_timers(3)
        with self._osds_stopped():
            for osd in self.cluster.all_osds:
                shutil.rmtree(osd.directory)
                shutil.move(f"{osd.directory}.before", osd.directory)
        with contextlib.suppress(AssertionError):
            self.model.execute("check")
        finding = self.model.last_line
        assert finding.startswith("FOUND"), f"the model client did not notice the reverted writes: {finding}"
        return f"the model client noticed the reverted writes: {finding}"

    @contextlib.contextmanager
    def _osds_stopped(self) -> Iterator[None]:
        self.model.execute("pause")
        self.cluster.stop_osds()
        yield
        self.cluster.start_osds()
        self._wait_until_clean()

    def _wait_until_clean(self) -> None:
        wait_strictly("all PGs are clean", lambda: not self.cluster.unclean_pgs(), 60)
