"""Child processes, and waiting for conditions."""

import os
import re
import signal
import subprocess
import time
import urllib.error

import pytest

# Seconds after which a command or a condition counts as hanging. It is far above what a busy machine needs.
TIMEOUT = 120


def tied_to_parent(command):
    """The command, so that it dies with this process. With `preexec_fn`, each start would copy this large process."""
    return ["/usr/bin/setpriv", "--pdeathsig", "KILL", "--", *map(str, command)]


class CommandError(AssertionError):
    """A command has failed."""


def wait_until(what, condition, timeout=TIMEOUT, longest_pause=0.5):
    """Polls until the condition returns something true, and returns that. Its commands may fail until then."""
    __tracebackhide__ = True
    start = time.monotonic()
    while True:
        attempt = time.monotonic()
        try:
            if result := condition():
                return result
        except (CommandError, urllib.error.URLError) as error:
            result = error
        now = time.monotonic()
        if now - start > timeout:
            pytest.fail(f"waited {timeout} s until {what}; last result: {result}")
        # Short waits end promptly. Long waits and costly conditions leave the processors to the cluster.
        time.sleep(min(longest_pause, max(0.01, now - attempt, (now - start) / 10)))


class Process:
    """A process in the background, whose output goes to a log."""

    def __init__(self, name, command, log, **options):
        self.name = name
        self.log = log
        self.was_ended = False
        with log.open("wb") as file:
            streams = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
            self.child = subprocess.Popen(tied_to_parent(command), **streams | options)

    @property
    def is_running(self):
        return self.child.poll() is None

    @property
    def output(self):
        return self.log.read_text(errors="replace")

    def wait_for_output(self, pattern):
        """Returns the first match in the log. Fails if the process ends without one."""

        def match():
            was_running = self.is_running
            found = re.search(pattern, self.output, re.MULTILINE)
            assert found or was_running, f"{self.name} exited with {self.child.returncode} before it printed {pattern}"
            return found

        return wait_until(f"{self.name} prints {pattern}", match)

    def wait(self, timeout=TIMEOUT):
        """Waits until it exits by itself, and returns its status."""
        self.was_ended = True
        return self.child.wait(timeout)

    def stop(self):
        """Sends SIGTERM, and requires the exit status 0."""
        assert self.is_running, f"{self.name} had already exited with {self.child.returncode}"
        self.child.terminate()
        assert self.wait() == 0, f"{self.name} did not stop cleanly"

    def kill(self):
        kill_all([self])

    def suspend(self):
        self.child.send_signal(signal.SIGSTOP)

    def freeze(self):
        """Like `suspend`, but returns only when all threads have stopped."""
        self.suspend()
        os.waitid(os.P_PID, self.child.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def resume(self):
        self.child.send_signal(signal.SIGCONT)


def kill_all(processes):
    """Sends SIGKILL to all before it waits, so that none reacts to the end of another."""
    for process in processes:
        process.child.kill()
    for process in processes:
        process.wait()
