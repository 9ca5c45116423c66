"""The last complete pass of each suite, and how often the suite has failed."""

import json
import re
import shutil
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Self

from .result import Result, Verdict
from .table import TOP, Suite, Tier

RECORD = Path(__file__).with_name("record.json")
# A run of CI on a clean clone. Its flags and its choice of tests differ from the record's, and so do its times.
CI_RECORD = Path(__file__).with_name("ci-record.json")
# The runs in this checkout, also those without --record.
LOCAL_RECORD = TOP / ".build/suites/record.json"
# A slice enters the rotation after so many passes.
PASSES_OF_A_SLICE = 2


class RecordError(Exception):
    """A record cannot be read, or the checkout is not in the state that it needs."""


@dataclass(frozen=True)
class Circumstances:
    release: str
    commit: str
    date: str
    # The name of the processor. Empty if the times mean nothing, as those of a build that had little to do.
    processor: str
    # The hash of the suite's inputs. Empty if the pass cannot replace one of the soak.
    inputs: str


@dataclass(frozen=True)
class Entry:
    # How many passes were recorded. The fields up to `inputs` describe the last one.
    passes: int = 0
    release: str = ""
    commit: str = ""
    date: str = ""
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    version: str = ""
    seconds: int = 0
    processor_seconds: int = 0
    processor: str = ""
    inputs: str = ""
    # How many attempts have failed.
    failures: int = 0
    # What became of the last attempt, if it was no pass.
    problem: str = ""

    def after(self, result: Result, run: Circumstances) -> Self:
        if result.verdict != Verdict.PASSED:
            failures = self.failures + (result.verdict == Verdict.FAILED)
            return replace(self, failures=failures, problem=f"{result.verdict} at {run.commit}: {result.reason}")
        output = result.output
        entry = replace(self, passes=self.passes + 1, release=run.release, commit=run.commit, date=run.date)
        entry = replace(entry, passed=output.passed, failed=output.failed, skipped=len(output.skipped))
        entry = replace(entry, version=output.version, inputs=run.inputs, problem="")
        return replace(entry, processor=run.processor, **asdict(result.times)) if run.processor else entry


Record = dict[str, Entry]


def current_release(changelog: str) -> str:
    """The release that a checkout is, or will become."""
    return str(re.findall(r"^## \D*([\d.]+)", changelog, re.MULTILINE)[0])


def load(path: Path = RECORD) -> Record:
    try:
        return {name: Entry(**fields) for name, fields in json.loads(path.read_text()).items()} if path.exists() else {}
    except (ValueError, TypeError, AttributeError):
        remedy = "remove it" if path == LOCAL_RECORD else "restore it with git"
        raise RecordError(f"{path} is damaged: {remedy}") from None


def save(record: Record, path: Path) -> None:
    """One line for each suite, so that the results of different runs can be merged."""
    lines = [
        f"  {json.dumps(name)}: {json.dumps({key: value for key, value in asdict(entry).items() if value})}"
        for name, entry in sorted(record.items())
    ]
    # The run may be stopped at any moment.
    unfinished = TOP / ".build/record.unfinished"
    unfinished.write_text("{\n" + ",\n".join(lines) + "\n}\n")
    shutil.move(unfinished, path)


def has_passed(name: str, inputs: str, shared: Record, local: Record, needs_shared: bool) -> bool:
    """Whether the suite has passed on these inputs, and has not failed since."""
    in_shared, in_local = shared.get(name, Entry()), local.get(name, Entry())
    candidates = [in_shared] if needs_shared else [in_shared, in_local]
    return not in_local.problem and any(entry.inputs == inputs and not entry.problem for entry in candidates)


def failures(*records: Record) -> dict[str, int]:
    names = {name for record in records for name in record}
    return {name: max(record.get(name, Entry()).failures for record in records) for name in names}


def problems(record: Record, suites: list[Suite]) -> list[str]:
    """Where the record and the table disagree."""
    unknown = sorted(record.keys() - {suite.name for suite in suites})
    unproven = [
        suite.name
        for suite in suites
        if suite.tier == Tier.SLICE and record.get(suite.name, Entry()).passes < PASSES_OF_A_SLICE
    ]
    return [f"{RECORD.name} has {name}, which is no suite: remove it" for name in unknown] + [
        f"the slice {name} has not passed twice: give it the tier soak, and run tools/test --record {name}"
        for name in unproven
    ]
