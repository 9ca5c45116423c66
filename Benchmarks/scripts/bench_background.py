#!/usr/bin/python3
"""The work of tools/bench background."""

import argparse
import contextlib
import json
import signal
import statistics
import time
from collections.abc import Callable, Iterator
from typing import Any

from harness.cluster import Cluster
from harness.commands import Command
from harness.compression import pool_statistics
from harness.erasure import Pool
from harness.processes import exit_on_signals, wait_until
from harness.space import BLOCK, MIB, bytes_written
from harness.workspace import standalone_workspace

TIMEOUT = 600
ROUNDS = 3
SMALL_WRITES = ("--rw=randwrite", "--bs=4k", "--iodepth=32", "--time_based")


class Run:
    """A cluster with the pool `work` for a job, and the image `rbd/busy` for clients."""

    def __init__(self, cluster: Cluster, mib: int, groups: int) -> None:
        self.cluster, self.nacre, self.mib = cluster, cluster.nacre, mib
        cluster.create_pool("work", groups)
        self.pool = Pool(cluster.nacre, "work", TIMEOUT)
        self.pool.wait_until_clean()
        cluster.create_image("rbd/busy", "256M")
        self.fill("rbd/busy")

    def fio(self, image: str, *options: str) -> tuple[str, ...]:
        target = ("--thread", "--name=job", "--ioengine=nbd", f"--uri={self.cluster.uri(image)}")
        return ("fio", *target, "--output-format=json", *options)

    def fill(self, image: str) -> None:
        data = ("--buffer_compress_percentage=50", "--refill_buffers")
        Command(self.cluster.workspace)(*self.fio(image, "--rw=write", "--bs=1m", "--iodepth=4", *data))

    def beside_writes(self, rate: int, work: Callable[[], object]) -> tuple[float, Any]:
        """The seconds that the work takes, and fio's figures for that time. A rate of 0 means no limit."""
        limit = (f"--rate_iops={rate}", "--rate_process=poisson") if rate else ()
        job = self.fio("rbd/busy", *SMALL_WRITES, "--runtime=1h", "--ramp_time=1", *limit)
        fio = self.cluster.workspace.spawn("fio", *job)
        time.sleep(1.5)
        seconds = timed(work)
        fio.child.send_signal(signal.SIGINT)
        fio.wait()
        return seconds, json.loads(fio.output[fio.output.index("{") :])["jobs"][0]["write"]


