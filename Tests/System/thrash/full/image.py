"""An image, and what it and its snapshots must contain."""

import errno
import itertools
import random
from contextlib import closing
from typing import NamedTuple

from ..cluster import ThrashCluster
from .connection import BLOCK, Connection, Request

ZEROS = bytes(BLOCK)
# The bytes of each block.
Content = list[bytes]


class Write(NamedTuple):
    request: Request
    blocks: range
    data: dict[int, bytes]


class Image:
    """Each object has at most one request at a time, so every read has only one right answer. Ranges count blocks."""

    def __init__(self, cluster: ThrashCluster, name: str, size: int, object_size: int, *options: str) -> None:
        self.cluster = cluster
        self.name = name
        self.spec = f"{cluster.pool}/{name}"
        cluster.nacre("rbd", "create", "--size", f"{size}B", "--object-size", object_size, *options, self.spec)
        self.connection = Connection(cluster, name)
        self.content = [ZEROS] * (size // BLOCK)
        self.snapshots: dict[str, Content] = {}
        step = object_size // BLOCK
        self.objects = [range(first, first + step) for first in range(0, len(self.content), step)]
        self.writes: list[Write] = []
        self.refusals = 0
        self._data = random.Random(name)
        self._numbers = itertools.count()

    def is_busy(self, blocks: range) -> bool:
        return any(self._parts(blocks).keys() & self._parts(write.blocks).keys() for write in self.writes)

    def write(self, blocks: range) -> None:
        """Returns soon, even if the write waits for space."""
        data = {block: self.cluster.new_data(self._data, BLOCK) for block in blocks}
        request = self.connection.start_write(blocks.start * BLOCK, b"".join(data.values()))
        self.writes.append(Write(request, blocks, data))
        self.connection.has_ended(request, 0.2)
        self.collect_replies()

    def must_write(self, blocks: range) -> None:
        refusals = self.refusals
        self.write(blocks)
        self.finish_writes()
        if self.refusals > refusals:
            raise AssertionError(f"write at {blocks.start * BLOCK} of {self.name}: ENOSPC, although the data fits")

    def finish_writes(self) -> None:
        for write in self.writes:
            self.connection.finish(write.request)
        self.collect_replies()

    def collect_replies(self) -> None:
        for write in [write for write in self.writes if self.connection.has_ended(write.request)]:
            self.writes.remove(write)
            self.refusals += write.request.is_refused
            for block in self._applied_blocks(write) if write.request.is_refused else write.blocks:
                self.content[block] = write.data[block]

    def discard(self, blocks: range) -> None:
        self.connection.discard(blocks.start * BLOCK, len(blocks) * BLOCK)
        self.content[blocks.start : blocks.stop] = [ZEROS] * len(blocks)

    def take_snapshot(self) -> bool:
        """Returns whether there was space for it. No write may be in flight."""
        name = f"s{next(self._numbers)}"
        result = self.cluster.nacre.attempt("rbd", "snap", "create", f"{self.spec}@{name}")
        if result.returncode == errno.ENOSPC:
            return False
        assert result.returncode == 0, f"creating {self.name}@{name}: exit status {result.returncode}: {result.stderr}"
        self.snapshots[name] = list(self.content)
        return True

    def remove_snapshot(self, name: str) -> None:
        self.cluster.nacre("rbd", "snap", "rm", f"{self.spec}@{name}")
        del self.snapshots[name]

    def verify(self, ranges: list[range], snapshot: str | None = None) -> None:
        """Skips objects with a write in flight."""
        ranges = [blocks for blocks in ranges if not self.is_busy(blocks)]
        if snapshot is None:
            compare(self.connection, self.content, ranges)
        else:
            with closing(Connection(self.cluster, f"{self.name}@{snapshot}")) as connection:
                compare(connection, self.snapshots[snapshot], ranges)

    def _applied_blocks(self, write: Write) -> list[int]:
        """A refused write changes each object completely or not at all, and at least one object not at all."""
        applied: list[int] = []
        for part in self._parts(write.blocks).values():
            found = self.connection.read(part.start * BLOCK, len(part) * BLOCK)
            if found == b"".join(write.data[block] for block in part):
                applied += part
            elif found != b"".join(self.content[part.start : part.stop]):
                raise AssertionError(
                    f"{write.request.name}: after ENOSPC, an object has neither the old nor the new data"
                )
        if len(applied) == len(write.blocks):
            raise AssertionError(f"{write.request.name}: ENOSPC, but it was applied")
        return applied

    def _parts(self, blocks: range) -> dict[int, range]:
        """The blocks by the number of their object."""
        parts = (range(max(blocks.start, whole.start), min(blocks.stop, whole.stop)) for whole in self.objects)
        return {number: part for number, part in enumerate(parts) if part}


def compare(connection: Connection, content: Content, ranges: list[range]) -> None:
    for blocks in ranges:
        data = connection.read(blocks.start * BLOCK, len(blocks) * BLOCK)
        for index, block in enumerate(blocks):
            found = data[index * BLOCK : (index + 1) * BLOCK]
            if found != content[block]:
                starts = f"it begins with {found[:8].hex()}, and must begin with {content[block][:8].hex()}"
                raise AssertionError(f"wrong block at {block * BLOCK} of {connection.name}: {starts}")
