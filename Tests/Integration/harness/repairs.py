"""Images whose content is known, and the faults that their pools must survive."""

import random
import shutil

import nbd

from .disks import KIB, MIB, assert_same, random_bytes
from .erasure import CHUNK
from .images import connect
from .processes import wait_until
from .workspace import SEED

BLOCK = 4 * KIB
OBJECT = 4 * MIB
SIZE = 4 * OBJECT


class Disk:
    """An image, and what it must contain."""

    def __init__(self, images, name, content):
        self.images, self.name, self.content = images, name, bytearray(content)
        self.random = random.Random(f"{SEED} {name}")

    @classmethod
    def create(cls, images, name="disk", size=SIZE):
        content = random_bytes(size, name)
        images.create(name, f"{size}B", content)
        return cls(images, name, content)

    def write(self, count=60):
        """Writes parts of blocks, blocks, and whole stripes."""
        with connect(self.images.uri(self.name)) as handle:
            for _ in range(count):
                length = self.random.choice((512, BLOCK, BLOCK, 9216, CHUNK, 5 * CHUNK))
                alignment = self.random.choice((512, BLOCK))
                offset = self.random.randrange(0, len(self.content) - length, alignment)
                self.content[offset : offset + length] = data = self.random.randbytes(length)
                handle.pwrite(data, offset)

    def write_at(self, offset, length):
        self.write_all([(offset, self.random.randbytes(length))])

    def write_all(self, writes):
        """Takes pairs of an offset and data. A write that fails must change nothing."""
        with connect(self.images.uri(self.name)) as handle:
            for offset, data in writes:
                handle.pwrite(data, offset)
                self.content[offset : offset + len(data)] = data

    def discard(self, offset, length):
        with connect(self.images.uri(self.name)) as handle:
            handle.trim(length, offset)
        self.content[offset : offset + length] = bytes(length)

    def resize(self, size):
        self.images.rbd("resize", "--allow-shrink", "--size", f"{size}B", self.name)
        self.content = self.content[:size].ljust(size, b"\0")

    def snapshot(self, name):
        self.images.rbd("snap", "create", f"{self.name}@{name}")
        return Disk(self.images, f"{self.name}@{name}", self.content)

    def check(self):
        self.images.check(self.name, self.content)

    def object_at(self, offset):
        return f"{self.images.rbd.json('info', self.name)['block_name_prefix']}.{offset // OBJECT:016x}"


class Filler:
    """Writes an image from its start, as far as there is space."""

    def __init__(self, images):
        self.uri, self.written = images.create("filler", "4G"), 0

    def write(self):
        """Returns whether there was space for another MiB."""
        with connect(self.uri) as handle:
            try:
                handle.pwrite(random_bytes(MIB, self.written), self.written * MIB)
            except nbd.Error as error:
                assert error.errno == "ENOSPC"
                return False
        self.written += 1
        return True

    def fill(self):
        while self.write():
            pass

    def wait_for_space(self, mebibytes):
        target = self.written + mebibytes
        wait_until(f"the pool has taken {mebibytes} MiB", lambda: self.write() and self.written >= target)

    def check(self):
        with connect(self.uri) as handle:
            for number in range(self.written):
                assert_same(handle.pread(MIB, number * MIB), random_bytes(MIB, number))


def states(cluster):
    return [group["state"] for group in cluster.nacre.json("pg", "ls-by-pool", "pool")["pg_stats"]]


def wait_until_clean(cluster):
    wait_until("the pool is clean", lambda: all(state == "active+clean" for state in states(cluster)))


def used(cluster, osd):
    """The bytes of an OSD's data, as its store counts them."""
    return next(node["kb_used"] for node in cluster.nacre.json("osd", "df")["nodes"] if node["id"] == osd) * 1024


def stop_osds(cluster, *numbers):
    left = cluster.osds_up() - len(numbers)
    cluster.stop(*(f"osd.{number}" for number in numbers))
    wait_until("the OSDs are down", lambda: cluster.osds_up() == left)


def destroy(cluster, *numbers):
    """Wipes the disks of OSDs at the same moment, and removes the OSDs from the cluster."""
    cluster.kill(*(f"osd.{number}" for number in numbers))
    for number in numbers:
        shutil.rmtree(cluster.path / f"osd.{number}")
        purge = ("osd", "purge", number, "--yes-i-really-mean-it")
        wait_until(f"osd.{number} is purged", lambda purge=purge: cluster.nacre.succeeds(*purge))


def check_stores(cluster):
    cluster.stop()
    for number in cluster.osds:
        cluster.nacre("osd", "store", "fsck", cluster.path / f"osd.{number}")
