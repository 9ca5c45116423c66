"""The command line of tools/test."""

import argparse
import fcntl
import os
import shutil
import signal
import subprocess
import sys
import time
from typing import NoReturn

from suites import growth, record, schedule, table
from suites.record import RecordError
from suites.recorder import Options, Recorder, head
from suites.result import Result, Verdict
from suites.runner import Runner
from suites.table import TOP, Suite, Tier

ENDING_SIGNALS = signal.SIGHUP, signal.SIGINT, signal.SIGTERM
LOGS = TOP / ".build/suites"


def refuse(message: str) -> NoReturn:
    print(message, file=sys.stderr)
    sys.exit(2)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    for option in "--all", "--soak", "--list", "--record":
        parser.add_argument(option, action="store_true")
    arguments, names = parser.parse_known_args()
    if options := [name for name in names if name.startswith("-")]:
        refuse(f"unknown option {options[0]}: see tools/test --help")
    if bool(names) + arguments.all + arguments.soak > 1:
        refuse("give either one tier, or the names of areas and suites")
    arguments.names = names
    return arguments


def choose(arguments: argparse.Namespace, suites: list[Suite]) -> list[Suite]:
    """The suites that the arguments ask for, without the builds that they need."""
    if arguments.soak:
        failures = record.failures(record.load(), record.load(record.LOCAL_RECORD))
        return schedule.soak_order([suite for suite in suites if suite.tier != Tier.BUILD], failures)
    if arguments.all:
        return table.of_commit(suites, head())
    return table.by_names(suites, arguments.names) if arguments.names else table.of_tier(suites, Tier.QUICK)


def has_package_flags(arguments: argparse.Namespace, chosen: list[Suite]) -> bool:
    """Whether the optimised build is that of the package. Otherwise it is the checked build."""
    names_soak = any(suite.tier == Tier.SOAK and suite.name in arguments.names for suite in chosen)
    return not arguments.all and (arguments.soak or arguments.record or names_soak)


def set_environment(arguments: argparse.Namespace, is_complete: bool, is_checked: bool) -> None:
    build = ".build-checked/release" if is_checked else ".build/release"
    # A test fails if a program is missing.
    os.environ.update(BUILD=build, NACRE=str(TOP / build / "nacre"), NACRE_REQUIRE_PROGRAMS="1")
    os.environ.pop("NACRE_CHECKED", None)
    if is_checked:
        os.environ["NACRE_CHECKED"] = "1"
    # The timeouts of scripts only end hangs, so a busy machine gets longer ones.
    os.environ.setdefault("PATIENCE", "3")
    if arguments.all:
        os.environ["LONG_PART"] = f"{table.long_part(table.load(), head())}/{table.LONG_PARTS}"
    elif is_complete:
        os.environ.pop("LONG_PART", None)
    # The caller's options for pytest could deselect tests.
    if is_complete:
        os.environ.pop("PYTEST_ADDOPTS", None)
    # In a directory of its own, the debug build does not wait for the lock of the release build.
    os.environ["DEBUG_BUILD"] = ".build-whole" if is_complete else ".build"


def incremental_builds(suites: list[Suite]) -> frozenset[str]:
    """The builds that will not start from nothing."""
    was_used = any(TOP.glob(".build-former")) or any(
        (TOP / directory).exists() for directory in (os.environ["BUILD"], f"{os.environ['DEBUG_BUILD']}/debug")
    )
    return frozenset(suite.name for suite in table.of_tier(suites, Tier.BUILD) if was_used)


def lock_soak() -> None:
    """Holds the lock until this process ends."""
    LOGS.mkdir(parents=True, exist_ok=True)
    try:
        fcntl.flock(os.open(LOGS, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        refuse("another soak runs in this checkout: wait for it, or stop it")


def make_recorder(arguments: argparse.Namespace, suites: list[Suite], is_checked: bool) -> Recorder | None:
    """None if there is no clone, and the run needs none."""
    try:
        head()
    except RecordError:
        if not (arguments.soak or arguments.record):
            return None
    path = record.CI_RECORD if arguments.all else None if is_checked else record.RECORD
    return Recorder(Options(path, arguments.record, incremental_builds(suites)))


def run(runner: Runner, suites: list[Suite], recorder: Recorder | None) -> list[Result]:
    results = []
    for number in ENDING_SIGNALS:
        # Under nohup, SIGHUP stays ignored.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    try:
        for result in runner.run(suites):
            results.append(result)
            if recorder:
                recorder.add(result)
            verdict = "FAILED" if result.verdict == Verdict.FAILED else result.verdict
            line = f"{verdict:7} {result.suite.name:18} {result.times}"
            print(f"{line}: {result.reason}" if result.reason else line, flush=True)
            for line in recorder.newly_doubled() if recorder else []:
                print(line, flush=True)
    except KeyboardInterrupt:
        sys.exit(130)
    finally:
        for number in ENDING_SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        runner.stop()
    return results


def report(runner: Runner, results: list[Result], *, planned: int, passed_before: int, seconds: int) -> int:
    """Prints the errors and the closing lines, and returns the exit status."""
    failed = [result for result in results if result.verdict == Verdict.FAILED]
    for result in failed:
        print(f"\n{result.suite.name} failed; see {runner.log(result.suite).relative_to(TOP)}")
        for line in result.output.errors()[-12:]:
            print(f"    {line.strip()[:200]}")
    passed = sum(result.verdict == Verdict.PASSED for result in results)
    skipped = planned - passed - len(failed)
    minutes = sum(result.times.processor_seconds for result in results) / 60
    print(f"\n{seconds // 60} min {seconds % 60} s in total; {minutes:.1f} processor min of {growth.processor_name()}")
    print(f"{passed + passed_before} passed, {len(failed)} failed" + (f", {skipped} skipped" if skipped else ""))
    return 1 if failed else 3 if skipped else 0


def main() -> int:
    start = time.monotonic()
    arguments = parse_arguments()
    try:
        suites = table.load()
        chosen = choose(arguments, suites)
    except ValueError as error:
        refuse(str(error))
    if arguments.list:
        for suite in table.with_builds(suites, chosen):
            print(f"{suite.name:18} {suite.tier:6} {suite.command}")
        return 0

    names_area = not set(arguments.names) <= {suite.name for suite in suites}
    is_complete = arguments.all or arguments.soak or arguments.record or names_area
    if is_complete and os.geteuid() != 0:
        refuse('these tests need root for namespaces and loop devices: use sudo -E env PATH="$PATH"')
    if not shutil.which("swift"):
        refuse("swift is not in the PATH: install Swift 6.3 from https://swift.org/install")
    # Suites have no terminal, where sudo could ask for a password.
    if os.geteuid() != 0 and shutil.which("sudo"):
        subprocess.run(["sudo", "-v"], check=False)

    is_checked = not has_package_flags(arguments, chosen)
    set_environment(arguments, is_complete, is_checked)
    if arguments.soak:
        lock_soak()
    recorder = make_recorder(arguments, suites, is_checked)
    passed_before = [suite for suite in chosen if arguments.soak and recorder and recorder.has_passed(suite)]
    for suite in passed_before:
        print(f"passed  {suite.name:18} earlier, on the same inputs", flush=True)

    planned = table.with_builds(suites, [suite for suite in chosen if suite not in passed_before])
    runner = Runner(LOGS, allows_skips=not is_complete)
    results = run(runner, planned, recorder)
    seconds = int(time.monotonic() - start)
    return report(runner, results, planned=len(planned), passed_before=len(passed_before), seconds=seconds)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except RecordError as problem:
        refuse(str(problem))
