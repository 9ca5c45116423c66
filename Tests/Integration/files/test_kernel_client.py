"""The kernel's client mounts a file system twice while its servers are killed.

KERNEL=trixie chooses the kernel of that Debian release.
"""

import os
from pathlib import Path

import pytest
from harness.disks import MIB
from harness.guest import GuestSystem
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("kernel-clients"), pytest.mark.timeout(1800)]


def wait_for_requests(files, rank):
    def count():
        if not files.is_nacre:
            return files.ceph.json("tell", files.active(rank=rank), "perf", "dump")["mds"]["request"]
        server = files.servers()[rank]
        return server["requests"] if server["state"] == "active" else 0

    wait_until("a server works", lambda: count() > 200)


@pytest.mark.parametrize("ranks", [1, 2])
def test_two_mounts_agree_while_servers_are_killed(host_files, workspace, ranks):
    files, system = host_files, GuestSystem(workspace, os.environ.get("KERNEL", ""))
    if ranks > 1:
        files.add_rank()
    if files.is_nacre:
        files.fs("subvolume", "create", "files", "mail", "--size", "20M")
        assert files.fs.json("subvolume", "info", "files", "mail")["rank"] == ranks - 1
    else:
        files.create_tree("/volumes/_nogroup/mail", size=20 * MIB, rank=ranks - 1)
    files.authorize("all", "/", "rws")
    files.authorize("mixed", "/", "r", "/tree", "rw")
    guest = files.boot(system, Path(__file__).with_name("kernel_client.sh").read_text(), "all", "mixed")
    guest.wait_for("awaits an eviction")
    files.evict("mixed")
    files.fs("subvolumegroup", "create", "files", "evicted")
    guest.wait_for("writes")
    for count in range(4):
        wait_for_requests(files, count % ranks)
        files.fail_over(count % ranks)
    wait_for_requests(files, 0)
    files.fs("subvolumegroup", "create", "files", "stop")
    guest.finish()
    files.check()


def test_paused_reader_goes_on_and_evicted_client_changes_nothing(files, workspace):
    system = GuestSystem(workspace, os.environ.get("KERNEL", ""))
    # Linux looks only every five seconds whether it must renew its session.
    files.fs("set", "files", "session_timeout", 30)
    files.create_tree("/tree")
    for user in "reader", "fenced":
        files.authorize(user, "/", "rw")
    with files.library() as client:
        for name in "/tree/sub", "/steps":
            client.mkdir(name, 0o755)
        client.write(client.open("/tree/a", "w", 0o644), b"old", 0)
    guest = files.boot(system, Path(__file__).with_name("kernel_sessions.sh").read_text(), "reader", "fenced")
    guest.wait_for("awaits pause")
    path, _ = files.mount()
    guest.process.freeze()
    (path / "tree/.snap/s").mkdir()
    with open(path / "tree/a", "r+") as file:
        file.write("new")
    (path / "tree/b").touch()
    (path / "steps/pause").touch()
    guest.process.resume()
    guest.wait_for("awaits eviction")
    files.evict("fenced")
    (path / "steps/eviction").touch()
    guest.finish()
    assert sorted(os.listdir(path / "tree")) == ["a", "b", "sub"] and (path / "tree/a").read_text() == "new"
