"""Reads the output of a suite: its counts, its skipped tests and its errors."""

import fnmatch
import re
from dataclasses import dataclass
from pathlib import Path

SKIPS = Path(__file__).with_name("skips.txt")

# The closing lines of pytest, and those of our own runners.
SUMMARY = re.compile(r"^(?:=+ (.*) in [\d.]+s.* =+|(\d+ passed, \d+ failed.*))$", re.MULTILINE)
SWIFT_PASS = re.compile(r"^\W*✔ Test (?!run )", re.MULTILINE)
SCRIPT_PASS = re.compile(r"^ok ", re.MULTILINE)
SKIP = re.compile(r"^(?:SKIPPED (?:\[\d+\] )?(.*)|\W*(?:Test|Suite) (.* skipped(?:\.|: .*)))$", re.MULTILINE)
ERROR = re.compile(r"✘|error:|Fatal error|FAILED|^ERROR|^E  ")


@dataclass(frozen=True)
class Output:
    text: str

    def _sum(self, outcome: str) -> int:
        summaries = " ".join(ours or theirs for ours, theirs in SUMMARY.findall(self.text))
        return sum(int(count) for count in re.findall(rf"(\d+) {outcome}", summaries))

    def _value(self, label: str) -> str:
        return ", ".join(dict.fromkeys(re.findall(rf"^{label}: (.*)$", self.text, re.MULTILINE)))

    @property
    def passed(self) -> int:
        return self._sum("passed") + len(SWIFT_PASS.findall(self.text)) or len(SCRIPT_PASS.findall(self.text))

    @property
    def failed(self) -> int:
        """In a suite that has passed, these are the cases that its list allows to fail."""
        return self._sum("failed")

    @property
    def skipped(self) -> list[str]:
        return [ours or swift for ours, swift in SKIP.findall(self.text)]

    @property
    def version(self) -> str:
        """The version of another project's tests."""
        return self._value("version")

    @property
    def reason_not_run(self) -> str:
        return self._value("NOT RUN")

    def unlisted_skips(self, suite: str, listed: str) -> list[str]:
        """The skipped tests for which `listed`, in the format of skips.txt, gives no reason."""
        rows = [re.split(r" {2,}", line) for line in listed.splitlines() if line and not line.startswith("#")]
        patterns = [pattern for suites, pattern, _reason in rows if fnmatch.fnmatch(suite, suites)]
        return [test for test in self.skipped if not any(re.search(pattern, test) for pattern in patterns)]

    def errors(self) -> list[str]:
        """The errors, and the Swift tests that never ended. They may be thousands of lines before the end."""
        lines = self.text.splitlines()
        running: set[str] = set()
        for line in lines:
            if started := re.match(r"\W*◇ Test (\S+\(\S*) started\.", line):
                running.add(started[1])
            elif ended := re.match(r"\W*[✔✘] Test (\S+)", line):
                running.discard(ended[1])
        errors = [*dict.fromkeys(filter(ERROR.search, lines)), *(f"not ended: {test}" for test in sorted(running))]
        return errors or lines
