"""An image with many snapshots and some clones, whose contents are known."""

import random

from .compression import half_random
from .disks import MIB, assert_same
from .images import connect
from .space import BLOCK
from .workspace import SEED

SIZE = 8 * MIB


class History:
    """`system` is a `Container`. Each snapshot differs from the one before in a few scattered blocks."""

    def __init__(self, system, pool, snapshots, changed):
        self.image, self.random = f"{pool}/history", random.Random(f"{SEED} {pool}")
        rbd = system.nacre.extended("rbd")
        rbd("create", "--size", f"{SIZE}B", "--object-size", "256K", self.image)
        # By the name of each image and snapshot. Versions share their blocks.
        self.blocks = {self.image: [bytes(BLOCK)] * (SIZE // BLOCK)}
        self.snapshots = []
        self._write(system, self.image, SIZE // BLOCK * 3 // 4)
        for number in range(snapshots):
            self.snapshots.append(name := f"{self.image}@s{number}")
            rbd("snap", "create", name)
            self.blocks[name] = list(self.blocks[self.image])
            self._write(system, self.image, changed)
        for number, parent in enumerate(self.snapshots[::17]):
            rbd("clone", parent, clone := f"{pool}/clone{number}")
            self.blocks[clone] = list(self.blocks[parent])
            self._write(system, clone, changed)

    def _write(self, system, image, count):
        with system.host.entered(), connect(f"nbd://127.0.0.1/{image}") as handle:
            for index in self.random.sample(range(SIZE // BLOCK), count):
                self.blocks[image][index] = half_random(self.random, BLOCK)
                handle.pwrite(self.blocks[image][index], index * BLOCK)

    def remove_snapshots(self, system, names):
        for name in names:
            system.nacre("rbd", "snap", "rm", name)
            self.snapshots.remove(name)
            del self.blocks[name]

    def check(self, system):
        for name, blocks in self.blocks.items():
            assert_same(system.nacre("rbd", "export", "--no-progress", name, "-", text=False), b"".join(blocks))
        self.check_diffs(system)

    def check_diffs(self, system):
        """A diff takes its objects from the index, and must not miss a change."""
        for base in self.snapshots[::-8]:
            extents = system.nacre.json("rbd", "diff", "--from-snap", base.partition("@")[2], self.image)
            listed = {
                offset // BLOCK
                for extent in extents
                for offset in range(extent["offset"], extent["offset"] + extent["length"], BLOCK)
            }
            pairs = zip(self.blocks[base], self.blocks[self.image], strict=True)
            assert {index for index, (old, new) in enumerate(pairs) if old != new} <= listed, base
