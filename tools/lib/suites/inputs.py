"""A hash of all that decides a suite's result: files, command, compiler and settings.

A file is an input of every suite, unless a rule here shows that the suite does not read it. The kernel and the versions
of Debian's packages are left out, so that another machine can continue a soak.
"""

import hashlib
import os
import re
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Self

from .table import DEBUG_BUILD, TOP, Suite

# Written by the run itself.
RESULTS = re.compile(r"tools/lib/suites/(ci-)?record\.\w+|docs/reference/conformance\.md")
# These change tests below a suite's own script.
SETTINGS = re.compile(r"NACRE_\w+|JOURNAL_SIZE|KERNEL|MONITORS|ENCRYPTED|LONG_PART|PYTEST_ADDOPTS")
# These name other projects' tests.
FOREIGN_SOURCES = re.compile(r"\w+_SOURCE|PJDFSTEST|XFSTESTS|GO_CEPH|CSI_PROGRAMS|BLKTESTS|IMAPTEST|KUBERNETES")

RUNNER = re.compile(r"tools/suites|tools/lib/(run_suites\.py|suites/\w+\.py)|Tests/Tools/.*")
SWIFT_TESTS = re.compile(r"(Tests/\w+/\w+Tests|Tests/Support|Benchmarks)/.*\.(swift|c|h)")
SIMULATOR = re.compile(r"Tests/Simulation/(?!store-crash-test/|\w+Tests/).*")
PYTEST_FILE = re.compile(r"Tests/Integration/(\w+/test_\w+\.py)")
FOREIGN_RUNNER = re.compile(r"Tests/Conformance/(lib/)?[^/]+")
REAL_CLUSTERS = re.compile(r"(Tests/(Integration|Conformance)|Tests/System/\w[\w.]*|tools/releases|packaging)/.*")


def git(top: Path, *arguments: str) -> list[str]:
    return subprocess.check_output(["git", "-C", top, *arguments], text=True).split("\0")[:-1]


class Inputs:
    """The checkout as it is now, with its uncommitted changes."""

    def __init__(self, compiler: str, environment: Mapping[str, str], top: Path = TOP) -> None:
        self._compiler = compiler
        self._environment = environment
        self._top = top
        names = git(top, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
        names = [name for name in sorted(names) if os.path.lexists(top / name) and not RESULTS.fullmatch(name)]
        self._write_times = {name: (top / name).lstat().st_mtime_ns for name in names}
        self._files = {name: self._digest(top / name) for name in names}

    @staticmethod
    def _digest(path: Path) -> str:
        content = path.read_bytes() if path.is_file() else b""
        return f"{path.lstat().st_mode & 0o170100:o} {hashlib.sha256(content).hexdigest()}"

    def hash_of(self, suite: Suite, builds: list[Suite]) -> str:
        commands = [build.command for build in builds if build.name in suite.needs] + [suite.command]
        scripts = suite.command + "".join(self._text(word) for word in suite.command.split())
        variables = sorted(self._environment.items())
        settings = [f"{name}={value}" for name, value in variables if SETTINGS.fullmatch(name)]
        settings += [
            f"{name}={self._foreign_digest(value)}"
            for name, value in variables
            if FOREIGN_SOURCES.fullmatch(name) and name in scripts
        ]
        files = [f"{name} {self._files[name]}" for name in self.files_of(suite)]
        return hashlib.sha256("\0".join([self._compiler, *commands, *settings, *files]).encode()).hexdigest()[:20]

    def is_untouched(self, suite: Suite, later: Self) -> bool:
        """False also if a change was undone, because a build may have seen it."""
        times = [{name: each._write_times[name] for name in each.files_of(suite)} for each in (self, later)]
        return times[0] == times[1]

    def files_of(self, suite: Suite) -> list[str]:
        return [name for name in self._files if self._may_read(suite, name)]

    def _foreign_digest(self, value: str) -> str:
        """That of a file or a directory. Anything else, such as the address of a repository, stands for itself."""
        path = self._top / value
        if not value or not path.exists():
            return value
        files = sorted(each for each in (path, *path.rglob("*")) if each.is_file() and ".git" not in each.parts)
        return " ".join(f"{each.relative_to(path)} {self._digest(each)}" for each in files)

    def _text(self, name: str) -> str:
        return (self._top / name).read_text() if name in self._files else ""

    def _may_read(self, suite: Suite, name: str) -> bool:
        # Without a build of the table, a suite checks or compiles the files themselves.
        if not suite.needs or DEBUG_BUILD in suite.needs:
            return True
        # The tests of the manual look for every file that it names.
        if suite.name in ("integration", "timers"):
            return True
        if name in suite.command.split():
            return True
        if RUNNER.fullmatch(name):
            return False
        if SWIFT_TESTS.fullmatch(name):
            return "test-build" in suite.uses
        if SIMULATOR.fullmatch(name):
            return "simulator-build" in suite.needs
        if "release-build" not in suite.uses:
            return not REAL_CLUSTERS.fullmatch(name) and ("test-build" in suite.uses or not name.endswith(".md"))
        if test := PYTEST_FILE.fullmatch(name):
            return self._may_run(suite, test[1])
        return not FOREIGN_RUNNER.fullmatch(name) or "Tests/Conformance/" in suite.command

    def _may_run(self, suite: Suite, test: str) -> bool:
        """Whether the suite may run this file of Tests/Integration."""
        if "tools/integration" not in suite.command:
            scripts = [self._text(word) for word in suite.command.split()]
            return any(re.search("tools/integration|Tests/Integration", script) for script in scripts)
        if groups := re.findall(r"--group ([\w.-]+)", suite.command):
            return any(f'soak("{group}")' in self._text(f"Tests/Integration/{test}") for group in groups)
        named = re.findall(r"\w+/test_\w+\.py", suite.command)
        return test in named or not named
