"""A connection of `DiskClient` over vhost-user: a front end, and a driver with one request in its queue."""

import fcntl
import mmap
import os
import select
import socket
import struct

from ..nvme import SECTOR
from ..vhost_user import FrontEnd
from .disks import CHUNK

SET_FEATURES, SET_OWNER, SET_MEMORY, SET_RING_SIZE, SET_RING_ADDRESSES, SET_RING_BASE = 2, 3, 5, 8, 9, 10
SET_KICK, SET_CALL = 12, 13
HAS_WRITE_ZEROES, VERSION_1 = 1 << 14, 1 << 32
READ, WRITE, WRITE_ZEROES = 0, 1, 13
HAS_NEXT, IS_WRITABLE = 1, 2
# The layout of the shared memory.
DESCRIPTORS, AVAILABLE, USED, HEADER, STATUS, DATA = range(0, 6 * 4096, 4096)


class VhostUser:
    def __init__(self, path):
        self.socket, self.count = FrontEnd(path), 0
        self.file, self.kick, self.call = os.memfd_create("guest", os.MFD_ALLOW_SEALING), os.eventfd(0), os.eventfd(0)
        os.ftruncate(self.file, DATA + CHUNK)
        fcntl.fcntl(self.file, fcntl.F_ADD_SEALS, fcntl.F_SEAL_SHRINK)
        self.memory = mmap.mmap(self.file, 0)
        self._send(SET_OWNER)
        self._send(SET_FEATURES, VERSION_1 | HAS_WRITE_ZEROES)
        self._send(SET_MEMORY, 1, 0, len(self.memory), 0, 0, files=[self.file])
        self._send(SET_RING_SIZE, 128 << 32)
        self._send(SET_RING_BASE, 0)
        self._send(SET_RING_ADDRESSES, 0, DESCRIPTORS, USED, AVAILABLE, 0)
        self._send(SET_CALL, 0, files=[self.call])
        self._send(SET_KICK, 0, files=[self.kick])

    def _send(self, request, *words, files=()):
        socket.send_fds(self.socket, [struct.pack(f"<3I{len(words)}Q", request, 1, 8 * len(words), *words)], files)

    def _execute(self, kind, offset, data):
        struct.pack_into("<I4xQ", self.memory, HEADER, kind, offset // SECTOR)
        self.memory[DATA : DATA + len(data)], self.memory[STATUS] = data, 255
        flags = HAS_NEXT | IS_WRITABLE * (kind == READ)
        for index, part in enumerate([(HEADER, 16, HAS_NEXT), (DATA, len(data), flags), (STATUS, 1, IS_WRITABLE)]):
            struct.pack_into("<QIHH", self.memory, DESCRIPTORS + 16 * index, *part, index + 1)
        self.count = (self.count + 1) % 65536
        # The gateway polls the index, so it must change with a single store.
        with memoryview(self.memory).cast("H") as words:
            words[AVAILABLE // 2 + 1] = self.count
            os.eventfd_write(self.kick, 1)
            while words[USED // 2 + 1] != self.count:
                if self.socket in select.select([self.call, self.socket], [], [])[0]:
                    raise ConnectionError("the gateway has closed the connection")
                os.eventfd_read(self.call)
        if self.memory[STATUS]:
            raise OSError(f"the request has the status {self.memory[STATUS]}")
        return self.memory[DATA : DATA + len(data)]

    def read(self, offset, length):
        return self._execute(READ, offset, bytes(length))

    def write(self, offset, data):
        self._execute(WRITE, offset, data)

    def zero(self, offset, length):
        self._execute(WRITE_ZEROES, 0, struct.pack("<QII", offset // SECTOR, length // SECTOR, 0))

    def close(self):
        self.socket.close()
        self.memory.close()
        for descriptor in self.file, self.kick, self.call:
            os.close(descriptor)
