"""fsx and fsstress through the kernel's client. `tools/file-suites kernel` names the programs."""

import os
from pathlib import Path

import pytest
from harness.guest import GuestSystem
from harness.processes import wait_until

pytestmark = [
    pytest.mark.soak,
    pytest.mark.timeout(3600),
    pytest.mark.skipif("XFSTESTS" not in os.environ, reason="tools/file-suites runs it"),
]


def test_suites_pass_at_two_ranks(hosts, workspace):
    system = GuestSystem(workspace, os.environ.get("KERNEL", ""))
    for name in "fsx", "fsstress":
        system.add_program(Path(os.environ["XFSTESTS"]) / "ltp" / name)
    hosts.start()
    first = hosts[0]
    nacre, fs = first.nacre, first.nacre.extended("fs")
    monitor = fs("volume", "create", "files").split("mount -t ceph ")[1].split(":/ ")[0]
    fs("set", "files", "max_mds", 2)
    wait_until("both ranks are active", lambda: nacre("mds", "stat").count("up:active") == 2)
    fs("subvolume", "create", "files", "other", "--path", "/other")
    fs("authorize", "files", "client.all", "/", "rw")
    (system.files / "settings").write_text(f"MONITOR={monitor}\nKEY={nacre('auth', 'get-key', 'client.all')}\n")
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
