"""Runs the processes of suites, limits their time, and measures it."""

import contextlib
import ctypes
import functools
import itertools
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from .output import Output
from .result import Result, Times, Verdict, judge
from .schedule import next_suite
from .table import TOP, Kind, Suite, Tier

# The time between SIGTERM and SIGKILL, in which a suite cleans up.
CLEANUP_SECONDS = 30
POLL_SECONDS = 0.05
PR_SET_CHILD_SUBREAPER = 36
# Those of `pick_port` in common.sh. Suites that run at the same time get different parts of them.
PORTS = range(20000, 32000)
OWN_MOUNTS = ["unshare", "--mount", "--propagation", "slave"]


@functools.cache
def may_have_own_mounts() -> bool:
    return subprocess.run([*OWN_MOUNTS, "true"], capture_output=True, check=False).returncode == 0


class Job:
    """The processes of one suite. They are a process group, whose leader passes SIGTERM on to the others."""

    def __init__(self, suite: Suite, log: Path, ports: range) -> None:
        self.suite = suite
        self.ports = ports
        self.processor_seconds = 0.0
        self._start = time.monotonic()
        self._seconds_left = suite.minutes * 60.0
        self._is_late = False
        self._kill_time: float | None = None
        log.unlink(missing_ok=True)
        # Stays open, because another run of this suite may replace the file.
        self._log = log.open("a+b")
        leader = ["setpriv", "--pdeathsig", "TERM", "timeout", f"--kill-after={CLEANUP_SECONDS}", "0"]
        priority = ["chrt", "--idle", "0"] if suite.kind == Kind.BACKGROUND else []
        # A test that copies the table of mounts would keep the file systems of the suite beside it in use.
        mounts = OWN_MOUNTS if suite.kind == Kind.SHARED and may_have_own_mounts() else []
        self.leader = subprocess.Popen(
            [*leader, *priority, *mounts, "bash", "-c", suite.command],
            cwd=TOP,
            env=os.environ | {"NACRE_PORTS": f"{ports[0]}-{ports[-1]}"},
            stdin=subprocess.DEVNULL,
            stdout=self._log,
            stderr=self._log,
            process_group=0,
        )

    def spend(self, seconds: float) -> None:
        """Counts time against the suite's limit."""
        self._seconds_left -= seconds
        if self._seconds_left < 0 and not self._is_late:
            self._is_late = True
            self.terminate()

    def terminate(self) -> None:
        if self.leader.returncode is None:
            os.kill(self.leader.pid, signal.SIGTERM)

    def has_ended(self) -> bool:
        """True when no process is left. Kills those that outlive the leader for too long."""
        if self.leader.returncode is None:
            return False
        self._kill_time = self._kill_time or time.monotonic() + CLEANUP_SECONDS
        is_overdue = time.monotonic() > self._kill_time
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.leader.pid, signal.SIGKILL if is_overdue else 0)
            return is_overdue
        return True

    def result(self, allows_skips: bool) -> Result:
        times = Times(round(time.monotonic() - self._start), round(self.processor_seconds))
        with self._log:
            self._log.seek(0)
            output = Output(self._log.read().decode(errors="replace"))
            self._log.write(f"\n{self.suite.name} took {times}\n".encode())
        return judge(self.suite, None if self._is_late else self.leader.returncode, times, output, allows_skips)


class Runner:
    def __init__(self, logs: Path, allows_skips: bool) -> None:
        self._logs = logs
        self._allows_skips = allows_skips
        self._processors = len(os.sched_getaffinity(0))
        self._running: list[Job] = []
        # Processes whose parent has ended become children of this one, which so learns their processor time.
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)

    def log(self, suite: Suite) -> Path:
        return self._logs / f"{suite.name}.log"

    def run(self, suites: list[Suite]) -> Iterator[Result]:
        """Yields each result when its suite ends. Suites whose build has failed do not start."""
        self._logs.mkdir(parents=True, exist_ok=True)
        waiting = list(suites)
        while waiting or self._running:
            while suite := next_suite(waiting, [job.suite for job in self._running], self._processors):
                waiting.remove(suite)
                self._running.append(Job(suite, self.log(suite), self._free_ports()))
            result = self._finish_one()
            if result.suite.tier == Tier.BUILD and result.verdict != Verdict.PASSED:
                waiting = [suite for suite in waiting if result.suite.name not in suite.needs]
            yield result

    def stop(self) -> None:
        """Ends the suites that still run. They clean up after themselves."""
        for job in self._running:
            job.terminate()
        while self._running:
            self._finish_one()

    def _free_ports(self) -> range:
        size = len(PORTS) // (self._processors + 3)
        parts = (PORTS[start : start + size] for start in itertools.count(0, size))
        return next(part for part in parts if all(job.ports != part for job in self._running))

    def _finish_one(self) -> Result:
        while True:
            for job in self._running:
                self._reap(job)
                if job.has_ended():
                    self._running.remove(job)
                    return job.result(self._allows_skips)
            self._reap_strays()
            start = time.monotonic()
            time.sleep(POLL_SECONDS)
            # A suite in the background may get no processor while others run.
            for job in [job for job in self._running if job.suite.kind != Kind.BACKGROUND] or self._running:
                job.spend(time.monotonic() - start)

    @staticmethod
    def _reap(job: Job) -> None:
        with contextlib.suppress(ChildProcessError):
            while (ended := os.wait4(-job.leader.pid, os.WNOHANG))[0]:
                pid, status, usage = ended
                job.processor_seconds += usage.ru_utime + usage.ru_stime
                if pid == job.leader.pid:
                    job.leader.returncode = os.waitstatus_to_exitcode(status)

    def _reap_strays(self) -> None:
        """Orphans that have left the process group of their suite. Their time is not counted."""
        with contextlib.suppress(ChildProcessError):
            while ended := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT | os.WNOHANG):
                if any(os.getpgid(ended.si_pid) == job.leader.pid for job in self._running):
                    return
                os.waitpid(ended.si_pid, 0)
