"""Stores in use: the space of snapshots, small caches, a journal on another device, and the conversion to format 6."""

import errno
import random
from pathlib import Path

import nbd
import pytest
from harness.cluster import OSDS, Cluster
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until
from harness.space import pack_promptly
from harness.workspace import SEED, SMALL_JOURNAL

SIZE = 16 * MIB
EARLIER_RELEASE = Path(__file__).parents[1] / "ceph/earlier_release.tar.zst"


class Disk:
    """A full image, and what it and its snapshots must contain."""

    def __init__(self, cluster):
        self.cluster, self.random = cluster, random.Random(SEED)
        self.content, self.snapshots = bytearray(random_bytes(SIZE)), {}
        self.handle = nbd.NBD()
        self.handle.connect_uri(cluster.create_image("rbd/disk", f"{SIZE}B"))
        self.handle.pwrite(self.content, 0)

    def write(self, count=200):
        for _ in range(count):
            length = self.random.choice((512, 4096, 4096, 9216))
            offset = self.random.randrange(SIZE - length) // min(length, 4096) * min(length, 4096)
            self.content[offset : offset + length] = data = self.random.randbytes(length)
            self.handle.pwrite(data, offset)

    def take_snapshot(self, name):
        self.cluster.rbd("snap", "create", f"disk@{name}")
        self.snapshots[name] = bytes(self.content)

    def remove_snapshot(self, name):
        self.cluster.rbd("snap", "rm", f"disk@{name}")
        del self.snapshots[name]

    def check(self):
        assert_same(self.handle.pread(SIZE, 0), self.content)
        for name, content in self.snapshots.items():
            assert_same(self.cluster.content(f"disk@{name}"), content)


def used_bytes(cluster):
    return max(osd["kb_used"] for osd in cluster.nacre.json("osd", "df")["nodes"]) * 1024


def store_format(directory):
    with (directory / "block").open("rb") as file:
        return file.read(9)[8]


def check_stores(cluster):
    cluster.stop()
    for number in OSDS:
        cluster.nacre("osd", "store", "fsck", cluster.path / f"osd.{number}")


@pytest.mark.long
def test_removed_snapshots_return_their_space(own_cluster):
    cluster = own_cluster()
    cluster.nacre("config", "set", "osd", "osd_memory_target", "96M")
    disk = Disk(cluster)
    for name in "abc":
        disk.take_snapshot(name)
        disk.write()
    wait_until("the snapshots take space", lambda: used_bytes(cluster) > 2 * SIZE)
    disk.remove_snapshot("b")
    cluster.daemons["osd.1"].kill()
    cluster.start_osd(1)
    disk.write()
    disk.check()
    for name in "ac":
        disk.remove_snapshot(name)
    pack_promptly(cluster)  # Recovery may have written loose blocks, which form whole units again when they are cold.
    wait_until("the space is back", lambda: used_bytes(cluster) < SIZE + MIB)
    disk.check()
    disk.handle.shutdown()
    check_stores(cluster)


@pytest.mark.long
def test_stores_convert_while_a_disk_is_written(workspace):
    cluster = Cluster(workspace, 1, False)
    cluster.start_from(EARLIER_RELEASE)
    assert "needs level 4" in cluster.nacre.refused(
        "osd", "--data", workspace / "new", "--fast-dir", workspace.path, status=errno.EOPNOTSUPP
    )
    disk = Disk(cluster)
    disk.take_snapshot("before")

    def formats():
        disk.write(20)
        return {store_format(cluster.path / f"osd.{number}") for number in OSDS}

    assert formats() == {5}
    cluster.nacre("config", "set", "mon", "mon_level_delay", "0")
    wait_until("all stores are marked", lambda: formats() == {6})
    wait_until("all stores are converted", lambda: "converting" not in cluster.nacre.json("versions"))
    disk.take_snapshot("after")
    disk.write()
    disk.check()
    disk.handle.shutdown()
    check_stores(cluster)


@pytest.mark.long
def test_an_osd_keeps_its_journal_on_another_device(own_cluster, workspace):
    cluster = own_cluster()
    (workspace / "fast").mkdir()
    osd = ("osd", "--data", workspace / "slow", *SMALL_JOURNAL)
    assert "missing" in cluster.nacre.refused(*osd, "--fast-dir", workspace / "missing")
    cluster.start_daemon("osd.3", *osd, "--fast-dir", workspace / "fast")
    cluster.nacre("osd", "out", 0)
    disk = Disk(cluster)
    disk.write()
    cluster.wait_until_healthy()
    cluster.daemons["osd.3"].kill()
    assert sorted(path.name for path in (workspace / "fast").glob("*/*")) == ["journal", "meta"]
    cluster.nacre("osd", "store", "fsck", workspace / "slow")
    cluster.start_daemon("osd.3", *osd)
    disk.check()
    disk.handle.shutdown()
