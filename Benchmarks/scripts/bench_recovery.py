#!/usr/bin/python3
"""How long clients wait when OSDs go, and how fast copies are brought back; the work of tools/bench recovery."""

import argparse
import itertools
import json
import os
import random
import shutil
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

import nbd  # type: ignore[import]
from harness.commands import Command
from harness.processes import FAILURES, exit_on_signals
from harness.workspace import Workspace, standalone_workspace
from thrash.cluster import ThrashCluster, wait_strictly

MIB = 1 << 20
OBJECT = 4 * MIB
PG_NUM = 256


def log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


class Writer:
    """Durable 4 KiB writes with one in flight at a time, and when each was answered."""

    def __init__(self, uri: str, size: int) -> None:
        self.handle = nbd.NBD()
        self.handle.connect_uri(uri)
        self.size = size
        self.rng = random.Random(1)
        self.data = nbd.Buffer.from_bytearray(bytearray(os.urandom(4096)))
        self.replies: list[float] = []

    def until(self, condition: Callable[[], bool], seconds: float) -> None:
        """Writes until the condition holds, which must be within so many seconds."""
        began = time.monotonic()
        while True:
            self.handle.pwrite(self.data.to_bytearray(), self.rng.randrange(self.size // 4096) * 4096)
            now = time.monotonic()
            self.replies.append(now)
            if condition():
                return
            if now - began > seconds:
                raise AssertionError(f"waited {seconds} s under writes")

    def during(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        self.until(lambda: time.monotonic() >= end, seconds + 60)

    def longest_gap(self, since: float) -> float:
        recent = [since] + [reply for reply in self.replies if reply > since]
        return max(later - earlier for earlier, later in itertools.pairwise(recent))


class Bench:
    def __init__(self, args: argparse.Namespace, workspace: Workspace) -> None:
        self.args = args
        self.metrics: dict[str, list[float]] = {}
        self.workspace = workspace
        self.directory = workspace.path

    def record(self, name: str, value: float) -> None:
        self.metrics.setdefault(name, []).append(value)
        log(f"  {name}: {value:.2f}")

    def begin(self) -> None:
        self.cluster = ThrashCluster(self.workspace, ["12G"] * 3, down_out=0)
        self.cluster.start()
        self.wait_until_clean()

    def finish(self) -> None:
        self.cluster.kill()
        shutil.rmtree(self.cluster.path)

    def wait_until_clean(self, seconds: float = 300) -> None:
        wait_strictly("all PGs are clean", lambda: not self.cluster.unclean_pgs(), seconds)

    def fio(self, name: str, *options: str) -> Any:
        fio = Command(self.workspace, "fio", f"--name={name}", "--randrepeat=0", "--norandommap", "--group_reporting")
        output = fio("--output-format=json", *options)
        return json.loads(output[output.index("{") :])["jobs"][0]

    def over(self, image: str) -> list[str]:
        return ["--ioengine=nbd", "--uri=" + self.cluster.uri(f"rbd/{image}")]

    # Gaps

    def gaps(self) -> None:
        """One client that writes all the time, while OSDs are killed, and stopped, one after the other."""
        self.begin()
        self.cluster.nacre("rbd", "create", "--size", "1G", "rbd/gap")
        self.fio("fill", *self.over("gap"), "--rw=write", "--bs=1m", "--iodepth=8", "--size=1g")
        writer = Writer(self.cluster.uri("rbd/gap"), 1 << 30)
        for osd in self.cluster.all_osds:
            writer.during(1)
            began = time.monotonic()
            self.cluster.kill_osds(osd)
            writer.during(5)
            self.record("gap after kill -9, s", writer.longest_gap(began))
            began = time.monotonic()
            osd.start()
            writer.until(osd.is_ready, 60)
            writer.during(3)
            self.record("gap when it comes back, s", writer.longest_gap(began))
            writer.until(lambda: not self.cluster.unclean_pgs(), 60)
        for osd in self.cluster.all_osds[: self.args.stops]:
            writer.during(1)
            began = time.monotonic()
            osd.process.suspend()
            writer.during(20)
            self.record("gap after SIGSTOP, s", writer.longest_gap(began))
            osd.process.resume()
            writer.during(5)
            writer.until(lambda: not self.cluster.unclean_pgs(), 60)
        self.finish()

    # Peering

    def peering(self) -> None:
        """Kills an OSD, and writes to every PG. The time includes failure detection and peering."""
        self.begin()
        self.cluster.nacre("osd", "pool", "create", "many", PG_NUM)
        self.wait_until_clean()
        objects = 4 * PG_NUM
        self.cluster.nacre("rbd", "create", "--size", f"{objects * OBJECT // MIB}M", "many/all")
        handle = nbd.NBD()
        handle.connect_uri(self.cluster.uri("many/all"))

        def write_all() -> float:
            """A write to every object; when the last was answered."""
            left = objects
            failed = []

            def completed(error: Any) -> int:
                nonlocal left
                left -= 1
                if error.value:
                    failed.append(error.value)
                return 1

            for number in range(objects):
                buffer = nbd.Buffer.from_bytearray(bytearray(4096))
                handle.aio_pwrite(buffer, number * OBJECT, completion=completed)
            while left:
                handle.poll(1000)
            if failed:
                raise AssertionError(f"a write failed with {failed[0]}")
            return time.monotonic()

        write_all()
        began = time.monotonic()
        usual = write_all() - began
        self.record("a write to each of 1024 objects in 256 groups, s", usual)
        for osd in self.cluster.all_osds:
            began = time.monotonic()
            self.cluster.kill_osds(osd)
            self.record("the same from kill -9 of an OSD on, s", write_all() - began)
            osd.start()
            osd.wait_until_ready()
            began = time.monotonic()
            self.record("the same when it has come back, s", write_all() - began)
            self.wait_until_clean()
        # The PGs peer again, although no OSD has failed.
        for osd in self.cluster.all_osds:
            self.cluster.nacre("osd", "primary-affinity", osd.number, 0)
            began = time.monotonic()
            self.record("the same when leaders have changed, s", write_all() - began)
            self.wait_until_clean()
            self.cluster.nacre("osd", "primary-affinity", osd.number, 1)
            self.wait_until_clean()
        self.finish()

    # Recovery

    def disk(self) -> None:
        """The rate of the disk for one writer, for three, and for a copy, which reads and writes as recovery does."""
        size = self.args.mib
        for jobs in (1, 3):
            job = self.fio(
                "disk",
                "--rw=write",
                "--bs=1m",
                "--direct=1",
                "--ioengine=io_uring",
                "--iodepth=8",
                f"--numjobs={jobs}",
                f"--size={size}m",
                f"--directory={self.directory}",
                "--end_fsync=1",
                "--fallocate=none",
            )
            self.record(f"disk, sequential, {jobs} writer{'s' * (jobs > 1)}, MiB/s", job["write"]["bw_bytes"] / MIB)
        began = time.monotonic()
        dd = Command(self.workspace, "dd", "bs=4M", "iflag=direct", "oflag=direct", "conv=fsync")
        dd("if=disk.0.0", "of=disk.copy")
        self.copy = size / (time.monotonic() - began)
        self.record("disk, a copy by dd, MiB/s", self.copy)
        for name in os.listdir(self.directory):
            if name.startswith("disk."):
                os.remove(os.path.join(self.directory, name))

    def recovery(self) -> None:
        """Recovers a new disk, and one that missed all writes: first without a client, then with one."""
        size = self.args.mib
        self.disk()
        self.begin()
        self.cluster.nacre("rbd", "create", "--size", f"{size}M", "rbd/data")
        self.fio("fill", *self.over("data"), "--rw=write", "--bs=1m", "--iodepth=8", f"--size={size}m")
        self.wait_until_clean()
        for what, rate in (("a new disk", size / self.replace(0)), ("one that was away", size / self.come_back(2))):
            self.record(f"recovery of {what}, MiB/s", rate)
            self.record(f"recovery of {what} / what the disk allows, a copy by dd", rate / self.copy)
        self.under_load("new disk", lambda: self.replace(1))
        self.under_load("away", lambda: self.come_back(2))
        self.finish()

    def under_load(self, what: str, bring_back: Callable[[], float]) -> None:
        """What a client keeps of its rate while a disk is brought back, and how fast that is then."""
        size = self.args.mib
        load = [*self.over("data"), "--rw=randwrite", "--bs=4k", "--iodepth=32", f"--size={size}m", "--time_based"]
        before = self.fio("before", *load, "--runtime=8", "--ramp_time=2")["write"]["iops"]
        iops_log = f"{self.directory}/during_iops.1.log"
        fio = Command(self.workspace, "fio", "--name=during", "--randrepeat=0", "--norandommap", *load, "--runtime=900")
        client = fio.spawn("fio", f"--write_iops_log={self.directory}/during", "--log_avg_msec=500")
        began = time.monotonic()
        try:
            took = bring_back()
        finally:
            client.child.terminate()
            client.wait()
        end = time.monotonic() - began
        with open(iops_log, encoding="ascii") as samples:
            rates = [(float(line.split(",")[0]) / 1000, float(line.split(",")[1])) for line in samples]
        during = [rate for when, rate in rates if end - took <= when <= end - 0.5]
        rate = sum(during) / max(1, len(during))
        self.record(f"client before ({what}), 4 KiB writes/s", before)
        self.record(f"client during recovery ({what}), writes/s", rate)
        self.record(f"client during recovery / before ({what})", rate / before)
        self.record(f"recovery under the client ({what}), MiB/s", size / took)

    def come_back(self, index: int) -> float:
        """Seconds that an OSD takes to get everything that was written while it was away."""
        osd = self.cluster.all_osds[index]
        self.cluster.kill_osds(osd)
        self.fio("away", *self.over("data"), "--rw=write", "--bs=1m", "--iodepth=8", f"--size={self.args.mib}m")
        osd.start()
        osd.wait_until_ready()
        return self.until_clean()

    def replace(self, index: int) -> float:
        """Seconds that a new, empty disk takes to get everything."""
        osd = self.cluster.all_osds[index]
        number = osd.number
        self.cluster.kill_osds(osd)
        shutil.rmtree(osd.directory)
        wait_strictly(
            "the OSD is purged",
            lambda: self.cluster.nacre.succeeds("osd", "purge", number, "--yes-i-really-mean-it"),
            60,
        )
        osd.start()
        osd.wait_until_ready()
        return self.until_clean()

    def until_clean(self) -> float:
        """Seconds from now until all groups are clean, which they must not be yet."""
        began = time.monotonic()
        before = self.processor_times()
        wait_strictly("recovery begins", lambda: self.cluster.unclean_pgs(), 30)
        self.wait_until_clean(1200)
        took = time.monotonic() - began
        for name, seconds in self.processor_times().items():
            log(f"    {name}: {seconds - before[name]:.2f} s of processor in {took:.2f} s")
        return took

    def processor_times(self) -> dict[str, float]:
        """Seconds of processor that each daemon has used, user and system."""
        times = {}
        for daemon in self.cluster.daemons.values():
            with open(f"/proc/{daemon.child.pid}/stat", encoding="ascii") as stat:
                fields = stat.read().rsplit(")", 1)[1].split()
            times[daemon.name] = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
        return times


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--mib", type=int, default=2048)
    parser.add_argument("--stops", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--only", choices=("gaps", "peering", "recovery"))
    parser.add_argument("--json", action="store_true")
    args = parser.parse_args()
    exit_on_signals()
    with standalone_workspace(command_timeout=600) as workspace:
        bench = Bench(args, workspace)
        try:
            for part in (bench.gaps, bench.peering, bench.recovery) * args.rounds:
                if args.only in (None, part.__name__):
                    part()
        except FAILURES as failure:
            sys.exit(f"FAILED: {failure}")
    if args.json:
        print(json.dumps(bench.metrics, indent=2))
        return
    print("| what | median | least | most |\n|---|---|---|---|")
    for name, values in bench.metrics.items():
        print(f"| {name} | {statistics.median(values):.2f} | {min(values):.2f} | {max(values):.2f} |")


if __name__ == "__main__":
    main()
