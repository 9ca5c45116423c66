"""Open images and snapshots. A failed request raises `OSError`."""

import contextlib
import ctypes
from ctypes import byref, c_uint64, c_void_p
from errno import EILSEQ, EIO

import nbd

from ..native import checked, librbd, wide


class LibrbdHandle:
    path = "librbd"

    def __init__(self, connection, view, read_only):
        self.view = view
        self.has_written = False
        self.image = c_void_p()
        snapshot = None if view is view.image else view.name.encode()
        open_image = librbd.rbd_open_read_only if read_only else librbd.rbd_open
        checked(open_image(connection.io, view.image.name.encode(), byref(self.image), snapshot))

    def size(self):
        size = c_uint64()
        checked(librbd.rbd_get_size(self.image, byref(size)))
        return size.value

    def read(self, offset, length):
        # Not zeros, so that bytes that librbd leaves untouched are noticed.
        buffer = ctypes.create_string_buffer(b"\xee" * length, length)
        count = checked(librbd.rbd_read(self.image, *wide(offset, length), buffer))
        return buffer.raw[:count]

    def write(self, offset, data):
        checked(librbd.rbd_write(self.image, *wide(offset, len(data)), data))

    def discard(self, offset, length):
        checked(librbd.rbd_discard(self.image, *wide(offset, length)))

    def write_zeroes(self, offset, length, is_thick):
        checked(librbd.rbd_write_zeroes(self.image, *wide(offset, length), int(is_thick), 0))

    def write_same(self, offset, length, pattern):
        checked(librbd.rbd_writesame(self.image, *wide(offset, length), pattern, *wide(len(pattern)), 0))

    def compare_and_write(self, offset, expected, data):
        """Returns the offset of the mismatch, or None."""
        mismatch = c_uint64()
        result = librbd.rbd_compare_and_write(self.image, *wide(offset, len(data)), expected, data, byref(mismatch), 0)
        if result == -EILSEQ:
            return mismatch.value
        checked(result)
        return None

    def flush(self):
        checked(librbd.rbd_flush(self.image))

    def resize(self, size):
        checked(librbd.rbd_resize(self.image, *wide(size)))

    def create_snapshot(self, name):
        checked(librbd.rbd_snap_create(self.image, name.encode()))

    def close(self):
        checked(librbd.rbd_close(self.image))


@contextlib.contextmanager
def as_os_error():
    try:
        yield
    except nbd.Error as error:
        raise OSError(error.errnum or EIO, error.string) from None


class NBDHandle:
    path = "nbd"

    @as_os_error()
    def __init__(self, uri, view):
        self.view = view
        self.has_written = False
        self.connection = nbd.NBD()
        self.connection.connect_uri(uri)

    def size(self):
        """The size at the time of connecting."""
        return self.connection.get_size()

    @as_os_error()
    def read(self, offset, length):
        return bytes(self.connection.pread(length, offset))

    @as_os_error()
    def write(self, offset, data):
        self.connection.pwrite(data, offset)

    @as_os_error()
    def discard(self, offset, length):
        self.connection.trim(length, offset)

    @as_os_error()
    def write_zeroes(self, offset, length, is_thick):
        self.connection.zero(length, offset, nbd.CMD_FLAG_NO_HOLE if is_thick else 0)

    @as_os_error()
    def flush(self):
        self.connection.flush()

    @as_os_error()
    def close(self):
        self.connection.shutdown()
