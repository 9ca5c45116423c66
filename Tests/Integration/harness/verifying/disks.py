"""A verifying client of an image, and its connections."""

import contextlib
import math
import time

import nbd
import rados
import rbd

from ..disks import KIB, MIB
from ..nvme import Controller, retrying
from .client import Client

BLOCK = 4 * KIB
# No request crosses a multiple of this. Objects must not be smaller, so that a snapshot has all of a write or nothing.
CHUNK = 256 * KIB


def fingerprint(data, offset=0):
    """That of a disk is the sum of those of its parts."""
    return sum(hash((offset + at, bytes(data[at : at + BLOCK]))) for at in range(0, len(data), BLOCK))


class DiskClient(Client):
    """Fills an empty image of this size, and then changes it at random. It knows each state that the image has had."""

    def __init__(self, name, connect, size=8 * MIB, **options):
        super().__init__(name, connect, **options)
        self.content = bytearray(size)
        self._unwritten = list(range(0, size, CHUNK))
        self._state = fingerprint(self.content)
        self._replaced_at = {self._state: math.inf}

    def current_until(self, content):
        """The time until which the image had this content: infinity if it still has, and None if it never had."""
        return self._replaced_at.get(fingerprint(content))

    def step(self):
        offset, length = (self._unwritten.pop(), CHUNK) if self._unwritten else self._random_range()
        self._check(offset, length)
        is_zeroing = self.random.random() < 0.05
        data = bytes(length) if is_zeroing else self.new_data(length)
        former = self._state
        self._state += fingerprint(data, offset) - fingerprint(self.content[offset : offset + length], offset)
        self._replaced_at[self._state] = math.inf
        self.request(*(("zero", offset, length) if is_zeroing else ("write", offset, data)))
        self.content[offset : offset + length] = data
        if former != self._state:
            self._replaced_at[former] = time.time()

    def verify(self):
        for offset in range(0, len(self.content), CHUNK):
            self._check(offset, CHUNK)

    def _random_range(self):
        # Most requests go to the start of the image. Other data rests for long enough to be compressed or encoded.
        offset = int(len(self.content) // BLOCK * self.random.random() ** 4) * BLOCK
        return offset, min(self.random.choice((1, 1, 1, 2, 4, 16, 64)) * BLOCK, CHUNK - offset % CHUNK)

    def _check(self, offset, length):
        found = self.request("read", offset, length)
        self.compare(f"the range {offset}+{length}", found, self.content[offset : offset + length])


class NBD:
    def __init__(self, uri):
        self.handle = nbd.NBD()
        self.handle.connect_uri(uri)

    def read(self, offset, length):
        return self.handle.pread(length, offset)

    def write(self, offset, data):
        self.handle.pwrite(data, offset)

    def zero(self, offset, length):
        self.handle.zero(length, offset)

    def close(self):
        self.handle.shutdown()


class NVMe:
    """`line` is a `ConnectLine`."""

    def __init__(self, workspace, line):
        self.controller = Controller(workspace, line.address, line.subsystem, line.host, source="0.0.0.0")

    def read(self, offset, length):
        return retrying(lambda: self.controller.read(offset, length))

    def write(self, offset, data):
        retrying(lambda: self.controller.write(offset, data))

    def zero(self, offset, length):
        retrying(lambda: self.controller.zero(offset, length, deallocate=True))

    def close(self):
        try:
            self.controller.disconnect()
        finally:
            self.controller.lose()


class Librbd:
    """`conf` must name the keyring of client.admin."""

    def __init__(self, conf, pool, image):
        with contextlib.ExitStack() as stack:
            cluster = stack.enter_context(rados.Rados(conffile=str(conf), conf={"rbd_cache": "false"}))
            self.image = stack.enter_context(rbd.Image(stack.enter_context(cluster.open_ioctx(pool)), image))
            self.close = stack.pop_all().close

    def read(self, offset, length):
        return self.image.read(offset, length)

    def write(self, offset, data):
        self.image.write(data, offset)

    def zero(self, offset, length):
        self.image.write_zeroes(offset, length)
