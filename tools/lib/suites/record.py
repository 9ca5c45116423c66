"""The last complete pass of each suite."""

import json
import re
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Self

from .runner import Result, Verdict
from .table import Suite, Tier

RECORD = Path(__file__).with_name("record.json")
# A slice enters the rotation after so many passes.
PASSES_OF_A_SLICE = 2


@dataclass(frozen=True)
class Entry:
    # How many passes were recorded. The fields up to `version` describe the last one.
    passes: int = 0
    release: str = ""
    commit: str = ""
    date: str = ""
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    version: str = ""
    # What became of the last attempt, if it was no pass.
    problem: str = ""

    def after(self, result: Result, release: str, commit: str, date: str) -> Self:
        if result.verdict != Verdict.PASSED:
            return replace(self, problem=f"{result.verdict} at {commit}: {result.reason}")
        output = result.output
        return type(self)(
            self.passes + 1, release, commit, date, output.passed, output.failed, len(output.skipped), output.version
        )


Record = dict[str, Entry]


def current_release(changelog: str) -> str:
    """The release that a checkout is, or will become."""
    return str(re.findall(r"^## \D*([\d.]+)", changelog, re.MULTILINE)[0])


def load() -> Record:
    return {name: Entry(**fields) for name, fields in json.loads(RECORD.read_text()).items()}


def save(record: Record) -> None:
    """One line for each suite, so that the results of different runs can be merged."""
    lines = [
        f"  {json.dumps(name)}: {json.dumps({key: value for key, value in asdict(entry).items() if value})}"
        for name, entry in sorted(record.items())
    ]
    RECORD.write_text("{\n" + ",\n".join(lines) + "\n}\n")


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
