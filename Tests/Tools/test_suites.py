"""tools/test chooses, judges and records suites."""

import os
import re
import subprocess

import pytest
from suites import page, record, runner, table
from suites.output import SKIPS, Output
from suites.runner import Runner, Verdict, judge
from suites.table import TOP, Tier

SUITES = table.load()
TABLE = """
build  quick  build  1  *      true
disks  core   alone  1  Block  true
one    slice  alone  1  S3     true
two    slice  alone  1  Block  true
other  soak   alone  1  -      true
"""
SMALL = table.parse(TABLE)


def names(suites):
    return [suite.name for suite in suites]


def run(tmp_path, text):
    results = Runner(tmp_path, allows_skips=False).run(table.parse(text))
    return {result.suite.name: result for result in results}


def test_commit_chooses_one_slice():
    assert names(table.of_commit(SMALL, "a0")) == ["build", "disks", "one"]
    assert names(table.of_commit(SMALL, "a1")) == ["build", "disks", "two"]


def test_commits_take_turns_at_every_slice_and_every_long_suite():
    commits = [f"{number:x}" for number in range(len(table.slices_of(SUITES)) + table.LONG_PARTS)]
    chosen = [suite.name for commit in commits for suite in table.of_commit(SUITES, commit)]
    counts = {Tier.QUICK: len(commits), Tier.CORE: len(commits), Tier.LONG: 1, Tier.SLICE: 1, Tier.SOAK: 0}
    assert [chosen.count(suite.name) for suite in SUITES] == [counts[suite.tier] for suite in SUITES]
    assert [table.long_part(SUITES, commit) for commit in commits[-7:]] == list(range(7))


def test_parts_have_all_optimised_tests():
    def listed(part):
        command = ["bash", "-c", "source tools/lib/swift.sh && optimised_tests"]
        output = subprocess.check_output(command, cwd=TOP, env=os.environ | {"LONG_PART": part}, text=True)
        return set(output.splitlines())

    parts = [listed(f"{part}/6") for part in range(7)]
    assert set.union(*parts) == listed("1/1")
    assert all(parts[0] < part for part in parts[1:])


def test_area_has_its_suites_of_all_tiers():
    assert names(table.by_names(SMALL, ["block"])) == ["build", "disks", "two"]
    assert names(table.by_names(SMALL, ["Cluster"])) == ["build", "disks", "one", "two"]
    assert names(table.by_names(SMALL, ["other", "one"])) == ["other", "one"]
    with pytest.raises(ValueError, match="no suite or area blocks: give one of Base, Block"):
        table.by_names(SMALL, ["blocks"])


@pytest.mark.parametrize("line", ["one slice alone 1 S3 true", "x often alone 1 - true", "x core alone 1 Blocks true"])
def test_bad_line_of_the_table_is_named(line):
    with pytest.raises(ValueError, match="line 7"):
        table.parse(TABLE + line)


def test_each_group_of_soak_tests_has_a_suite():
    tests = "".join(path.read_text() for path in (TOP / "Tests/Integration").glob("*/test_*.py"))
    groups = set(re.findall(r'mark\.soak\("([^"]+)"\)', tests))
    commands = " ".join(suite.command for suite in SUITES)
    assert groups == set(re.findall(r"(?:--group |file-suites (?=kernel-))([\w.-]+)", commands))


def test_suites_of_ci_have_fixed_seeds_and_need_only_debian():
    for suite in SUITES:
        if suite.tier != Tier.SOAK:
            assert suite.areas and "RANDOM" not in suite.command, suite.name
            for command in re.findall(r"tools/(?:thrash|powercut|store)[^&;]*", suite.command):
                assert "--seed" in command, suite.name


@pytest.mark.parametrize(
    ("text", "counts"),
    [
        ("=== 5 passed, 3 deselected in 71.20s (0:01:11) ===\n150 passed, 0 failed\n", (155, 0)),
        ("✔ Test a() passed after 1 seconds.\n✔ Test run with 2 tests passed after 1 seconds.\n", (1, 0)),
        ("ok     one\n       detail\nok     two\n", (2, 0)),
        ("version: 1\n96 passed, 10 failed\n", (96, 10)),
    ],
)
def test_counts_are_read(text, counts):
    assert (Output(text).passed, Output(text).failed) == counts


@pytest.mark.parametrize(
    "line",
    ["SKIPPED [2] s3/test_mail.py:18: no FUSE", '➜ Test a() skipped: "no FUSE"', '➜ Suite A skipped: "no FUSE"'],
)
def test_skip_fails_unless_it_is_listed_for_the_suite(line):
    output = Output(f"ok     another test\n{line}\n")
    assert judge(SMALL[1], 0, 1, output, allows_skips=False).verdict == Verdict.FAILED
    assert judge(SMALL[1], 0, 1, output, allows_skips=True).verdict == Verdict.PASSED
    assert output.unlisted_skips("disks", "d*  no FUSE  A reason.") == []
    assert output.unlisted_skips("other", "d*  no FUSE  A reason.") != []


def test_list_of_skips_can_be_read():
    assert Output("SKIPPED unknown\n").unlisted_skips("unit", SKIPS.read_text()) == ["unknown"]


