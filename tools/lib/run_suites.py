"""The command line of tools/test."""

import argparse
import datetime
import fcntl
import os
import shutil
import signal
import subprocess
import sys
import time
from typing import NoReturn

from suites import page, record, table
from suites.runner import Result, Runner, Verdict
from suites.table import TOP, Kind, Suite, Tier

ENDING_SIGNALS = signal.SIGHUP, signal.SIGINT, signal.SIGTERM


def refuse(message: str) -> NoReturn:
    print(message, file=sys.stderr)
    sys.exit(2)


def git(*arguments: str) -> str:
    result = subprocess.run(["git", "-C", TOP, *arguments], capture_output=True, text=True, check=False)
    if result.returncode != 0:
        refuse(f"--all and --record need a clone with a commit: {result.stderr.splitlines()[0]}")
    return result.stdout.strip()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    for option in "--all", "--soak", "--list", "--record":
        parser.add_argument(option, action="store_true")
    arguments, names = parser.parse_known_args()
    if options := [name for name in names if name.startswith("-")]:
        refuse(f"unknown option {options[0]}: see tools/test --help")
    if names and (arguments.all or arguments.soak):
        refuse("give either a tier, or the names of areas and suites")
    arguments.names = names
    return arguments


def names_area(arguments: argparse.Namespace, suites: list[Suite]) -> bool:
    return not set(arguments.names) <= {suite.name for suite in suites}


def choose(arguments: argparse.Namespace) -> list[Suite]:
    suites = table.load()
    if arguments.soak:
        return suites
    if arguments.all:
        if arguments.record:
            refuse("--all leaves out long tests, so it cannot be recorded: name the suites, or give --soak")
        return table.of_commit(suites, git("rev-parse", "HEAD"))
    if not arguments.names:
        return [suite for suite in suites if suite.tier == Tier.QUICK]
    chosen = table.by_names(suites, arguments.names)
    # The record names a commit, so the program must be that of this commit.
    return table.with_builds(suites, chosen) if arguments.record and not names_area(arguments, chosen) else chosen


def committed_head() -> str:
    generated = [f":!{path.relative_to(TOP)}" for path in (record.RECORD, page.PAGE)]
    if changes := git("status", "--porcelain", "--", ".", *generated):
        refuse(f"--record names a commit: first commit {changes.splitlines()[0].split(maxsplit=1)[1]}")
    return git("rev-parse", "--short=8", "HEAD")


def add_to_record(result: Result, commit: str) -> None:
    if committed_head() != commit:
        refuse(f"{result.suite.name} is not recorded: the checkout has moved from {commit} during the run")
    today = datetime.datetime.now(datetime.UTC).date().isoformat()
    name, release = result.suite.name, record.current_release((TOP / "CHANGELOG.md").read_text())
    # Another tools/test may be running.
    with (TOP / ".build/record.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        entries = record.load()
        entries[name] = entries.get(name, record.Entry()).after(result, release, commit, today)
        record.save(entries)
        page.PAGE.write_text(page.text(entries, table.load()))


def run(runner: Runner, suites: list[Suite], commit: str | None) -> list[Result]:
    results = []
    for number in ENDING_SIGNALS:
        # Under nohup, SIGHUP stays ignored.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    try:
        for result in runner.run(suites):
            results.append(result)
            verdict = "FAILED" if result.verdict == Verdict.FAILED else result.verdict
            line = f"{verdict:7} {result.suite.name:18} {result.seconds:4} s"
            print(f"{line}: {result.reason}" if result.reason else line, flush=True)
            if commit and result.suite.kind != Kind.BUILD:
                add_to_record(result, commit)
    except KeyboardInterrupt:
        sys.exit(130)
    finally:
        for number in ENDING_SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        runner.stop()
    return results


def report(runner: Runner, suites: list[Suite], results: list[Result], seconds: int) -> int:
    """Prints the errors and the closing lines, and returns the exit status."""
    failed = [result for result in results if result.verdict == Verdict.FAILED]
    for result in failed:
        print(f"\n{result.suite.name} failed; see {runner.log(result.suite).relative_to(TOP)}")
        for line in result.output.errors()[-12:]:
            print(f"    {line.strip()[:200]}")
    passed = sum(result.verdict == Verdict.PASSED for result in results)
    skipped = len(suites) - passed - len(failed)
    print(f"\n{seconds // 60} min {seconds % 60} s in total")
    print(f"{passed} passed, {len(failed)} failed" + (f", {skipped} skipped" if skipped else ""))
    return 1 if failed else 3 if skipped else 0


def main() -> int:
    start = time.monotonic()
    arguments = parse_arguments()
    try:
        suites = choose(arguments)
    except ValueError as error:
        refuse(str(error))
    if arguments.list:
        for suite in suites:
            print(f"{suite.name:18} {suite.tier:6} {suite.command}")
        return 0

    is_complete = arguments.all or arguments.soak or arguments.record or names_area(arguments, suites)
    if is_complete and os.geteuid() != 0:
        refuse('these tests need root for namespaces and loop devices: use sudo -E env PATH="$PATH"')
    if not shutil.which("swift"):
        refuse("swift is not in the PATH: install Swift 6.3 from https://swift.org/install")
    commit = committed_head() if arguments.record else None
    # Suites have no terminal, where sudo could ask for a password.
    if os.geteuid() != 0 and shutil.which("sudo"):
        subprocess.run(["sudo", "-v"], check=False)

    # A test fails if a program is missing. The timeouts of scripts only end hangs, so a busy machine gets longer ones.
    os.environ.update(NACRE=str(TOP / ".build/release/nacre"), NACRE_REQUIRE_PROGRAMS="1")
    os.environ.setdefault("PATIENCE", "3")
    if arguments.all:
        part = table.long_part(table.load(), git("rev-parse", "HEAD"))
        os.environ["LONG_PART"] = f"{part}/{table.LONG_PARTS}"
    elif is_complete:
        os.environ.pop("LONG_PART", None)
    # The caller's options for pytest could deselect tests.
    if is_complete:
        os.environ.pop("PYTEST_ADDOPTS", None)
    # In a directory of its own, the debug build does not wait for the lock of the release build.
    os.environ["DEBUG_BUILD"] = ".build-whole" if is_complete else ".build"
    runner = Runner(TOP / ".build/suites", allows_skips=not is_complete)
    results = run(runner, suites, commit)
    return report(runner, suites, results, int(time.monotonic() - start))


if __name__ == "__main__":
    sys.exit(main())
