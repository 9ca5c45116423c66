"""NBD requests with time limits."""

import errno
import time
from dataclasses import dataclass
from typing import Any

import nbd  # type: ignore

from ..cluster import ThrashCluster

KIB = 1 << 10
MIB = 1 << 20
BLOCK = 4 * KIB
# After so many seconds, a request that must not wait for space counts as hanging.
REQUEST_TIMEOUT = 60


@dataclass
class Request:
    name: str
    cookie: int
    # The errno of the answer, or None before it.
    status: int | None = None

    @property
    def is_refused(self) -> bool:
        return self.status == errno.ENOSPC


class Connection:
    """A connection to an image or a snapshot. Only writes may wait or fail, and only for lack of space."""

    def __init__(self, cluster: ThrashCluster, name: str) -> None:
        self.name = name
        self.handle: Any = nbd.NBD()
        deadline = time.monotonic() + REQUEST_TIMEOUT
        try:
            self.handle.aio_connect_uri(cluster.uri(f"{cluster.pool}/{name}"))
            while not self.handle.aio_is_ready():
                if time.monotonic() > deadline:
                    raise AssertionError(f"opening {name}: no answer in {REQUEST_TIMEOUT} s")
                self.handle.poll(100)
        except nbd.Error as error:
            raise AssertionError(f"opening {name}: {error}") from error

    def close(self) -> None:
        """libnbd closes the socket with the last reference."""
        self.handle.aio_disconnect(0)
        self.handle = None

    def read(self, offset: int, length: int) -> bytes:
        buffer = nbd.Buffer(length)
        self._require(self._request("read", offset, length, self.handle.aio_pread(buffer, offset)))
        return bytes(buffer.to_bytearray())

    def discard(self, offset: int, length: int) -> None:
        self._require(self._request("discard", offset, length, self.handle.aio_trim(length, offset)))

    def start_write(self, offset: int, data: bytes) -> Request:
        buffer = nbd.Buffer.from_bytearray(bytearray(data))
        return self._request("write", offset, len(data), self.handle.aio_pwrite(buffer, offset))

    def has_ended(self, request: Request, seconds: float = 0) -> bool:
        """Waits for the answer, at most so long."""
        deadline = time.monotonic() + seconds
        try:
            while request.status is None:
                left = max(0, deadline - time.monotonic())
                if self.handle.aio_command_completed(request.cookie):
                    request.status = 0
                elif not self.handle.poll(int(left * 1000)):
                    return False
        except nbd.Error as error:
            request.status = error.errnum
            if not request.is_refused:
                raise AssertionError(f"{request.name}: {error}") from error
        return True

    def finish(self, request: Request) -> None:
        if not self.has_ended(request, REQUEST_TIMEOUT):
            raise AssertionError(f"{request.name}: no answer in {REQUEST_TIMEOUT} s")

    def _require(self, request: Request) -> None:
        self.finish(request)
        if request.is_refused:
            raise AssertionError(f"{request.name}: ENOSPC")

    def _request(self, kind: str, offset: int, length: int, cookie: int) -> Request:
        return Request(f"{kind} of {length} bytes at {offset} of {self.name}", cookie)
