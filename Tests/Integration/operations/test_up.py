"""`nacre up` runs a whole cluster in one process. It serves without one OSD, and never recreates what is missing."""

import contextlib
import fcntl
import os
import re
import shutil
from pathlib import Path

import pytest
from harness.cluster import Cluster
from harness.commands import Command
from harness.disks import KIB, MIB, assert_same, random_bytes
from harness.osd_disks import mount_new_disk
from harness.processes import wait_until
from harness.workspace import SMALL_JOURNAL

pytestmark = pytest.mark.soak("hosts")


class SingleProcess(Cluster):
    def __init__(self, workspace, osd_options=SMALL_JOURNAL):
        super().__init__(workspace, 1, False)
        self.path = workspace.path.resolve() / "cluster"
        self.gateways["nbd"] = workspace.address()
        listeners = ("--mon-listen", self.monitors["a"], "--nbd-listen", self.gateways["nbd"])
        self.command = Command(workspace, *self.nacre.words, "up", *listeners, "--metrics-listen", "none", *osd_options)
        self.data = random_bytes(64 * MIB)

    def up(self, *options):
        process = self.daemons["up"] = self.command.spawn("up", "--data", self.path, *options)
        process.wait_for_output("^ready$")
        return process

    def up_without(self, osd):
        process = self.up()
        assert re.search(f"the OSD in {self.path / osd} (has ended|is still starting)", process.output)
        return process

    def create(self):
        self.up("--osds", 3)
        self.create_image("rbd/kept")
        self.write_image("rbd/kept", self.data)
        self.stop()

    def assert_intact(self):
        assert_same(self.read_image("rbd/kept"), self.data)


@pytest.fixture
def cluster(workspace):
    """A stopped cluster with an image."""
    cluster = SingleProcess(workspace)
    cluster.create()
    yield cluster
    cluster.stop()


def test_data_survives_stop_and_kill_with_the_default_journal(workspace):
    cluster = SingleProcess(workspace, osd_options=())
    cluster.create()
    cluster.up()
    cluster.assert_intact()
    cluster.kill()
    cluster.up()
    cluster.assert_intact()
    cluster.nacre("status")
    store = str(cluster.path / "osd.1")
    wait_until("osd.1 reports its path", lambda: cluster.nacre.json("osd", "metadata")[1].get("osd_data") == store)
    cluster.stop()


def test_backup_files_in_the_directory_are_ignored(cluster):
    shutil.copytree(cluster.path / "mon.a", cluster.path / "mon.a.bak")
    for name in ("keyring.old", "cluster.conf~"):
        (cluster.path / name).touch()
    cluster.up()
    cluster.assert_intact()


def test_only_an_existing_cluster_starts_below_an_unused_mount_point(cluster, workspace):
    # A cluster of release 0.1 does not have this file.
    (cluster.path / "cluster.conf").unlink()
    new = cluster.path.with_suffix(".new")
    (workspace / "nacre-disk-is-missing").write_text(f"{cluster.path}\n{new}\n")
    cluster.up()
    cluster.assert_intact()
    cluster.stop()
    assert re.search("belongs on|was on a disk that is not mounted", cluster.command.refused("--data", new))


@pytest.mark.core
def test_cluster_serves_while_a_superblock_is_damaged(cluster):
    with open(cluster.path / "osd.1/block", "r+b", buffering=0) as store:
        superblocks = store.read(64 * KIB)
        store.seek(0)
        store.write(bytes(len(superblocks)))
        cluster.up_without("osd.1")
        cluster.assert_intact()
        cluster.stop()
        store.seek(0)
        store.write(superblocks)
    cluster.up()
    cluster.wait_until_healthy()


@contextlib.contextmanager
def locked(path):
    """An OSD waits for this lock, as it does for the pending writes of an earlier process."""
    with path.open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def test_cluster_serves_while_a_disk_hangs_and_its_osd_joins_later(cluster):
    with locked(cluster.path / "osd.0/block"):
        cluster.up_without("osd.0")
        cluster.assert_intact()
        cluster.stop()
        process = cluster.up()
    process.wait_for_output(r"^ready osd\.0 ")
    cluster.wait_until_healthy()


def test_purged_osd_is_neither_missed_nor_recreated(cluster):
    def purge():
        """An OSD that is marked down soon comes up again."""
        cluster.nacre("osd", "down", 2)
        return cluster.nacre.succeeds("osd", "purge", 2, "--yes-i-really-mean-it")

    def assert_restarts_with_two_osds():
        cluster.stop()
        assert "osd.2" not in cluster.up().output
        assert cluster.nacre.json("osd", "ls") == [0, 1]

    process = cluster.up()
    cluster.wait_until_healthy()
    wait_until("osd.2 is purged", purge)
    process.wait_for_output(r"osd\.2 was removed from the cluster")
    cluster.assert_intact()
    assert_restarts_with_two_osds()
    shutil.rmtree(cluster.path / "osd.2")
    assert_restarts_with_two_osds()
    cluster.assert_intact()


@pytest.mark.core
def test_missing_osd_is_not_recreated(cluster, workspace):
    osd = cluster.path / "osd.1"
    away = osd.rename(workspace / "away")
    cluster.up_without("osd.1")
    assert not (osd / "block").exists()
    assert cluster.nacre.json("osd", "ls") == [0, 1, 2]
    cluster.stop()

    shutil.rmtree(osd, ignore_errors=True)
    away.rename(osd)
    cluster.up()
    cluster.wait_until_healthy()
    cluster.assert_intact()


def test_missing_monitor_is_not_recreated(cluster, workspace):
    monitor = cluster.path / "mon.a"
    away = monitor.rename(workspace / "away")
    assert f"{monitor} is missing" in cluster.command.refused("--data", cluster.path)
    assert not monitor.exists()
    away.rename(monitor)
    cluster.up()
    cluster.assert_intact()


def test_cluster_with_one_osd_warns_that_images_cannot_be_used(workspace):
    cluster = SingleProcess(workspace)
    cluster.up("--osds", 1).wait_for_output("images cannot be used yet: the cluster has 1 OSD, and pools need 2")
    cluster.stop()


def test_no_cluster_is_created_where_its_disk_is_not_mounted(workspace):
    cluster, mount_point = SingleProcess(workspace), workspace.path.resolve() / "mount"
    mount_new_disk(workspace, mount_point, "2G")
    cluster.path = mount_point / "one"
    cluster.up("--osds", 1).stop()
    Command(workspace, "umount")(mount_point)
    assert f"was on a disk that is not mounted at {mount_point}" in cluster.command.refused("--data", cluster.path)
    assert not cluster.path.exists()


def test_monitor_that_starts_alone_keeps_what_others_record_meanwhile(workspace):
    host = SingleProcess(workspace)
    host.up("--osds", 1)
    host.daemons["up"].stop()
    conf = host.path / "cluster.conf"
    with open(host.path / "cluster.lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        host.command.spawn("mon", "--data", host.path, "--only", "mon")
        waits = rf"-> FLOCK .*:{os.fstat(lock.fileno()).st_ino} "
        wait_until("the monitor has read the file", lambda: re.search(waits, Path("/proc/locks").read_text()))
        conf.write_text(conf.read_text().replace("mon.a, osd.0 ", "osd.7 "))
    wait_until("the monitor has recorded itself", lambda: "mon.a" in conf.read_text())
    assert "mon.a, osd.7 " in conf.read_text()
