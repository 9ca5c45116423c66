"""Follows docs/start/incus.md with two members of an Incus cluster. They are emulated, because they map images."""

import json
import shutil

import pytest
from harness.commands import Command
from harness.debian import MACHINE_TIMEOUT
from harness.disks import MIB
from harness.hypervisors.guests import Guest, build_verifier
from harness.hypervisors.hosts import KEYRING, POOL, KernelHost, boot, create_pool, start_cluster
from harness.manual import Page
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("incus"), pytest.mark.timeout(3600)]

# What incus.service does, without its download of instance types.
START_DAEMON = """
set -a; . /etc/default/incus; INCUS_SKIP_INSTANCE_TYPES=1
setsid /usr/libexec/incus/incusd --group incus-admin >/dev/console 2>&1 &
incus admin waitready
"""


def build_image(workspace):
    """The image of a container whose first process is the verifier."""
    directory = workspace / "image"
    for name in "sbin", "dev", "proc", "sys":
        (directory / "rootfs" / name).mkdir(parents=True)
    shutil.copy(build_verifier(workspace), directory / "rootfs/sbin/init")
    (directory / "metadata.yaml").write_text("architecture: x86_64\ncreation_date: 1\n")
    Command(workspace, "tar")("-cf", "image.tar", "-C", directory, "metadata.yaml", "rootfs")


class Member(KernelHost):
    def _customise(self):
        super()._customise()
        shutil.copy(self.workspace / "image.tar", self.root)

    @property
    def incus(self):
        return self.run.extended("incus")


def form_cluster(first, second):
    """Of two members, only the first one votes. So the cluster outlives the second one."""
    for member in first, second:
        member.sh(START_DAEMON)
    first.incus("config", "set", f"core.https_address={first.address}:8443")
    first.incus("cluster", "enable", first.name)
    first.incus("config", "set", "cluster.images_minimal_replica=1", "cluster.offline_threshold=60")
    token = first.incus("cluster", "add", "--quiet", second.name).strip()
    cluster = {"enabled": True, "server_address": f"{second.address}:8443", "cluster_token": token}
    second.write("/join.yaml", json.dumps({"cluster": cluster}))
    second.sh("incus admin init --preseed </join.yaml")


def test_container_moves_grows_waits_for_space_and_outlives_its_host(workspace, hosts, package):
    def line(words, target=None):
        moved = {"host2": target.name} if target else {}
        return Page("start/incus.md", values | moved).line("Operation", words)

    def move(source, target):
        first.sh(line("incus stop"))
        guest.wait_for_end(source)
        first.sh(line("incus move", target))
        guest.start(target, lambda: first.sh(line("incus start")))
        assert source.run.json("rbd", "device", "list") == []

    def is_offline(member):
        return json.loads(first.incus("query", f"/1.0/cluster/members/{member.name}"))["status"] == "Offline"

    storage, *_ = start_cluster(workspace, hosts, package)
    build_image(workspace)
    first, second = members = [Member(workspace, hosts, number, package) for number in (4, 5)]
    boot(members)
    form_cluster(first, second)
    values = {"host1": first.name, "host2": second.name, "images:debian/13": "verifier", "20GiB": "128MiB"}

    keyring = create_pool(storage)
    configuration, creation = Page("start/incus.md", values).blocks("The storage pool")
    storage.sh(*configuration)
    for member in members:
        member.write(f"/etc/ceph/{KEYRING}", keyring)
        member.write("/etc/ceph/ceph.conf", storage.run("cat", "ceph.conf"))
    first.sh(*creation)
    first.incus("storage", "set", POOL, "volume.size=64MiB")
    first.incus("profile", "device", "add", "default", "serial", "unix-char", "path=/dev/ttyS0", "mode=0666")
    first.incus("image", "import", "/image.tar", "--alias", "verifier")

    guest = Guest("web", members, lambda member: member.process.log)
    guest.start(first, lambda: first.sh(line("incus launch")))
    assert guest.size(first) < 64 * MIB
    first.sh(line("device set"))
    guest.wait_for_size(first, 100 * MIB)
    guest.pause_on_full_pool(first, storage.nacre, POOL)
    move(first, second)
    move(second, first)
    move(first, second)

    second.check_kernel()
    assert not storage.nacre.json("osd", "blocklist", "ls")
    second.cut_power()
    wait_until("Incus misses the member", lambda: is_offline(second), MACHINE_TIMEOUT, 5)
    first.sh(line("incus move", first))
    guest.start(first, lambda: first.sh(line("incus start")))
    assert storage.nacre.json("osd", "blocklist", "ls")

    first.sh(line("incus stop"))
    guest.wait_for_end(first)
    first.incus("delete", "web")
    assert "container_web" not in storage.nacre("rbd", "ls", POOL)
    first.check_kernel()
