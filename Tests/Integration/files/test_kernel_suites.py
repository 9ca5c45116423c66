"""Other projects' suites through the kernel's client. `tools/file-suites` names the programs."""

import os
import shutil
from pathlib import Path

import pytest
from harness.guest import GuestSystem
from harness.processes import wait_until
from harness.workspace import TOP

pytestmark = pytest.mark.timeout(7200)


def needs(variable):
    return pytest.mark.skipif(not os.environ.get(variable), reason="tools/file-suites runs it")


@pytest.fixture
def system(hosts, workspace):
    """A guest that can mount a file system with two ranks. The second one has /other."""
    system = GuestSystem(workspace, os.environ.get("KERNEL", ""))
    hosts.start()
    nacre, fs = hosts[0].nacre, hosts[0].nacre.extended("fs")
    monitor = fs("volume", "create", "files").split("mount -t ceph ")[1].split(":/ ")[0]
    fs("set", "files", "max_mds", 2)
    wait_until("both ranks are active", lambda: nacre("mds", "stat").count("up:active") == 2)
    fs("subvolume", "create", "files", "other", "--path", "/other")
    fs("authorize", "files", "client.all", "/", "rw")
    (system.files / "settings").write_text(f"MONITOR={monitor}\nKEY={nacre('auth', 'get-key', 'client.all')}\n")
    return system


@pytest.mark.soak("kernel-xfstests")
@needs("XFSTESTS")
@pytest.mark.only_nacre("it needs `nacre up`")
def test_fsx_and_fsstress_pass_while_servers_are_killed(hosts, system):
    for name in "fsx", "fsstress":
        system.add_program(Path(os.environ["XFSTESTS"]) / "ltp" / name)
    first = hosts[0]
    nacre, fs = first.nacre, first.nacre.extended("fs")
    guest = system.boot(first.run, "guest", Path(__file__).with_name("kernel_suites.sh").read_text())
    guest.wait_for("stresses")
    for rank in 0, 1, 0, 1:
        wait_until("both ranks are active", lambda: nacre("mds", "stat").count("up:active") == 2)
        host = next(host for host in hosts if host.name == fs.json("status")["mdsmap"][rank]["name"])
        host.process.kill()
        host.up()
        first.wait_until_healthy()
    assert not guest.messages("has stressed"), "the servers were killed too late"
    guest.finish()
    assert fs.json("check", "files", "--data-objects")["found"] == 0


@pytest.mark.soak("kernel-pjdfstest")
@needs("PJDFSTEST")
@pytest.mark.only_nacre("it needs `nacre up`")
def test_pjdfstest_passes(hosts, system):
    source = Path(os.environ["PJDFSTEST"])
    system.add_program(source / "pjdfstest")
    system.add_program("getconf")
    (system.files / "etc").mkdir()
    (system.files / "etc/passwd").write_text("root:x:0:0::/:\nnobody:x:65534:65534::/:\n")
    shutil.copytree(source / "tests", system.files / "usr/bin/tests")
    script = Path(__file__).with_name("kernel_pjdfstest.sh").read_text()
    # Each case starts several programs. At random addresses, the emulator would translate them each time.
    guest = system.boot(hosts[0].run, "guest", script, parameters="norandmaps mitigations=off")
    for file in sorted(source.glob("tests/*/*.t")):
        guest.wait_for(f"[0-9]+ cases of {file.parent.name}/{file.name} passed")
    guest.finish()
    failures, known = guest.messages(r"(\S+\.t): not ok"), (TOP / "tools/lib/pjdfstest.txt").read_text()
    print(f"pjdfstest: {sum(map(int, guest.messages('([0-9]+) cases')))} passed, {len(failures)} failed")
    assert not [name for name in failures if f"\n{name} " not in f"\n{known}"]
    assert hosts[0].nacre.json("fs", "check", "files", "--data-objects")["found"] == 0
