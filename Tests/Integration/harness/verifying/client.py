"""What all verifying clients share: a thread, a connection, and a record of what went wrong."""

import contextlib
import dataclasses
import random
import time

from ..processes import wait_until
from ..workspace import SEED
from ..writers import Loop


@dataclasses.dataclass
class Failure:
    """A request that has failed. The times are those of `time.time`."""

    start: float
    end: float
    error: Exception


class Client:
    """Makes one request at a time, from the network of a `Host`. A subclass has the model.

    `connect` returns a connection with a method `close`. A request that fails goes to `failures`, and is repeated on a
    new connection, so the model is never in doubt. A wrong answer goes to `mismatches`.
    """

    def __init__(self, name, connect, seed=SEED, pause=0.25):
        self.name, self.pause = name, pause
        self.random = random.Random(f"{seed} {name}")
        self.failures, self.mismatches = [], []
        self.waits_since, self.longest_wait = None, 0
        self._connect, self._connection = connect, None
        self._is_ending = False

    def step(self):
        """Makes a random change, and checks what it replaces."""
        raise NotImplementedError

    def verify(self):
        """Checks all data."""
        raise NotImplementedError

    def start(self, workspace, host):
        with host.entered():
            self.loop = Loop(workspace, self._run)
        return self

    def wait_for_progress(self, steps=5):
        self.loop.wait_for_progress(steps)

    def finish(self):
        """Checks all data, and disconnects. The caller judges `failures` and `mismatches`."""
        self._is_ending = True
        wait_until(f"{self.name} has checked its data", lambda: not self.loop.thread.is_alive(), timeout=300)
        self.loop.check()

    def _run(self):
        if self._is_ending:
            self.verify()
            self._connection.close()
            self.loop.is_finishing = True
        else:
            self.step()
            time.sleep(self.pause)

    def request(self, method, *arguments):
        while True:
            start = self.waits_since = time.time()
            try:
                self._connection = self._connection or self._connect()
                return getattr(self._connection, method)(*arguments)
            except Exception as error:
                self.failures.append(Failure(start, time.time(), error))
            finally:
                self.waits_since, self.longest_wait = None, max(self.longest_wait, time.time() - start)
            with contextlib.suppress(Exception):
                self._connection.close()
            self._connection = None
            time.sleep(1)
            assert not self.loop.is_finishing, "the test has ended"

    def compare(self, what, found, expected):
        if found != expected:
            self.mismatches.append(f"{time.strftime('%T')} {what} is {found!r:.100} instead of {expected!r:.100}")

    def new_data(self, length):
        """Three times in four, it can be compressed."""
        if self.random.random() < 0.25:
            return self.random.randbytes(length)
        return b"".join(self.random.randbytes(128) * 4 for _ in range(0, length, 512))[:length]
