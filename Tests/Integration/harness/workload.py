"""A client that outlives its gateway and its cluster, and knows every state that its disks have had."""

import random
import time

import nbd

from .disks import KIB, MIB, assert_same
from .processes import wait_until
from .truth import CheckedHandle, register_gateway
from .workspace import SEED
from .writers import Loop

SIZE, BLOCK = 2 * MIB, 8 * KIB
# Seconds between writes.
PAUSE = 0.25


class Workload:
    """Stands for a virtual machine. It creates its images, and writes numbered blocks to them in turn.

    A `place` is a `Container` or a `Site`.
    """

    def __init__(self, place, *images):
        self.images, self.writes, self.acknowledged = images, [], 0
        self.generator = random.Random(f"{SEED} {images}")
        for image in images:
            place.nacre("rbd", "create", "--size", f"{SIZE // MIB}M", "--object-size", "256K", image)

    def start(self, place, at_least=None):
        """The disks must be of one moment, with all acknowledged writes, or with the first `at_least` of them."""
        register_gateway(place, None, place.socket)
        self.handles = [CheckedHandle(nbd.NBD(), place.socket) for _ in self.images]
        for image, handle in zip(self.images, self.handles, strict=True):
            handle.connect_uri(f"nbd+unix:///{image}?socket={place.socket}")
        self.contents = self._read()
        self.acknowledged = self.check(self.contents, at_least)
        self.writes = self.writes[: self.acknowledged]
        self.loop = Loop(place.workspace, self._write)
        self.wait_for_progress()

    def check(self, contents, at_least=None):
        """Checks contents of the disks as `start` does. Returns the number of writes that they have."""
        count = max(int.from_bytes(disk[at : at + 8], "big") for disk in contents for at in range(0, SIZE, BLOCK))
        assert count >= (self.acknowledged if at_least is None else at_least), f"{self.images} have lost writes"
        expected = [bytearray(SIZE) for _ in self.images]
        for disk, offset, data in self.writes[:count]:
            expected[disk][offset : offset + BLOCK] = data
        for pair in zip(contents, expected, strict=True):
            assert_same(*pair)
        return count

    def wait_for_progress(self):
        self.loop.wait_for_progress(8)

    def stop(self):
        """No request may have failed."""
        self.loop.finish()
        self.check(self._read())
        for handle in self.handles:
            handle.shutdown()

    def wait_for_crash(self):
        """Its gateway has ended."""
        if not isinstance(wait_until("the client has lost its gateway", lambda: self.loop.error), nbd.Error):
            self.loop.check()

    def _read(self):
        return [bytearray(handle.pread(SIZE, 0)) for handle in self.handles]

    def _write(self):
        number = len(self.writes) + 1
        disk, offset = number % len(self.images), self.generator.randrange(0, SIZE, BLOCK)
        data = number.to_bytes(8, "big") + self.generator.randbytes(BLOCK - 8)
        # The write would hide that an earlier one was lost.
        assert_same(self.handles[disk].pread(BLOCK, offset), self.contents[disk][offset : offset + BLOCK])
        self.writes.append((disk, offset, data))
        self.handles[disk].pwrite(data, offset)
        self.contents[disk][offset : offset + BLOCK] = data
        self.acknowledged = number
        time.sleep(PAUSE)


def start_workload(place, image):
    workload = Workload(place, image)
    workload.start(place)
    return workload


def fill_pool(place):
    """Starts two workloads in the manual's pool: one on a group, and one in the namespace `tenant`."""
    database = Workload(place, "vms/db", "vms/log")
    place.nacre("rbd", "group", "create", "vms/database")
    for image in database.images:
        place.nacre("rbd", "group", "image", "add", "vms/database", image)
    database.start(place)
    return [database, start_workload(place, "vms/tenant/web")]


def assert_pool_is_whole(place, *others):
    """It has what `fill_pool` has created, these other images, and no more."""
    rbd = place.nacre.extended("rbd")
    assert sorted(rbd.lines("ls", "vms")) == sorted(["db", "log", *others])
    assert rbd.lines("ls", "vms/tenant") == ["web"]
    assert sorted(each["image"] for each in rbd.json("group", "image", "ls", "vms/database")) == ["db", "log"]
