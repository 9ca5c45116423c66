"""Child processes, and waiting for conditions."""

import os
import re
import signal
import subprocess
import time
import urllib.error
from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import Any, TypeVar

import pytest

# Seconds after which a command or a condition counts as hanging. It is far above what a busy machine needs.
TIMEOUT = 120
# What the harness raises when a check fails. Programs that use it without pytest's runner catch these.
FAILURES = (AssertionError, pytest.fail.Exception, subprocess.TimeoutExpired)

Result = TypeVar("Result")


def tied_to_parent(command: Iterable[object]) -> list[str]:
    """The command, so that it dies with this process. With `preexec_fn`, each start would copy this large process."""
    return ["/usr/bin/setpriv", "--pdeathsig", "KILL", "--", *map(str, command)]


class CommandError(AssertionError):
    """A command has failed."""


def wait_until(
    what: str,
    condition: Callable[[], Result | None],
    timeout: float = TIMEOUT,
    longest_pause: float = 0.5,
    ignored: tuple[type[Exception], ...] = (CommandError, urllib.error.URLError),
) -> Result:
    """Polls until the condition returns something true, and returns that. It may raise the ignored errors."""
    __tracebackhide__ = True
    start = time.monotonic()
    while True:
        attempt = time.monotonic()
        try:
            if result := condition():
                return result
            last: object = result
        except ignored as error:
            last = error
        now = time.monotonic()
        if now - start > timeout:
            pytest.fail(f"waited {timeout} s until {what}; last result: {last}")
        # Short waits end promptly. Long waits and costly conditions leave the processors to the cluster.
        time.sleep(min(longest_pause, max(0.01, now - attempt, (now - start) / 10)))


class Process:
    """A process in the background, whose output goes to a log."""

    def __init__(self, name: str, command: Iterable[object], log: Path, **options: Any) -> None:
        self.name = name
        self.log = log
        self.was_ended = False
        with log.open("wb") as file:
            streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
            self.child = subprocess.Popen(tied_to_parent(command), **streams | options)

    @property
    def is_running(self) -> bool:
        return self.child.poll() is None

    @property
    def output(self) -> str:
        return self.log.read_text(errors="replace")

    @property
    def last_line(self) -> str:
        return self.output.rstrip().rpartition("\n")[2]

    def wait_for_output(self, pattern: str, timeout: float = TIMEOUT) -> re.Match[str]:
        """Returns the first match in the log. Fails if the process ends without one."""

        def match() -> re.Match[str] | None:
            was_running = self.is_running
            found = re.search(pattern, self.output, re.MULTILINE)
            assert found or was_running, f"{self.name} exited with {self.child.returncode} before it printed {pattern}"
            return found

        return wait_until(f"{self.name} prints {pattern}", match, timeout)

    def wait(self, timeout: float = TIMEOUT) -> int:
        """Waits until it exits by itself, and returns its status."""
        self.was_ended = True
        return self.child.wait(timeout)

    def stop(self, timeout: float = TIMEOUT) -> None:
        """Sends SIGTERM, and requires the exit status 0."""
        assert self.is_running, f"{self.name} had already exited with {self.child.returncode}"
        self.child.terminate()
        assert self.wait(timeout) == 0, f"{self.name} exited with {self.child.returncode} after SIGTERM"

    def kill(self) -> None:
        kill_all([self])

    def suspend(self) -> None:
        self.child.send_signal(signal.SIGSTOP)

    def freeze(self) -> None:
        """Like `suspend`, but returns only when all threads have stopped."""
        self.suspend()
        os.waitid(os.P_PID, self.child.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def resume(self) -> None:
        self.child.send_signal(signal.SIGCONT)


def kill_all(processes: Collection[Process]) -> None:
    """Sends SIGKILL to all before it waits, so that none reacts to the end of another."""
    for process in processes:
        process.child.kill()
    for process in processes:
        process.wait()


def exit_on_signals() -> None:
    """Makes a signal raise SystemExit, so that workspaces close. Further signals do not interrupt that."""
    numbers = signal.SIGHUP, signal.SIGINT, signal.SIGTERM

    def handle(number: int, _frame: object) -> None:
        for each in numbers:
            signal.signal(each, signal.SIG_IGN)
        raise SystemExit(128 + number)

    for number in numbers:
        # Under nohup, SIGHUP stays ignored.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, handle)
