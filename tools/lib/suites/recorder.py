"""Keeps the records of one run of tools/test up to date, and knows from them which suites have passed."""

import datetime
import fcntl
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from . import growth, page, record, table
from .inputs import Inputs
from .output import SKIPS
from .result import Result
from .table import TOP, Suite, Tier


class CheckoutError(Exception):
    """The checkout is not in the state that a record needs."""


def git(*arguments: str) -> str:
    result = subprocess.run(["git", "-C", TOP, *arguments], capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise CheckoutError(f"--all, --soak and --record need a clone with a commit: {result.stderr.splitlines()[0]}")
    return result.stdout.strip()


def head() -> str:
    return git("rev-parse", "HEAD")


def committed_head() -> str:
    generated = [f":!{path.relative_to(TOP)}" for path in (record.RECORD, record.CI_RECORD, page.PAGE)]
    if changes := git("status", "--porcelain", "--", ".", *generated):
        raise CheckoutError(f"--record names a commit: first commit {changes.splitlines()[0].split(maxsplit=1)[1]}")
    return head()


@dataclass(frozen=True)
class Options:
    # The committed record that is comparable with this run.
    path: Path
    # Whether this run writes to it.
    writes: bool
    # The builds that have been run in this checkout before. Their times mean nothing.
    incremental: frozenset[str]


class Recorder:
    """Needs a clone. Its environment must be that of the suites."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._commit = committed_head() if options.writes else head()
        self._suites = table.load()
        self._compiler = subprocess.run(["swift", "--version"], capture_output=True, text=True, check=True).stdout
        self._inputs = Inputs(self._compiler, os.environ)
        self._earlier = record.load(options.path)
        self._local = record.load(record.LOCAL_RECORD)
        self._processor_seconds: dict[str, int] = {}

    def has_passed(self, suite: Suite) -> bool:
        inputs = self._inputs.hash_of(suite, self._suites)
        return record.has_passed(suite.name, inputs, self._earlier, self._local, needs_shared=self._options.writes)

    def add(self, result: Result) -> None:
        name, options = result.suite.name, self._options
        if options.writes and committed_head() != self._commit:
            raise CheckoutError(
                f"{name} is not recorded: the checkout has moved from {self._commit[:8]} during the run"
            )
        is_timed = name not in options.incremental
        if is_timed and not result.reason:
            self._processor_seconds[name] = result.times.processor_seconds
        run = record.Circumstances(
            release=record.current_release((TOP / "CHANGELOG.md").read_text()),
            commit=self._commit[:8],
            date=datetime.datetime.now(datetime.UTC).date().isoformat(),
            processor=growth.processor_name() if is_timed else "",
            inputs=self._inputs_of(result),
        )
        # Another tools/test may be running.
        with (TOP / ".build/record.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            # A run of CI has other flags and fewer tests, so it says nothing about the soak.
            paths = [record.LOCAL_RECORD] * (options.path == record.RECORD) + [options.path] * options.writes
            for path in paths:
                entries = record.load(path)
                entries[name] = entries.get(name, record.Entry()).after(result, run)
                record.save(entries, path)
                if path == record.RECORD:
                    page.PAGE.write_text(page.text(entries, self._suites))

    def doubled(self) -> list[str]:
        return list(growth.doubled(self._processor_seconds, self._earlier, growth.processor_name()))

    def _inputs_of(self, result: Result) -> str:
        """Empty if tests were skipped without a reason, or if an input has changed during the run."""
        suite = result.suite
        if suite.tier == Tier.BUILD or result.output.unlisted_skips(suite.name, SKIPS.read_text()):
            return ""
        before = self._inputs.hash_of(suite, self._suites)
        return before if Inputs(self._compiler, os.environ).hash_of(suite, self._suites) == before else ""
