"""Images that use their space badly, and what the cluster reports about them."""

import os
import random
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from .cluster import Cluster
from .compression import pool_statistics
from .images import Images, connect
from .processes import TIMEOUT, CommandError, wait_until

BLOCK = 4096
MIB = 1 << 20


def pack_promptly(cluster: Cluster) -> None:
    cluster.nacre("config", "set", "osd", "osd_compression_delay", 1)


def scattered_blocks(rng: random.Random, size: int, count: int) -> list[tuple[int, bytes]]:
    return [(block * BLOCK, rng.randbytes(BLOCK)) for block in rng.sample(range(size // BLOCK), count)]


def write_blocks(images: Images, name: str, blocks: Iterable[tuple[int, bytes]]) -> None:
    with connect(images.uri(name)) as handle:
        for offset, data in blocks:
            handle.pwrite(data, offset)


def raw_used(cluster: Cluster) -> int:
    return cluster.nacre.json("df")["stats"]["total_used_bytes"]


def wait_until_packed(cluster: Cluster, pool: str, limit: float, timeout: float = TIMEOUT) -> dict[str, Any]:
    """Waits until all OSDs together use at most so many bytes, and the pool's USED is within 10 % of that."""

    def statistics() -> dict[str, Any]:
        found, raw = pool_statistics(cluster.nacre, pool), raw_used(cluster)
        if raw > limit or not 0.9 * raw <= found["bytes_used"] <= 1.1 * raw:
            raise CommandError(f"the OSDs use {raw} bytes: {found}")
        return found

    return wait_until(f"the OSDs use at most {limit} bytes", statistics, timeout)


def bytes_read(cluster: Cluster) -> int:
    """What all OSDs have read from their disks."""
    lines = (Path(f"/proc/{cluster.daemons[f'osd.{osd}'].child.pid}/io").read_text() for osd in cluster.osds)
    return sum(int(text.split("read_bytes:")[1].split()[0]) for text in lines)


def table_bytes(cluster: Cluster, osd: int) -> int:
    """The size of RocksDB's tables."""
    with os.scandir(cluster.path / f"osd.{osd}" / "meta") as entries:
        return sum(entry.stat().st_size for entry in entries if entry.name.endswith(".sst"))


def bytes_written(cluster: Cluster, osd: int) -> int:
    """What an OSD has written to its disk since it started."""
    text = Path(f"/proc/{cluster.daemons[f'osd.{osd}'].child.pid}/io").read_text()
    return int(text.split("write_bytes:")[1].split()[0])
