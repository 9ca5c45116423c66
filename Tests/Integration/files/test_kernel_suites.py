"""Other projects' suites through the kernel's client. `Tests/Conformance/file-suites` names the programs."""

import os
import shutil
from pathlib import Path

import pytest
from harness.guest import GuestSystem
from harness.workspace import TOP

pytestmark = pytest.mark.timeout(7200)


def needs(variable):
    return pytest.mark.skipif(not os.environ.get(variable), reason="Tests/Conformance/file-suites runs it")


@pytest.fixture
def system(host_files, workspace):
    """A guest that can mount a file system with two ranks. The second one has /other."""
    system = GuestSystem(workspace, os.environ.get("KERNEL", ""))
    host_files.add_rank()
    host_files.create_tree("/other", rank=1)
    host_files.authorize("all", "/", "rw")
    return system


@pytest.mark.soak("kernel-xfstests")
@needs("XFSTESTS")
def test_fsx_and_fsstress_pass_while_servers_are_killed(host_files, system):
    for name in "fsx", "fsstress":
        system.add_program(Path(os.environ["XFSTESTS"]) / "ltp" / name)
    guest = host_files.boot(system, Path(__file__).with_name("kernel_suites.sh").read_text(), "all")
    guest.wait_for("stresses")
    for rank in 0, 1, 0, 1:
        host_files.active(rank=1 - rank)
        host_files.fail_over(rank)
    assert not guest.messages("has stressed"), "the servers were killed too late"
    guest.finish()
    host_files.check()


@pytest.mark.soak("kernel-pjdfstest")
@needs("PJDFSTEST")
def test_pjdfstest_passes(host_files, system):
    source = Path(os.environ["PJDFSTEST"])
    system.add_program(source / "pjdfstest")
    system.add_program("getconf")
    (system.files / "etc").mkdir()
    (system.files / "etc/passwd").write_text("root:x:0:0::/:\nnobody:x:65534:65534::/:\n")
    shutil.copytree(source / "tests", system.files / "usr/bin/tests")
    script = Path(__file__).with_name("kernel_pjdfstest.sh").read_text()
    # Each case starts several programs. At random addresses, the emulator would translate them each time.
    guest = host_files.boot(system, script, "all", parameters="norandmaps")
    for file in sorted(source.glob("tests/*/*.t")):
        guest.wait_for(f"[0-9]+ cases of {file.parent.name}/{file.name} passed")
    guest.finish()
    failures = guest.messages(r"(\S+\.t): not ok")
    known = (TOP / "Tests/Conformance/lists/pjdfstest.txt").read_text()
    if not host_files.is_nacre:
        known += "rename/24.t  With Ceph 16, a directory keeps its link count after a subdirectory has moved away.\n"
    print(f"pjdfstest: {sum(map(int, guest.messages('([0-9]+) cases')))} passed, {len(failures)} failed")
    assert not [name for name in failures if f"\n{name} " not in f"\n{known}"]
    host_files.check()
