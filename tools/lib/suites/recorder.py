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
from .record import RecordError
from .result import Result, Verdict
from .table import TOP, Suite, Tier


def git(*arguments: str) -> str:
    result = subprocess.run(["git", "-C", TOP, *arguments], capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise RecordError(f"--all, --soak and --record need a clone with a commit: {result.stderr.splitlines()[0]}")
    return result.stdout.strip()


def head() -> str:
    return git("rev-parse", "HEAD")


def committed_head() -> str:
    generated = [f":!{path.relative_to(TOP)}" for path in (record.RECORD, record.CI_RECORD, page.PAGE)]
    if changes := git("status", "--porcelain", "--", ".", *generated):
        raise RecordError(f"--record names a commit: first commit {changes.splitlines()[0].split(maxsplit=1)[1]}")
    return head()


@dataclass(frozen=True)
class Options:
    # The committed record that is comparable with this run, if there is one.
    path: Path | None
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
        self._hashes: dict[str, str] = {}
        self._earlier = record.load(options.path) if options.path else {}
        self._local = record.load(record.LOCAL_RECORD)
        self._processor_seconds: dict[str, int] = {}
        self._reported: set[str] = set()

    def has_passed(self, suite: Suite) -> bool:
        return record.has_passed(
            suite.name, self._hash_of(suite), self._earlier, self._local, needs_shared=self._options.writes
        )

    def add(self, result: Result) -> None:
        name, options = result.suite.name, self._options
        if options.writes and committed_head() != self._commit:
            raise RecordError(f"{name} is not recorded: the checkout has moved from {self._commit[:8]} during the run")
        is_timed = name not in options.incremental
        if is_timed and not result.reason:
            self._processor_seconds[name] = result.times.processor_seconds
        run = record.Circumstances(
            release=record.current_release((TOP / "CHANGELOG.md").read_text()),
            commit=self._commit[:8],
            date=datetime.datetime.now(datetime.UTC).date().isoformat(),
            processor=growth.processor_name() if is_timed else "",
            inputs=self._inputs_of(result) if options.path == record.RECORD else "",
        )
        # Another tools/test may be running.
        with (TOP / ".build/record.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            for path in self._records_for(result):
                entries = record.load(path)
                entries[name] = entries.get(name, record.Entry()).after(result, run)
                record.save(entries, path)
                if path == record.RECORD:
                    page.PAGE.write_text(page.text(entries, self._suites))

    def newly_doubled(self) -> list[str]:
        """A line for each suite that has doubled, once."""
        lines = growth.doubled(self._processor_seconds, self._earlier, growth.processor_name())
        new = [line for name, line in lines.items() if name not in self._reported]
        self._reported.update(lines)
        return new

    def _records_for(self, result: Result) -> list[Path]:
        """A pass in the checked build does not count for the soak, but a failure does."""
        path = self._options.path
        local = [record.LOCAL_RECORD] if path == record.RECORD or result.verdict == Verdict.FAILED else []
        return [*local, path] if path and self._options.writes else local

    def _hash_of(self, suite: Suite) -> str:
        """As at the first call. For a soak, that is before any suite starts."""
        if suite.name not in self._hashes:
            self._hashes[suite.name] = self._inputs.hash_of(suite, self._suites)
        return self._hashes[suite.name]

    def _inputs_of(self, result: Result) -> str:
        """Empty if tests were skipped without a reason, or if an input has changed during the run."""
        suite = result.suite
        if suite.tier == Tier.BUILD or result.output.unlisted_skips(suite.name, SKIPS.read_text()):
            return ""
        is_untouched = self._inputs.is_untouched(suite, Inputs(self._compiler, os.environ))
        return self._hash_of(suite) if is_untouched else ""
