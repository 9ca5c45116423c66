"""Runs suites, as many at a time as their kinds allow."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import BinaryIO

from .output import SKIPS, Output
from .table import TOP, Kind, Suite

# The exit status of `not_run` in Tests/Conformance/lib/foreign.sh.
NOT_RUN_STATUS = 77
# The time between SIGTERM and SIGKILL, in which a suite cleans up.
CLEANUP_SECONDS = 30


class Verdict(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    NOT_RUN = "not run"


@dataclass(frozen=True)
class Result:
    suite: Suite
    verdict: Verdict
    # Why it has not passed.
    reason: str
    seconds: int
    output: Output


def judge(suite: Suite, status: int, seconds: int, output: Output, allows_skips: bool) -> Result:
    verdict, reason = Verdict.PASSED, ""
    # Only suites that need more than Debian may lack something.
    if status == NOT_RUN_STATUS and output.reason_not_run and not suite.areas:
        verdict, reason = Verdict.NOT_RUN, output.reason_not_run
    elif status != 0:
        verdict, reason = Verdict.FAILED, "timeout" if seconds >= suite.minutes * 60 else f"exit status {status}"
    elif not allows_skips and (skips := output.unlisted_skips(suite.name, SKIPS.read_text())):
        verdict, reason = Verdict.FAILED, f"{SKIPS.relative_to(TOP)} has no reason for {'; '.join(skips[:3])}"
    elif suite.kind != Kind.BUILD and output.passed == 0:
        verdict, reason = Verdict.FAILED, "it reports no passed test"
    return Result(suite, verdict, reason, seconds, output)


@dataclass(frozen=True)
class Job:
    suite: Suite
    process: subprocess.Popen[bytes]
    # Stays open, because another run of this suite may replace the file.
    log: BinaryIO
    start: float
    in_background: bool

    def wait(self) -> int:
        """Returns the exit status when no process of the suite is left. `timeout` leads their process group."""
        status = self.process.wait()
        deadline = time.monotonic() + CLEANUP_SECONDS
        with contextlib.suppress(ProcessLookupError, PermissionError):
            while time.monotonic() < deadline:
                os.killpg(self.process.pid, 0)
                time.sleep(0.05)
            os.killpg(self.process.pid, signal.SIGKILL)
        return status

    def output(self) -> Output:
        with self.log:
            self.log.seek(0)
            return Output(self.log.read().decode(errors="replace"))


class Runner:
    def __init__(self, logs: Path, allows_skips: bool) -> None:
        self._logs = logs
        self._allows_skips = allows_skips
        self._processors = len(os.sched_getaffinity(0))
        # By process id.
        self._running: dict[int, Job] = {}

    def log(self, suite: Suite) -> Path:
        return self._logs / f"{suite.name}.log"

    def run(self, suites: list[Suite]) -> Iterator[Result]:
        """Yields each result when its suite ends. After a failed build, no further suite starts."""
        self._logs.mkdir(parents=True, exist_ok=True)
        # Tests with real clusters leave a third of the processors' time idle.
        early = [suite for suite in suites if suite.kind == Kind.BUILD][1:]
        for suite in early:
            self._start(suite, in_background=True)
        for suite in suites:
            for result in self._take_turn(suite, is_started=suite in early):
                yield result
                if result.suite.kind == Kind.BUILD and result.verdict != Verdict.PASSED:
                    return
        while self._running:
            yield self._finish_one()

    def stop(self) -> None:
        """Ends the suites that still run. They clean up after themselves."""
        for job in self._running.values():
            job.process.terminate()
        for job in self._running.values():
            job.wait()

    def _take_turn(self, suite: Suite, is_started: bool) -> Iterator[Result]:
        if suite.kind == Kind.BACKGROUND:
            self._start(suite, in_background=True)
        elif suite.kind == Kind.SHARED:
            yield from self._wait(self._processors - 1)
            self._start(suite, in_background=False)
        else:
            yield from self._wait(0)
            if not is_started:
                self._start(suite, in_background=False)
            while any(job.suite == suite for job in self._running.values()):
                yield self._finish_one()

    def _start(self, suite: Suite, in_background: bool) -> None:
        priority = ["chrt", "--idle", "0"] if in_background else []
        timeout = ["timeout", f"--kill-after={CLEANUP_SECONDS}", f"{suite.minutes}m"]
        command = [*timeout, *priority, "bash", "-c", suite.command]
        self.log(suite).unlink(missing_ok=True)
        log = self.log(suite).open("w+b")
        process = subprocess.Popen(command, cwd=TOP, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._running[process.pid] = Job(suite, process, log, time.monotonic(), in_background)

    def _wait(self, count: int) -> Iterator[Result]:
        """Until at most so many suites run, apart from those in the background."""
        while sum(not job.in_background for job in self._running.values()) > count:
            yield self._finish_one()

    def _finish_one(self) -> Result:
        ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
        assert ended is not None
        job = self._running.pop(ended.si_pid)
        status = job.wait()
        return judge(job.suite, status, int(time.monotonic() - job.start), job.output(), self._allows_skips)
