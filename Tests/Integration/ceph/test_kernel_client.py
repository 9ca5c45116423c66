"""The kernel's rbd driver maps images, snapshots and clones while replicas stop and start.

One image has its data in an erasure-coded pool.

KERNEL=trixie chooses the kernel of that Debian release.
"""

import hashlib
import os
from pathlib import Path

import pytest
from harness.commands import Command
from harness.disks import MIB, random_bytes
from harness.erasure import ErasurePool
from harness.guest import GuestSystem
from harness.processes import Process, wait_until

pytestmark = [pytest.mark.soak("kernel-clients"), pytest.mark.timeout(1800)]


def test_mapped_images_keep_their_data_while_hosts_fail(hosts, workspace):
    system = GuestSystem(workspace, os.environ.get("KERNEL", ""))
    hosts.start()
    first, *others = hosts
    nacre, rbd = first.nacre, first.nacre.extended("rbd")
    nacre("config", "set", "global", "ceph_clients", "true")
    rbd("create", "--size", "256M", "disk")
    # The guest writes until this image grows.
    rbd("create", "--size", "1M", "signal")
    (system.files / "gold").write_bytes(random_bytes(16 * MIB))
    rbd("import", system.files / "gold", "gold")
    rbd("snap", "create", "gold@s")
    for clone in ("ours", "load"):
        rbd("clone", "gold@s", clone)
    ErasurePool(nacre, "shards", domain="host")
    rbd("import", "--data-pool", "shards", system.files / "gold", "coded")
    rbd("create", "--size", "16M", "--data-pool", "shards", "coded-load")

    settings = system.files / "etc/ceph"
    settings.mkdir(parents=True)
    (system.files / "run").mkdir()
    (settings / "ceph.conf").write_text(nacre("config", "generate-minimal-conf"))
    caps = ("mon", "profile rbd", "osd", "profile rbd")
    nacre("auth", "get-or-create", "client.vms", *caps, "-o", settings / "ceph.client.vms.keyring")
    system.add_program("rbd")
    system.add_program("fio")
    guest = system.boot(first.run, "guest", Path(__file__).with_name("kernel_client.sh").read_text())

    guest.wait_for("writes")
    for end in (Process.kill, Process.stop):
        for host in others:
            end(host.process)
            wait_until(f"the OSD of {host.name} is down", lambda: "1 osds down" in nacre("health"))
            host.up()
            first.wait_until_healthy()
    rbd("resize", "--size", "2M", "signal")
    guest.finish()
    for log in workspace.logs.glob("host*.log"):
        assert "has not sent a request again" not in log.read_text(), "the kernel stalled until an OSD disconnected it"

    digests = dict(guest.messages(r"content (\S+) (\w+)"))
    for image in ("gold", "ours", "ours@t", "theirs", "theirs@t", "second", "coded"):
        assert hashlib.md5(rbd("export", "--no-progress", image, "-", text=False)).hexdigest() == digests[image], image
    rbd("export", "disk", "disk")
    Command(workspace, "e2fsck")("-f", "-n", "disk")
