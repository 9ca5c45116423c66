"""tools/releases/check: compares the program with each record of each release."""

import contextlib
import functools
import os
import sys
from collections.abc import Iterator
from pathlib import Path

from harness.archives import extract_cluster
from harness.processes import FAILURES, exit_on_signals
from harness.workspace import NACRE, Workspace, standalone_workspace

from .host import LONG_TIMEOUT, RELEASES, SampleHost, run_results_script, run_script
from .sample_checks import checks_for

# One release of each format; a6db9c3 has the store of 9d8184c. The others are long tests.
ALWAYS_CHECKED = ["41c5f7b", "94c52b2", "c514d25", "a6db9c3", "9d8184c", "938685a"]


def all_releases() -> set[str]:
    return {path.name.removesuffix(end) for end in (".commands", ".tar.zst") for path in RELEASES.glob(f"*{end}")}


def default_releases() -> list[str]:
    part, parts = map(int, (os.environ.get("LONG_PART") or "1/1").split("/"))
    others = sorted(all_releases() - set(ALWAYS_CHECKED))
    return ALWAYS_CHECKED + [release for index, release in enumerate(others) if index % parts + 1 == part]


@functools.cache
def script_lines(name: str, *arguments: object) -> list[str]:
    with standalone_workspace(command_timeout=LONG_TIMEOUT) as workspace:
        return run_script(workspace, name, *arguments).splitlines()


@contextlib.contextmanager
def collecting(problems: list[str], step: str) -> Iterator[None]:
    """Adds a failure of the block to the problems, so that the other checks still run."""
    try:
        yield
    except FAILURES as failure:
        problems.extend(f"{step}: {line}" for line in (str(failure) or repr(failure)).splitlines())


def report_logs(workspace: Workspace) -> None:
    workspace.keeps_logs = True
    for title, tail in workspace.log_tails():
        print(f"---- {title}\n{tail}", file=sys.stderr)


def compare_commands(record: Path) -> list[str]:
    # The help may rename a positional argument.
    recorded = {line for line in record.read_text().splitlines() if "<" not in line}
    return [f"this is gone: {line}" for line in sorted(recorded - set(script_lines("commands.py", NACRE)))]


def compare_interface(record: Path) -> list[str]:
    # Reading the modules is slow, so one call compares them with all releases.
    lines = script_lines("interface.py", "compare", NACRE.parent, *sorted(RELEASES.glob("*.interface")))
    losses = [line.partition(" ")[2] for line in lines if line.startswith(f"{record.stem} ")]
    lost = record.with_suffix(".lost")
    accepted = lost.read_text().splitlines() if lost.exists() else []
    return [f"the declaration {loss}" for loss in losses if loss not in accepted]


def compare_results(record: Path) -> list[str]:
    return result_differences(record.read_text())


@functools.cache
def result_differences(results: str) -> list[str]:
    """Several releases have the same results, which are compared once."""
    problems: list[str] = []
    with standalone_workspace(command_timeout=LONG_TIMEOUT) as workspace:
        (workspace / "recorded.results").write_text(results)
        with collecting(problems, "results"):
            problems += run_results_script(workspace, "compare", workspace / "recorded.results").splitlines()
        if problems:
            report_logs(workspace)
    return problems


def check_sample(archive: Path) -> list[str]:
    problems: list[str] = []
    with standalone_workspace(command_timeout=LONG_TIMEOUT) as workspace:
        with collecting(problems, "opening the sample"):
            extract_cluster(workspace, archive)
            host = SampleHost(workspace)
            for check in checks_for(host):
                with collecting(problems, check.__name__):
                    check(host)
        if problems:
            report_logs(workspace)
    return problems


# By the extension of the record. Each returns the problems that it finds.
CHECKS = {
    "commands": compare_commands,
    "interface": compare_interface,
    "results": compare_results,
    "tar.zst": check_sample,
}


def main() -> None:
    releases = sys.argv[1:] or default_releases()
    if unknown := set(releases) - all_releases():
        sys.exit(f"FAILED: there is no release {min(unknown)}: give one of {', '.join(sorted(all_releases()))}")
    exit_on_signals()
    failed = 0
    for release in releases:
        problems: list[str] = []
        for extension, check in CHECKS.items():
            if (record := RELEASES / f"{release}.{extension}").exists():
                with collecting(problems, extension):
                    problems += check(record)
        for problem in problems:
            print(f"FAILED: {release}: {problem}", file=sys.stderr)
        if not problems:
            print(f"ok     {release}", flush=True)
        failed += bool(problems)
    if failed:
        sys.exit(f"FAILED: {failed} of {len(releases)} releases")


if __name__ == "__main__":
    main()
