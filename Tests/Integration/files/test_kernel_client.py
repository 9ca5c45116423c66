"""The kernel's client mounts a file system twice while its servers are killed.

KERNEL=trixie chooses the kernel of that Debian release.
"""

import os
from pathlib import Path

import pytest
from harness.guest import GuestSystem
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("kernel-clients"), pytest.mark.timeout(1800)]


@pytest.mark.parametrize("ranks", [1, 2])
@pytest.mark.only_nacre("it needs `nacre up`")
def test_two_mounts_agree_while_servers_are_killed(hosts, workspace, ranks):
    system = GuestSystem(workspace, os.environ.get("KERNEL", ""))
    hosts.start()
    first = hosts[0]
    nacre, fs = first.nacre, first.nacre.extended("fs")
    monitor = fs("volume", "create", "files").split("mount -t ceph ")[1].split(":/ ")[0]
    fs("set", "files", "max_mds", ranks)
    wait_until("all ranks are active", lambda: nacre("mds", "stat").count("up:active") == ranks)
    fs("subvolume", "create", "files", "mail", "--size", "20M")
    assert fs.json("subvolume", "info", "files", "mail")["rank"] == ranks - 1
    settings = [f"MONITOR={monitor}"]
    for user, grants in ("all", ["/", "rws"]), ("mixed", ["/", "r", "/tree", "rw"]):
        fs("authorize", "files", f"client.{user}", *grants, "-o", f"{user}.keyring")
        settings.append(f"{user.upper()}={nacre('auth', 'get-key', f'client.{user}')}")
    (system.files / "settings").write_text("\n".join(settings) + "\n")
    guest = system.boot(first.run, "guest", Path(__file__).with_name("kernel_client.sh").read_text())
    guest.wait_for("awaits an eviction")
    clients = fs.json("client", "ls", "files")
    fs("client", "evict", "files", next(c["id"] for c in clients if c["client_metadata"]["entity_id"] == "mixed"))
    fs("subvolume", "create", "files", "evicted", "--path", "/evicted")
    guest.wait_for("writes")

    def active(rank=0):
        server = fs.json("status")["mdsmap"][rank]
        return server["state"] == "active" and server["requests"] > 200 and server["name"]

    for count in range(4):
        name = wait_until("a server works", lambda rank=count % ranks: active(rank))
        host = next(host for host in hosts if host.name == name)
        host.process.kill()
        host.up()
        first.wait_until_healthy()
    wait_until("a server works", active)
    fs("subvolume", "create", "files", "stop", "--path", "/stop")
    guest.finish()
    assert fs.json("check", "files")["found"] == 0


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
