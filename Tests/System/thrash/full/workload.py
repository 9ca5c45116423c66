"""Random use of a thick and a thin image with many snapshots."""

import random
import time

from ..cluster import ThrashCluster
from .connection import BLOCK, MIB
from .image import Image

# The manual's example of a schedule keeps so many snapshots.
MOST_SNAPSHOTS = 35
# Between two snapshots, an image is written in so many extents. So its versions share most blocks, and always fit.
EXTENTS_PER_SNAPSHOT = 3
IMAGE_SIZE = 16 * MIB


class Workload:
    def __init__(self, cluster: ThrashCluster, rng: random.Random, object_size: int) -> None:
        self.rng = rng
        self.thick = Image(cluster, "thick", IMAGE_SIZE, object_size, "--thick-provision")
        self.thin = Image(cluster, "thin", IMAGE_SIZE, object_size)
        self.images = [self.thick, self.thin]
        self.extents = {image: self._new_extents(image) for image in self.images}
        self.steps = 0

    def create_history(self) -> None:
        """A quarter of the thick image keeps its allocated zeros. The thin one begins with a block in each MiB."""
        for blocks in self.thick.objects:
            self.thick.must_write(blocks[: len(blocks) * 3 // 4])
        for end in range(MIB, IMAGE_SIZE + 1, MIB):
            self.thin.must_write(range(end // BLOCK - 1, end // BLOCK))
        for image in self.images * MOST_SNAPSHOTS:
            if not image.take_snapshot():
                raise AssertionError(f"no space for a snapshot of {image.name}, although the data fits")
            for blocks in self._new_extents(image):
                image.must_write(blocks)

    def step(self) -> None:
        self.steps += 1
        image = self.rng.choice(self.images)
        image.collect_replies()
        extent = self.rng.choice(self.extents[image])
        roll = self.rng.randrange(100)
        if roll < 6 and not image.writes:
            self._rotate_snapshots(image)
        elif roll < 50 and not image.is_busy(extent):
            image.write(extent)
        elif roll < 60 and not image.is_busy(extent):
            image.discard(self._discarded_blocks(image, extent))
        else:
            snapshot = self.rng.choice(list(image.snapshots)) if roll >= 90 else None
            image.verify([extent, self._any_blocks(image)], snapshot)
        time.sleep(0.01)

    def write_everywhere(self) -> None:
        for image in self.images:
            image.finish_writes()
            for blocks in image.objects:
                image.must_write(blocks[:1])

    def verify_images(self) -> None:
        for image in self.images:
            image.verify(image.objects)

    def verify_all(self) -> None:
        for image in self.images:
            for snapshot in (None, *image.snapshots):
                image.verify(image.objects, snapshot)

    def _rotate_snapshots(self, image: Image) -> None:
        if len(image.snapshots) == MOST_SNAPSHOTS:
            # Most often the oldest, as a schedule does.
            names = list(image.snapshots)
            image.remove_snapshot(self.rng.choice(names) if self.rng.random() < 0.3 else names[0])
        if image.take_snapshot():
            self.extents[image] = self._new_extents(image)

    def _discarded_blocks(self, image: Image, extent: range) -> range:
        """Sometimes a whole object of the thin image, so that it stays thin."""
        if image is self.thin and self.rng.random() < 0.05:
            return next(blocks for blocks in image.objects if extent.start in blocks)
        return extent

    def _new_extents(self, image: Image) -> list[range]:
        return [self._any_blocks(image) for _ in range(EXTENTS_PER_SNAPSHOT)]

    def _any_blocks(self, image: Image) -> range:
        """Some ranges cross the end of an object, and some are whole stripes."""
        count = self.rng.choice((1, 1, 2, 16, 32))
        if self.rng.random() < 0.1:
            first = self.rng.choice(image.objects[1:]).start - count // 2
        else:
            first = self.rng.randrange(0, len(image.content) - count, self.rng.choice((1, count)))
        return range(first, first + count)
