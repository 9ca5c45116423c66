"""tools/test chooses, judges and records suites."""

import os
import re
import subprocess

import pytest
from suites import growth, page, record, runner, schedule, table
from suites.output import SKIPS, Output
from suites.result import Times, Verdict, judge
from suites.runner import Runner
from suites.table import TOP, Tier

SUITES = table.load()
TABLE = """
a-build  build  alone  1  -      -  true
disks    core   alone  1  Block  a  true
one      slice  alone  1  S3     a  true
two      slice  alone  1  Block  a  true
other    soak   alone  1  -      a  true
"""
SMALL = table.parse(TABLE)


def names(suites):
    return [suite.name for suite in suites]


def run(tmp_path, text):
    results = Runner(tmp_path, allows_skips=False).run(table.parse(text))
    return {result.suite.name: result for result in results}


def test_commit_chooses_one_slice():
    assert names(table.of_commit(SMALL, "a0")) == ["disks", "one"]
    assert names(table.of_commit(SMALL, "a1")) == ["disks", "two"]


def test_commits_take_turns_at_every_slice_and_every_long_suite():
    commits = [f"{number:x}" for number in range(len(table.of_tier(SUITES, Tier.SLICE)) + table.LONG_PARTS)]
    chosen = [suite.name for commit in commits for suite in table.of_commit(SUITES, commit)]
    counts = {Tier.QUICK: len(commits), Tier.CORE: len(commits), Tier.LONG: 1, Tier.SLICE: 1}
    expected = [0 if "debug-build" in suite.needs else counts.get(suite.tier, 0) for suite in SUITES]
    assert [chosen.count(suite.name) for suite in SUITES] == expected
    assert [table.long_part(SUITES, commit) for commit in commits[-7:]] == list(range(7))


def test_each_long_unit_test_is_in_a_part():
    def omitted(part):
        command = ["bash", "-c", "source tools/lib/swift.sh && omitted_tests"]
        output = subprocess.check_output(command, cwd=TOP, env=os.environ | {"LONG_PART": part}, text=True)
        return set(output.splitlines())

    parts = [omitted(f"{part}/6") for part in range(7)]
    assert set.intersection(*parts) == omitted("1/1")
    assert all(part < parts[0] for part in parts[1:])


def test_area_has_its_suites_of_all_tiers():
    assert names(table.by_names(SMALL, ["block"])) == ["disks", "two"]
    assert names(table.by_names(SMALL, ["Cluster"])) == ["disks", "one", "two"]
    assert names(table.by_names(SMALL, ["other", "one"])) == ["other", "one"]
    with pytest.raises(ValueError, match="no suite or area blocks: give one of Base, Block"):
        table.by_names(SMALL, ["blocks"])


@pytest.mark.parametrize(
    "line",
    [
        "one slice alone 1 S3 - true",
        "x often alone 1 - - true",
        "x core alone 1 Disks - true",
        "x core alone 1 - b true",
    ],
)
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
        if suite.tier not in (Tier.SOAK, Tier.BUILD):
            assert suite.areas and "RANDOM" not in suite.command, suite.name
            for command in re.findall(r"/(?:thrash|powercut|store)[^&;]*", suite.command):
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
    assert judge(SMALL[1], 0, Times(), output, allows_skips=False).verdict == Verdict.FAILED
    assert judge(SMALL[1], 0, Times(), output, allows_skips=True).verdict == Verdict.PASSED
    assert output.unlisted_skips("disks", "d*  no FUSE  A reason.") == []
    assert output.unlisted_skips("other", "d*  no FUSE  A reason.") != []


def test_list_of_skips_can_be_read():
    assert Output("SKIPPED unknown\n").unlisted_skips("unit", SKIPS.read_text()) == ["unknown"]


def test_only_a_suite_that_needs_more_than_debian_may_lack_its_tests(tmp_path):
    command = "source Tests/Conformance/lib/foreign.sh && not_run no sources"
    results = run(tmp_path, f"ours core shared 1 * - {command}\ntheirs soak shared 1 - - {command}")
    assert results["ours"].verdict == Verdict.FAILED
    assert (results["theirs"].verdict, results["theirs"].reason) == (Verdict.NOT_RUN, "no sources")


