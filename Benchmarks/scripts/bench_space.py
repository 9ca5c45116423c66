#!/usr/bin/python3
"""The work of tools/bench space."""

import argparse
import contextlib
import json
import random
import statistics
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from harness.cluster import Cluster
from harness.commands import Command
from harness.compression import pool_statistics
from harness.erasure import ErasurePool, Pool
from harness.images import Images
from harness.processes import exit_on_signals
from harness.space import MIB, bytes_read, pack_promptly, raw_used, scattered_blocks, table_bytes, write_blocks
from harness.workspace import NACRE, standalone_workspace

SIZE = 128 * MIB
CHANGED = 328
# Space is at rest when it has not changed for so many seconds. Folds begin after 10.
REST = 15

Figures = dict[str, float]


class Run:
    """A cluster with one pool."""

    def __init__(self, cluster: Cluster, is_erasure_coded: bool) -> None:
        self.cluster, self.rng, self.peak = cluster, random.Random(1), 0
        cluster.nacre("osd", "pool", "delete", "rbd", "rbd", "--yes-i-really-really-mean-it")
        if is_erasure_coded:
            ErasurePool(cluster.nacre, "pool")
        else:
            cluster.create_pool("pool")
        self.pool = Pool(cluster.nacre, "pool", 300)
        self.pool.wait_until_clean()
        pack_promptly(cluster)
        self.images = Images(cluster, "pool", cluster.workspace)
        self.images.rbd = cluster.nacre.extended("rbd", "--rbd-default-pool", "pool")

    def used(self) -> int:
        used = raw_used(self.cluster)
        self.peak = max(self.peak, used)
        return used

    def overwrite(self, name: str, size: int = SIZE, count: int = CHANGED) -> None:
        write_blocks(self.images, name, scattered_blocks(self.rng, size, count))
        self.used()

    def rest(self) -> None:
        used, since = self.used(), time.monotonic()
        while time.monotonic() < since + REST:
            time.sleep(0.5)
            if (now := self.used()) != used:
                used, since = now, time.monotonic()

    def figures(self) -> Figures:
        self.rest()
        before = bytes_read(self.cluster)
        assert self.pool.deep_scrub() == []
        read, pool, osds = bytes_read(self.cluster) - before, pool_statistics(self.cluster.nacre, "pool"), 3
        return {
            "STORED, MiB": pool["stored"] / MIB,
            "space at rest, MiB": self.used() / osds / MIB,
            "peak, MiB": self.peak / osds / MIB,
            "read by a deep scrub, MiB": read / osds / MIB,
            "RocksDB, MiB": table_bytes(self.cluster, 0) / MIB,
            "USED, of what the OSDs use": pool["bytes_used"] / self.used(),
        }

    def fio(self, name: str, *options: str) -> float:
        """The requests per second of a job."""
        job = ("--name=job", "--ioengine=nbd", f"--uri={self.images.uri(name)}", "--output-format=json", *options)
        output = Command(self.cluster.workspace, "fio")(*job)
        result = json.loads(output[output.index("{") :])["jobs"][0]
        return float(result["read"]["iops"] + result["write"]["iops"])


def make_history(run: Run) -> None:
    run.images.create("disk", f"{SIZE}B", run.rng.randbytes(SIZE))
    for number in range(35):
        run.images.rbd("snap", "create", f"disk@{number}")
        run.overwrite("disk")


def snapshots(run: Run) -> Figures:
    make_history(run)
    return run.figures()


def thin(run: Run) -> Figures:
    run.images.create("disk", "1G")
    run.overwrite("disk", 1 << 30, 2000)
    return run.figures()


def clones(run: Run) -> Figures:
    run.images.create("parent", f"{SIZE}B", run.rng.randbytes(SIZE))
    run.images.rbd("snap", "create", "parent@base")
    for number in range(5):
        run.images.clone("parent@base", f"clone{number}")
        run.overwrite(f"clone{number}")
    return run.figures()


def reads(run: Run) -> Figures:
    make_history(run)
    run.rest()
    timed = ("--time_based", "--runtime=3")
    return {
        "random reads of 4 KiB, per second": run.fio("disk", "--rw=randread", "--bs=4k", "--iodepth=32", *timed),
        "sequential reads, MiB/s": run.fio("disk", "--rw=read", "--bs=1m", "--iodepth=4", *timed),
    }


def writes(run: Run) -> Figures:
    run.images.create("busy", "512M")
    run.fio("busy", "--rw=write", "--bs=1m", "--iodepth=4")

    def rate(numbers: range) -> float:
        rates = []
        for number in numbers:
            run.images.rbd("snap", "create", f"busy@{number}")
            job = ("--rw=randwrite", "--bs=4k", "--iodepth=32", "--io_size=24m", f"--randseed={number + 1}")
            rates.append(run.fio("busy", *job))
            time.sleep(1)
        return statistics.harmonic_mean(rates)

    run.cluster.nacre("config", "set", "osd", "osd_compression_delay", 3600)
    alone = rate(range(3))
    pack_promptly(run.cluster)
    return {"writes after a snapshot, per second": alone, "the same beside the packing": rate(range(3, 6))}


CASES: dict[str, Callable[[Run], Figures]] = {
    "snapshots": snapshots,
    "erasure": snapshots,
    "thin": thin,
    "clones": clones,
    "reads": reads,
    "writes": writes,
}


@contextlib.contextmanager
def start(program: Path, case: str) -> Iterator[Run]:
    with standalone_workspace(command_timeout=300) as workspace:
        cluster = Cluster(workspace, monitors=1, is_encrypted=False, osds=3)
        cluster.nacre = Command(workspace, program, env=cluster.env)
        cluster.start()
        yield Run(cluster, case == "erasure")
        cluster.stop()


def measure(case: str, programs: list[Path], rounds: int) -> None:
    results: list[list[Figures]] = [[] for _ in programs]
    for _ in range(rounds):
        for program, own in zip(programs, results, strict=True):
            with start(program, case) as run:
                own.append(CASES[case](run))
    print(f"{case:<40}{'this':>12}" + (f"{'other':>12}{'ratio':>8}" if len(programs) > 1 else ""))
    for name in results[0][0]:
        medians = [statistics.median(figures[name] for figures in own) for own in results]
        ratio = f"{medians[0] / medians[1]:8.2f}" if len(medians) > 1 and medians[1] else ""
        print(f"  {name:<38}" + "".join(f"{median:12.2f}" for median in medians) + ratio, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/bench space")
    parser.add_argument("--only", choices=CASES)
    parser.add_argument("--beside", type=Path)
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    exit_on_signals()
    programs = [Path(NACRE), *([args.beside.resolve()] if args.beside else [])]
    for case in [args.only] if args.only else CASES:
        measure(case, programs, args.rounds if case in ("reads", "writes") else 1)


if __name__ == "__main__":
    main()
