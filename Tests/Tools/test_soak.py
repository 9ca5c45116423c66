"""A soak repeats the suites whose inputs have changed, and continues where it was stopped."""

import os
import shutil
import signal
import subprocess

import pytest
from suites import table
from suites.inputs import Inputs
from suites.table import TOP

SUITES = table.load()
NAMED = {suite.name: suite for suite in SUITES}
SAMPLE = ["backups", "drills", "mixed", "optimised", "s3-tests", "simulation", "thrash"]


def git(top, *arguments):
    identity = ("-c", "user.name=test", "-c", "user.email=test@localhost")
    subprocess.run(["git", "-C", top, *identity, *arguments], check=True, capture_output=True)


@pytest.fixture(scope="module")
def inputs():
    if not (TOP / ".git").exists():
        pytest.skip("the inputs are those of a clone")
    return Inputs("swift", {})


@pytest.mark.parametrize(
    ("file", "readers"),
    [
        ("Package.swift", SAMPLE),
        ("Sources/OSD/OSD/Core/OSDCore.swift", SAMPLE),
        ("tools/lib/swift.sh", SAMPLE),
        ("Tests/OSD/OSDTests/LoneOSD.swift", ["optimised"]),
        ("Tests/Simulation/Simulation/Cluster/SimulatedOSD.swift", ["optimised", "simulation"]),
        ("Tests/Integration/drills/test_lost_disk.py", ["drills"]),
        ("Tests/Integration/ceph/test_mixed.py", ["mixed"]),
        ("Tests/Integration/harness/cluster.py", ["backups", "drills", "mixed", "s3-tests", "thrash"]),
        ("Tests/Conformance/s3-tests", ["s3-tests"]),
        ("tools/suites", []),
    ],
)
def test_file_is_an_input_of_the_suites_that_may_read_it(inputs, file, readers):
    assert [name for name in SAMPLE if file in inputs.files_of(NAMED[name])] == readers
    assert file in inputs.files_of(NAMED["integration"])


def test_script_of_a_suite_is_its_input(inputs):
    assert "Tests/System/worlds" in inputs.files_of(NAMED["plans"])


def test_hash_follows_contents_compiler_and_settings(tmp_path):
    def hashed(compiler="swift", **environment):
        return Inputs(compiler, environment, tmp_path).hash_of(NAMED["blktests"], SUITES)

    git(tmp_path, "init")
    (tmp_path / "code").write_text("old")
    first = hashed()
    assert hashed(TERM="dumb", GO_CEPH="/tests") == first
    others = [hashed("newer swift"), hashed(NACRE_CHECKED="1"), hashed(BLKTESTS="/tests")]
    (tmp_path / "code").write_text("new")
    assert len({first, *others, hashed()}) == 5


def test_hash_follows_the_contents_of_other_projects_tests(tmp_path):
    def hashed(text):
        (tmp_path / "blktests/check").write_text(text)
        return Inputs("swift", {"BLKTESTS": "../blktests"}, tmp_path / "clone").hash_of(NAMED["blktests"], SUITES)

    git(tmp_path, "init", "clone")
    (tmp_path / "blktests").mkdir()
    assert hashed("old") != hashed("new") == hashed("new")


def test_change_that_was_undone_is_noticed(tmp_path):
    git(tmp_path, "init")
    (tmp_path / "code").write_text("old")
    os.utime(tmp_path / "code", (0, 0))
    before = Inputs("swift", {}, tmp_path)
    assert before.is_untouched(NAMED["thrash"], Inputs("swift", {}, tmp_path))
    (tmp_path / "code").write_text("old")
    assert not before.is_untouched(NAMED["thrash"], Inputs("swift", {}, tmp_path))


@pytest.mark.skipif(os.geteuid() != 0, reason="a soak needs root")
def test_stopped_soak_continues_and_repeats_only_what_has_changed(tmp_path):
    top, pipe, runs = tmp_path / "clone", tmp_path / "pipe", tmp_path / "runs"
    os.mkfifo(pipe)
    shutil.copytree(TOP / "tools/lib", top / "tools/lib", ignore=shutil.ignore_patterns("*.json"))
    for name in "tools/test", "CHANGELOG.md", ".gitignore":
        shutil.copy(TOP / name, top / name)
    (top / "Sources").mkdir()
    text = f"""
release-build build alone 1 - -       true
first         core  alone 1 - release echo first >>{runs}; echo ok one; [ -z "$FAIL" ]
second        soak  alone 1 - release echo second >>{runs}; [ ! -e {pipe} ] || cat {pipe}; echo ok two
"""
    (top / "tools/suites").write_text(text)
    git(top, "init")
    git(top, "add", ".")
    git(top, "commit", "-m", "Add two suites")
    soak = [top / "tools/test", "--soak"]

    def suites_run():
        runs.write_text("")
        assert subprocess.check_output(soak, text=True).endswith(" passed, 0 failed\n")
        return runs.read_text().split()

    with subprocess.Popen(soak, stdout=subprocess.DEVNULL) as stopped, pipe.open("w"):
        assert "another soak runs" in subprocess.run(soak, capture_output=True, text=True, check=False).stderr
        stopped.send_signal(signal.SIGTERM)
        assert stopped.wait() == 130
    pipe.unlink()
    assert suites_run() == ["second"]
    assert suites_run() == []
    (top / "tools/suites").write_text(text.replace("ok one", "ok corrected"))
    assert suites_run() == ["first"]
    assert subprocess.run([soak[0], "first"], env=os.environ | {"FAIL": "1"}, check=False).returncode == 1
    assert suites_run() == ["first"]
    (top / "Sources/new.swift").write_text("")
    assert sorted(suites_run()) == ["first", "second"]
