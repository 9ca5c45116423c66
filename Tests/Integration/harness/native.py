"""The C functions of librados and librbd, for the calls that Ceph's modules for Python lack."""

import ctypes
import os
import queue
import threading
from ctypes import byref, c_uint64, c_void_p

from .processes import TIMEOUT

librados = ctypes.CDLL("librados.so.2")
librbd = ctypes.CDLL("librbd.so.1")


def checked(result):
    if result < 0:
        raise OSError(-result, os.strerror(-result))
    return result


def wide(*numbers):
    """Arguments of 64 bits. Plain numbers are passed as `int`."""
    return [c_uint64(number) for number in numbers]


class Connection:
    """A client of its own, with one pool open as `io`."""

    def __init__(self, conf, pool):
        self.cluster, self.io = c_void_p(), c_void_p()
        checked(librados.rados_create(byref(self.cluster), b"admin"))
        checked(librados.rados_conf_read_file(self.cluster, bytes(conf)))
        checked(librados.rados_connect(self.cluster))
        checked(librados.rados_ioctx_create(self.cluster, pool.encode(), byref(self.io)))

    def close(self):
        librados.rados_ioctx_destroy(self.io)
        librados.rados_shutdown(self.cluster)


class Caller:
    """Calls functions in another thread, because no signal ends a call of librados that hangs."""

    def __init__(self):
        self.calls, self.results = queue.SimpleQueue(), queue.SimpleQueue()
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            function = self.calls.get()
            try:
                self.results.put((function(), None))
            except BaseException as error:
                self.results.put((None, error))

    def __call__(self, function):
        self.calls.put(function)
        try:
            result, error = self.results.get(timeout=2 * TIMEOUT)
        except queue.Empty:
            raise AssertionError(f"no answer within {2 * TIMEOUT} s") from None
        if error:
            raise error
        return result
