"""The memory, descriptors and threads of daemons."""

import collections
import contextlib
import os
import re
import time
from pathlib import Path
from typing import NamedTuple

from ..commands import Command
from .connections import expected_sockets, open_files


class Usage(NamedTuple):
    heap_kib: int
    resident_kib: int
    descriptors: int
    threads: int

    def without(self, kib):
        return self._replace(heap_kib=self.heap_kib - kib, resident_kib=self.resident_kib - kib)


# By how much two equal periods may differ.
NOISE = Usage(heap_kib=1024, resident_kib=16384, descriptors=0, threads=0)
# One daemon of such a kind leads or works, and faults move that role to another one.
TAKING_TURNS = ("mon", "mds", "backup", "mirror")
# The most writes that a PG remembers, and the memory for each. An hour of light load does not fill these logs.
LOGGED_WRITES, BYTES_PER_WRITE = 4096 + 3000, 160
# The block cache of each RocksDB keeps the blocks of compacted tables, so it slowly fills. With the least memory
# target, an OSD's has 8 MiB. The rest is for RocksDB's other arrays.
BLOCK_CACHE_KIB = 10 * 1024
# Dispatch starts and ends workers as it needs them. Only those beyond this number count.
IDLE_WORKERS = os.cpu_count() + 2


def build_heap_probe(workspace):
    library = workspace / "heap_probe.so"
    Command(workspace, "gcc")("-O2", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("heap_probe.c"))
    return library


def measure(pid, expected=()):
    """None while the process starts, or if a thread or a descriptor has just gone."""
    process = Path(f"/proc/{pid}")
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        names = [(task / "comm").read_text() for task in (process / "task").iterdir()]
        heap, arrays = (re.search(rf"{name} (\d+)", "".join(names)) for name in ("heap", "arrays"))
        resident = re.search(r"RssAnon:\s*(\d+)", (process / "status").read_text())
        if not (heap and arrays and resident):
            return None
        files = list(open_files(pid))
        cached = min(int(arrays[1]), BLOCK_CACHE_KIB * sum(file.endswith("/LOCK") for file in files))
        # The kernel starts and ends the workers of io_uring.
        threads = sum(not name.startswith("iou-") for name in names)
        threads -= min(IDLE_WORKERS, sum("-qos" in name for name in names))
        # RocksDB keeps its tables open, and their number rises and falls with compactions.
        descriptors = sum(not file.endswith(".sst") and file not in expected for file in files)
        return Usage(int(heap[1]), int(resident[1]) - cached, descriptors, threads)


def pg_log_kib(nacre, osd=None):
    """The memory that the PG logs of one OSD may take, or those of all."""
    writes = sum(
        min(LOGGED_WRITES, int(pg["version"].partition("'")[2]))
        for pg in nacre.json("pg", "ls")["pg_stats"]
        for member in pg["acting"]
        if osd in (None, member)
    )
    return writes * BYTES_PER_WRITE // 1024


class Resources:
    """`daemons` returns the pids by host and kind. The log `resources.tsv` has all samples."""

    def __init__(self, workspace, daemons):
        self.daemons, self.log = daemons, workspace.logs / "resources.tsv"
        self.samples = collections.defaultdict(list)

    def sample(self):
        pids = self.daemons()
        expected = expected_sockets(pids)
        with self.log.open("a") as log:
            for daemon, pid in pids.items():
                if usage := measure(pid, expected):
                    self.samples[daemon].append((time.time(), usage))
                    print(time.strftime("%T"), *daemon, pid, *usage, sep="\t", file=log)

    def floors(self, since):
        """The least that each daemon has used. Work in progress does not raise that, but a leak does."""
        recent = {daemon: [usage for at, usage in self.samples[daemon] if at >= since] for daemon in self.daemons()}
        return {daemon: Usage(*map(min, zip(*usages, strict=True))) for daemon, usages in recent.items()}


def growth(before, after):
    """Compares two results of `floors`. Yields the daemon, the resource and both amounts."""
    for host, kind in before:
        peers = [each for each in before if each[1] == kind] if kind in TAKING_TURNS else [(host, kind)]
        for index, resource in enumerate(Usage._fields):
            old, new = max(before[each][index] for each in peers), after[host, kind][index]
            if new > old + NOISE[index]:
                yield f"{kind} on {host}", resource, old, new