def timed(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def wait(what: str, condition: Callable[[], object]) -> None:
    """Asks seldom, because each command takes processor time."""
    end = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < end, f"timed out until {what}"
        time.sleep(0.25)


# Each job prepares its work, and returns the function that has it done.
Job = Callable[[Run], Callable[[], object]]


def full_image(run: Run, *options: str) -> None:
    run.cluster.rbd.succeeds("rm", "--no-progress", "work/disk")
    run.cluster.rbd("create", "--size", f"{run.mib}M", *options, "work/disk")
    run.fill("work/disk")


def scrub(run: Run) -> Callable[[], object]:
    if not run.cluster.rbd.succeeds("info", "work/disk"):
        full_image(run)

    def stamps() -> list[float]:
        return [group["stat_sum"]["last_deep_scrub_stamp"] for group in run.pool.groups()]

    newest = max(stamps())
    time.sleep(1)

    def work() -> None:
        run.nacre("osd", "pool", "deep-scrub", "work")
        wait("the pool is scrubbed", lambda: min(stamps()) > newest)

    return work


def recovery(run: Run) -> Callable[[], object]:
    run.nacre("osd", "set", "norecover")
    run.cluster.stop("osd.2")
    full_image(run)
    run.cluster.start_again()
    Pool(run.nacre, "rbd", TIMEOUT).wait_until_clean()

    def work() -> None:
        run.nacre("osd", "unset", "norecover")
        wait("the pool is clean", lambda: all("active+clean" in group["state"] for group in run.pool.groups()))

    return work


def trimming(run: Run) -> Callable[[], object]:
    size = run.mib // 64
    if not run.cluster.rbd.succeeds("info", "work/disk"):
        # Small objects, because trimming costs the same for each.
        run.cluster.rbd("create", "--size", f"{size}M", "--object-size", "8K", "work/disk")
        run.fill("work/disk")
    run.cluster.rbd("snap", "create", "work/disk@old")
    run.fill("work/disk")
    wait("the OSDs have reported", lambda: pool_statistics(run.nacre, "work")["stored"] >= 2 * size * MIB)

    def work() -> None:
        run.cluster.rbd("snap", "rm", "work/disk@old")
        wait("the snapshot is trimmed", lambda: pool_statistics(run.nacre, "work")["stored"] < (size + 1) * MIB)

    return work


def rewriting(run: Run) -> Callable[[], object]:
    run.nacre("config", "set", "osd", "osd_compression_delay", 1)
    run.nacre("osd", "pool", "set", "work", "compression_mode", "none")
    full_image(run)

    def work() -> None:
        run.nacre("osd", "pool", "set", "work", "compression_mode", "force")
        copies = 3 * run.mib * MIB
        wait("the pool is compressed", lambda: pool_statistics(run.nacre, "work")["compress_under_bytes"] >= copies)

    return work


JOBS: dict[str, Job] = {"scrub": scrub, "recovery": recovery, "trimming": trimming, "rewriting": rewriting}


@contextlib.contextmanager
def start(mib: int, groups: int) -> Iterator[Run]:
    with standalone_workspace(command_timeout=TIMEOUT) as workspace:
        cluster = Cluster(workspace, monitors=1, is_encrypted=False, osds=3)
        cluster.start()
        yield Run(cluster, mib, groups)
        cluster.stop()


def measure_job(name: str, run: Run) -> None:
    def tail(figures: Any) -> float:
        return float(figures["clat_ns"]["percentile"]["99.000000"]) / 1e6

    def only_poll() -> None:
        """The commands that wait for a job delay clients too, so the usual latency includes them."""
        end = time.monotonic() + 3
        wait("the time is over", lambda: run.pool.groups() and time.monotonic() > end)

    rate = int(run.beside_writes(0, lambda: time.sleep(4))[1]["iops"] / 5)
    rounds = []
    for _ in range(ROUNDS):
        idle = timed(JOBS[name](run))
        work = JOBS[name](run)
        usual = tail(run.beside_writes(rate, only_poll)[1])
        busy, figures = run.beside_writes(rate, work)
        rounds.append((idle, busy, usual, tail(figures)))
    idle, busy, usual, beside = (statistics.median(column) for column in zip(*rounds, strict=True))
    print(
        f"{name:<10} {idle:.1f} s alone, and {idle / busy:.2f} of that rate beside {rate} writes a second. "
        f"Their 99th percentile is {beside / usual:.1f} times the usual {usual:.2f} ms",
        flush=True,
    )


def measure_absence(run: Run) -> None:
    def written_after_missing(count: int) -> int:
        run.cluster.stop("osd.2")
        if count:
            job = ("--rw=randwrite", "--bs=4k", "--iodepth=32", f"--io_size={count * BLOCK}")
            Command(run.cluster.workspace)(*run.fio("work/disk", *job))
        run.cluster.start_again()
        wait_until("all OSDs are up", lambda: run.cluster.osds_up() == 3)
        run.pool.wait_until_clean()
        return bytes_written(run.cluster, 2)

    full_image(run)
    written_after_missing(0)
    restart = written_after_missing(0)
    for count in (5000, 50_000):
        ratio = (written_after_missing(count) - restart) / (count * BLOCK)
        print(f"absence    after {count} missed writes, the OSD writes {ratio:.2f} times their bytes", flush=True)
    assert run.pool.deep_scrub() == []


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/bench background")
    parser.add_argument("--only", choices=[*JOBS, "absence"])
    parser.add_argument("--mib", type=int, default=512)
    args = parser.parse_args()
    exit_on_signals()
    for name in [args.only] if args.only else [*JOBS, "absence"]:
        with start(args.mib, 8) if name in JOBS else start(512, 1) as run:
            measure_job(name, run) if name in JOBS else measure_absence(run)


if __name__ == "__main__":
    main()