def test_only_a_suite_that_needs_more_than_debian_may_lack_its_tests(tmp_path):
    command = "source Tests/Conformance/lib/foreign.sh && not_run no sources"
    results = run(tmp_path, f"ours core shared 1 * {command}\ntheirs soak shared 1 - {command}")
    assert results["ours"].verdict == Verdict.FAILED
    assert (results["theirs"].verdict, results["theirs"].reason) == (Verdict.NOT_RUN, "no sources")


def test_failed_build_ends_the_run_and_a_failed_test_does_not(tmp_path):
    results = run(tmp_path, "a core alone 1 * false\nb core build 1 * exit 4\nc core alone 1 * true")
    assert {name: result.reason for name, result in results.items()} == {"a": "exit status 1", "b": "exit status 4"}


def test_second_build_begins_at_once_and_later_suites_wait_for_it(tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    text = f"""
a core build 1 * echo >{pipe}
b core build 1 * cat {pipe} && touch {tmp_path}/built
c core alone 1 * test -e {tmp_path}/built && echo ok built
"""
    assert [result.verdict for result in run(tmp_path, text).values()] == [Verdict.PASSED] * 3


def test_suite_without_a_passed_test_fails(tmp_path):
    results = run(tmp_path, "a core build 1 * true\nb core alone 1 * echo 0 passed, 0 failed")
    assert [result.reason for result in results.values()] == ["", "it reports no passed test"]


def test_suite_is_judged_by_its_own_output_if_another_run_replaces_its_log(tmp_path):
    first, second = Runner(tmp_path, allows_skips=False), Runner(tmp_path, allows_skips=False)
    os.mkfifo(printed := tmp_path / "printed")
    os.mkfifo(replaced := tmp_path / "replaced")
    text = f"a core background 1 * echo SKIPPED x; echo >{printed}; cat {replaced}\nb core build 1 * cat {printed}"
    results = first.run(table.parse(text))
    next(results)
    assert next(second.run(table.parse("a core alone 1 * echo 7 passed, 0 failed"))).verdict == Verdict.PASSED
    replaced.write_text("")
    assert "no reason for x" in next(results).reason


def test_suite_ends_with_its_last_process(tmp_path, monkeypatch):
    monkeypatch.setattr(runner, "CLEANUP_SECONDS", 1)
    lock = tmp_path / "lock"
    run(tmp_path, f"a core alone 1 * exec 3>{lock}; flock 3; sleep 600 &")
    assert subprocess.run(["flock", "--timeout", "60", lock, "true"], check=False).returncode == 0


@pytest.mark.parametrize(
    ("chosen", "expected"),
    [
        ("lint", "lint"),
        ("hosts release-build", "release-build hosts"),
        ("debug-build hosts", "release-build debug-build hosts"),
        ("disks-only", "debug-build disks-only"),
        ("smoke powercut", "release-build debug-build smoke powercut"),
    ],
)
def test_recorded_suites_follow_their_builds(chosen, expected):
    assert names(table.with_builds(SUITES, table.by_names(SUITES, chosen.split()))) == expected.split()


def test_record_keeps_the_last_pass_and_names_a_later_failure():
    passed, failed = (judge(SMALL[2], status, 1, Output("3 passed, 0 failed\n"), False) for status in (0, 1))
    entry = record.Entry().after(passed, "0.1", "aaa", "day 1").after(failed, "0.2", "bbb", "day 2")
    assert entry == record.Entry(1, "0.1", "aaa", "day 1", 3, problem="failed at bbb: exit status 1")
    assert entry.after(passed, "0.2", "ccc", "day 3") == record.Entry(2, "0.2", "ccc", "day 3", 3)


@pytest.mark.parametrize("heading", ["0.12", "Unreleased: 0.12, level 12"])
def test_record_names_the_newest_release_of_the_changelog(heading):
    assert record.current_release(f"# Changelog\n\nRelease 0.1\n\n## {heading}\n\n## 0.11\n") == "0.12"


def test_slice_needs_two_passes():
    entries = {"one": record.Entry(passes=2), "two": record.Entry(passes=1), "gone": record.Entry()}
    gone, two = record.problems(entries, SMALL)
    assert "gone, which is no suite" in gone and "two has not passed twice" in two


def test_page_lists_no_failures_of_a_suite_that_never_passed():
    assert "Left out or failing" not in page.text({}, SUITES)
    assert "Left out or failing in s3-tests" in page.text({"s3-tests": record.Entry(passes=1)}, SUITES)


def test_each_module_has_tests(tmp_path):
    # A build may have locked the usual directory.
    dump = ["swift", "package", "--scratch-path", tmp_path, "dump-package"]
    manifest = subprocess.run(dump, cwd=TOP, capture_output=True, check=True).stdout

    def tested_with(module):
        command = [TOP / "tools/lib/tested_with.py", module]
        return subprocess.run(command, input=manifest, capture_output=True, check=True).stdout.decode().split()

    found = {path.name: tested_with(path.name) for path in TOP.glob("Sources/*/*")}
    assert all(found.values())
    assert "Monitor" in found["MonitorModel"] and "RBD" in found["ImageEngine"] and "S3" in found["S3Classes"]
    assert found["CAllocator"] == ["nacre"]
