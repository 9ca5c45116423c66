"""The image that fills the cluster."""

import errno
import random
import time

from ..cluster import ThrashCluster, wait_strictly
from .connection import BLOCK, MIB, REQUEST_TIMEOUT, Connection, Request

OBJECT_MIB = 4
SCATTERED_MIB = 64


class Filler:
    """It has no snapshots. It begins with scattered blocks, whose holes a recovery must keep. Positions count MiB."""

    def __init__(self, cluster: ThrashCluster, rng: random.Random) -> None:
        self.cluster = cluster
        self.rng = rng
        self.spec = f"{cluster.pool}/filler"
        self.data = cluster.new_data(rng, MIB)
        self.writes: list[tuple[int, Request]] = []
        self.position = 0
        wait_strictly("the filler is created", self._create, REQUEST_TIMEOUT)
        self.connection = Connection(cluster, "filler")
        for position in range(SCATTERED_MIB):
            self._write(position, BLOCK)
        self._await_writes(3)

    def grow(self) -> bool:
        """Writes a burst, so that OSDs run full with writes in flight. Returns whether any of it was accepted."""
        count = self.rng.choice((4, 8, 16))
        burst = [self._write(self.position + index, MIB) for index in range(count)]
        self.position += count
        self._await_writes(3)
        return any(request.status == 0 for request in burst)

    def remove(self) -> None:
        # In an erasure-coded pool, a write waits up to 5 s before it is refused.
        self._await_writes(7)
        if self.writes:
            self._make_space_for_writes()
        self.connection.close()
        wait_strictly("the gateway closes the filler", lambda: self._attempt(errno.EBUSY, "rm"), REQUEST_TIMEOUT)

    def _make_space_for_writes(self) -> None:
        """A write with too few copies waits for space, and keeps the image open. So the other objects go first."""
        busy = {position // OBJECT_MIB for position, _ in self.writes}
        for number in range(self.position // OBJECT_MIB):
            if number not in busy:
                self.connection.discard(number * OBJECT_MIB * MIB, OBJECT_MIB * MIB)
        for _, request in self.writes:
            self.connection.finish(request)

    def _write(self, position: int, length: int) -> Request:
        """Writes the end of a MiB."""
        request = self.connection.start_write((position + 1) * MIB - length, self.data[:length])
        self.writes.append((position, request))
        return request

    def _await_writes(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        self.writes = [
            (position, request)
            for position, request in self.writes
            if not self.connection.has_ended(request, deadline - time.monotonic())
        ]

    def _create(self) -> bool:
        return self._attempt(errno.ENOSPC, "create", "--size", "8G", "--object-size", f"{OBJECT_MIB}M")

    def _attempt(self, passing_error: int, *command: str) -> bool:
        result = self.cluster.nacre.attempt("rbd", *command, self.spec)
        status = result.returncode
        assert status in (0, passing_error), f"rbd {command[0]} of the filler: exit status {status}: {result.stderr}"
        return status == 0
