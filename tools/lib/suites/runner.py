"""Runs suites, as many at a time as their kinds allow."""

import os
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from .output import SKIPS, Output
from .table import TOP, Kind, Suite

# The exit status of `not_run` in common.sh.
NOT_RUN_STATUS = 77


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
    return Result(suite, verdict, reason, seconds, output)


class Runner:
    def __init__(self, logs: Path, allows_skips: bool) -> None:
        self._logs = logs
        self._allows_skips = allows_skips
        self._processors = len(os.sched_getaffinity(0))
        # By process id, with the time of the start.
        self._running: dict[int, tuple[Suite, subprocess.Popen[bytes], float]] = {}

    def log(self, suite: Suite) -> Path:
        return self._logs / f"{suite.name}.log"

    def run(self, suites: list[Suite]) -> Iterator[Result]:
        """Yields each result when its suite ends. After a failed build, no further suite starts."""
        self._logs.mkdir(parents=True, exist_ok=True)
        for suite in suites:
            is_exclusive = suite.kind in (Kind.ALONE, Kind.BUILD)
            if suite.kind != Kind.BACKGROUND:
                yield from self._wait(0 if is_exclusive else self._processors - 1)
            self._start(suite)
            if is_exclusive:
                results = list(self._wait(0))
                yield from results
                if any(result.suite.kind == Kind.BUILD and result.verdict != Verdict.PASSED for result in results):
                    break
        while self._running:
            yield self._finish_one()

    def stop(self) -> None:
        """Ends the suites that still run. They clean up after themselves."""
        for _, process, _ in self._running.values():
            process.terminate()
        for _, process, _ in self._running.values():
            process.wait()

    def _start(self, suite: Suite) -> None:
        priority = ["chrt", "--idle", "0"] if suite.kind == Kind.BACKGROUND else []
        command = ["timeout", "--kill-after=30", f"{suite.minutes}m", *priority, "bash", "-c", suite.command]
        with self.log(suite).open("wb") as log:
            process = subprocess.Popen(command, cwd=TOP, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._running[process.pid] = suite, process, time.monotonic()

    def _wait(self, count: int) -> Iterator[Result]:
        """Until at most so many suites run, apart from those in the background."""
        while sum(suite.kind != Kind.BACKGROUND for suite, _, _ in self._running.values()) > count:
            yield self._finish_one()

    def _finish_one(self) -> Result:
        ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
        assert ended is not None
        suite, process, start = self._running.pop(ended.si_pid)
        output = Output(self.log(suite).read_text(errors="replace"))
        return judge(suite, process.wait(), int(time.monotonic() - start), output, self._allows_skips)
