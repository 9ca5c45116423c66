"""Judges a suite that has ended."""

from dataclasses import dataclass
from enum import StrEnum

from .output import SKIPS, Output
from .table import TOP, Suite, Tier

# The exit status of `not_run` in Tests/Conformance/lib/foreign.sh.
NOT_RUN_STATUS = 77


class Verdict(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    NOT_RUN = "not run"


@dataclass(frozen=True)
class Times:
    seconds: int = 0
    # In user and kernel mode. Only orphans that have left its process group are missing.
    processor_seconds: int = 0

    def __str__(self) -> str:
        return f"{self.seconds:4} s, {self.processor_seconds:4} processor s"


@dataclass(frozen=True)
class Result:
    suite: Suite
    verdict: Verdict
    # Why it has not passed.
    reason: str
    times: Times
    output: Output


def judge(suite: Suite, status: int | None, times: Times, output: Output, allows_skips: bool) -> Result:
    """`status` is None after a timeout."""
    verdict, reason = Verdict.PASSED, ""
    # Only suites that need more than Debian may lack something.
    if status == NOT_RUN_STATUS and output.reason_not_run and not suite.areas:
        verdict, reason = Verdict.NOT_RUN, output.reason_not_run
    elif status != 0:
        verdict, reason = Verdict.FAILED, "timeout" if status is None else f"exit status {status}"
    elif not allows_skips and (skips := output.unlisted_skips(suite.name, SKIPS.read_text())):
        verdict, reason = Verdict.FAILED, f"{SKIPS.relative_to(TOP)} has no reason for {'; '.join(skips[:3])}"
    elif suite.tier != Tier.BUILD and output.passed == 0:
        verdict, reason = Verdict.FAILED, "it reports no passed test"
    return Result(suite, verdict, reason, times, output)