def test_failed_build_stops_only_the_suites_that_need_it(tmp_path):
    text = """
a-build build alone 1 - - exit 4
b-build build alone 1 - a true
c       core  alone 1 * b echo ok c
d       core  alone 1 * - false
e       core  alone 1 * - echo ok e
"""
    reasons = {name: result.reason for name, result in run(tmp_path, text).items()}
    assert reasons == {"a-build": "exit status 4", "d": "exit status 1", "e": ""}


def test_build_in_the_background_begins_at_once_and_only_its_suites_wait_for_it(tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    text = f"""
a-build build background 1 - - cat {pipe} && touch {tmp_path}/built
b       core  alone      1 * a test -e {tmp_path}/built && echo ok built
c       core  alone      1 * - echo >{pipe} && echo ok written
"""
    assert [result.verdict for result in run(tmp_path, text).values()] == [Verdict.PASSED] * 3


def test_suite_without_a_passed_test_fails(tmp_path):
    results = run(tmp_path, "a-build build alone 1 - - true\nb core alone 1 * a echo 0 passed, 0 failed")
    assert [result.reason for result in results.values()] == ["", "it reports no passed test"]


def test_suite_that_hangs_is_ended(tmp_path):
    assert run(tmp_path, "a core alone 0 * - sleep 600")["a"].reason == "timeout"


def test_suite_is_judged_by_its_own_output_if_another_run_replaces_its_log(tmp_path):
    log = tmp_path / "a.log"
    results = run(tmp_path, f"a core alone 1 * - echo SKIPPED x; rm {log}; echo 7 passed, 0 failed >{log}")
    assert "no reason for x" in results["a"].reason


def test_suite_ends_with_its_last_process(tmp_path, monkeypatch):
    monkeypatch.setattr(runner, "CLEANUP_SECONDS", 1)
    lock = tmp_path / "lock"
    run(tmp_path, f"a core alone 1 * - exec 3>{lock}; flock 3; sleep 600 &")
    assert subprocess.run(["flock", "--timeout", "60", lock, "true"], check=False).returncode == 0


def test_processor_time_includes_orphans_and_is_logged(tmp_path):
    busy = "/usr/bin/python3 -c 'while __import__(\"time\").process_time() < 0.6: pass'"
    assert run(tmp_path, f"a core alone 1 * - {busy} &")["a"].times.processor_seconds == 1
    assert (tmp_path / "a.log").read_text().endswith("   1 processor s\n")


def test_suites_that_run_together_get_different_ports(tmp_path):
    results = run(tmp_path, "a core shared 1 * - echo $NACRE_PORTS\nb core background 1 * - echo $NACRE_PORTS")
    (_, end), (start, _) = sorted(tuple(map(int, result.output.text.split("-"))) for result in results.values())
    assert end < start


@pytest.mark.parametrize(
    ("running", "waiting", "expected"),
    [
        ("shared", "shared", "shared"),
        ("shared shared", "shared background", "background"),
        ("shared", "alone shared", None),
        ("alone", "shared", None),
        ("background waiting", "alone", "alone"),
        ("alone", "shared waiting", "waiting"),
        ("waiting", "waiting", None),
        ("background background", "background", None),
        ("", "background shared quiet", "quiet"),
        ("shared", "shared background quiet", None),
        ("quiet", "shared background", None),
    ],
)
def test_kinds_decide_what_starts_next(running, waiting, expected):
    def suites(prefix, kinds):
        return table.parse("\n".join(f"{prefix}{n} soak {kind} 1 - - true" for n, kind in enumerate(kinds.split())))

    chosen = schedule.next_suite(suites("w", waiting), suites("r", running), processors=2)
    assert (chosen and chosen.kind) == expected


def test_soak_begins_with_the_suites_that_failed_most_often():
    failures = record.failures({"two": record.Entry(failures=1)}, {"other": record.Entry(failures=3)})
    ordered = table.with_builds(SMALL, schedule.soak_order(SMALL[1:], failures))
    assert names(ordered) == ["a-build", "other", "two", "disks", "one"]


@pytest.mark.parametrize(
    ("chosen", "expected"),
    [
        ("lint", "lint"),
        ("hosts release-build", "release-build hosts"),
        ("optimised", "release-build simulator-build test-build optimised"),
        ("smoke powercut", "debug-build smoke release-build powercut"),
    ],
)
def test_suites_follow_their_builds(chosen, expected):
    assert names(table.with_builds(SUITES, table.by_names(SUITES, chosen.split()))) == expected.split()


def after(entry, status, commit, processor="fast", inputs="hash"):
    result = judge(SMALL[2], status, Times(5, 8), Output("3 passed, 0 failed\n"), allows_skips=False)
    return entry.after(result, record.Circumstances("0.1", commit, "today", processor, inputs))


def test_record_keeps_the_last_pass_and_counts_failures():
    times = {"seconds": 5, "processor_seconds": 8, "processor": "fast", "inputs": "hash", "failures": 1}
    entry = after(after(record.Entry(), 0, "aaa"), 1, "bbb")
    assert entry == record.Entry(1, "0.1", "aaa", "today", 3, **times, problem="failed at bbb: exit status 1")
    assert after(entry, 0, "ccc") == record.Entry(2, "0.1", "ccc", "today", 3, **times)


def test_record_keeps_the_times_of_a_clean_build():
    clean = record.Entry(seconds=600, processor="slow")
    assert after(clean, 0, "aaa", processor="").seconds == 600


def test_pass_counts_on_the_same_inputs_until_a_failure():
    passed = {"one": after(record.Entry(), 0, "aaa")}
    failed = {"one": after(passed["one"], 1, "aaa")}
    assert record.has_passed("one", "hash", passed, {}, needs_shared=True)
    assert record.has_passed("one", "hash", {}, passed, needs_shared=False)
    assert not record.has_passed("one", "hash", {}, passed, needs_shared=True)
    assert not record.has_passed("one", "other", passed, passed, needs_shared=False)
    assert not record.has_passed("one", "hash", passed, failed, needs_shared=False)
    assert not record.has_passed("one", "hash", failed, {}, needs_shared=False)


@pytest.mark.parametrize("text", ["", "[]", '{"one": {"colour": 1}}'])
def test_damaged_record_is_named(tmp_path, text):
    (path := tmp_path / "record.json").write_text(text)
    with pytest.raises(record.RecordError, match=r"record\.json is damaged: restore it"):
        record.load(path)


def test_doubled_suite_is_named_and_a_slow_machine_is_not():
    earlier = {name: record.Entry(processor_seconds=100, processor="fast") for name in "abcde"}
    slow = dict.fromkeys(earlier, 250)
    assert not growth.doubled(slow, earlier, "slow")
    (line,) = growth.doubled(slow | {"b": 500}, earlier, "slow").values()
    assert line == "b has doubled: 500 processor s instead of about 250"
    # One suite alone says nothing about the machine.
    assert [len(growth.doubled({"b": 200}, earlier, name)) for name in ("fast", "slow")] == [1, 0]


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


@pytest.fixture(scope="module")
def manifest(tmp_path_factory):
    """That of the checked build."""
    # A build may have locked the usual directory.
    dump = ["swift", "package", "--scratch-path", tmp_path_factory.mktemp("build"), "dump-package"]
    return subprocess.check_output(dump, cwd=TOP, env=os.environ | {"NACRE_CHECKED": "1"})


def test_checked_build_checks_exclusive_access_in_all_modules(manifest):
    assert b"-enforce-exclusivity=checked" in manifest and b"-enforce-exclusivity=unchecked" not in manifest


def test_each_module_has_tests(manifest):
    def tested_with(module):
        command = [TOP / "tools/lib/tested_with.py", module]
        return subprocess.run(command, input=manifest, capture_output=True, check=True).stdout.decode().split()

    found = {path.name: tested_with(path.name) for path in TOP.glob("Sources/*/*")}
    assert all(found.values())
    assert "Monitor" in found["MonitorModel"] and "RBD" in found["ImageEngine"] and "S3" in found["S3Classes"]
    assert found["CAllocator"] == ["nacre"]
