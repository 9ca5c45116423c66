"""The monitor's disk is lost, and an older copy of its maps is restored."""

import contextlib
import itertools
import re
import shutil
from pathlib import Path

import pytest
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until


@pytest.fixture
def cluster(own_cluster):
    return own_cluster(monitors=1)


def back_up_monitor(cluster):
    shutil.copytree(cluster.path / "mon.a", cluster.path / "backup", dirs_exist_ok=True)


def has_witnesses(cluster):
    """For two seconds after a kill, these report the end of their OSDs, and a monitor then makes epochs."""
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if f"{cluster.path.resolve()}/osd.".encode() in path.read_bytes():
                return True
    return False


def restore_monitor(cluster):
    wait_until("all processes of the OSDs have ended", lambda: not has_witnesses(cluster))
    shutil.rmtree(cluster.path / "mon.a")
    (cluster.path / "backup").rename(cluster.path / "mon.a")
    return cluster.start_monitor()


def accept_older_copy(cluster, workspace):
    """Loses the epoch of a snapshot. The monitor refuses its older maps until the administrator accepts them."""
    nbdcopy = Command(workspace, "nbdcopy")
    one, two = random_bytes(32 * MIB, "one"), random_bytes(32 * MIB, "two")
    (workspace / "one").write_bytes(one)
    (workspace / "two").write_bytes(two)
    uri = cluster.create_image("rbd/kept", "32M")
    nbdcopy("one", uri)
    cluster.daemons["mon.a"].stop()
    back_up_monitor(cluster)
    cluster.start_monitor()
    cluster.rbd("snap", "create", "kept@one")
    nbdcopy("two", uri)
    cluster.kill()

    monitor = restore_monitor(cluster)
    cluster.start_osds(wait=False)
    monitor.wait_for_output("--accept-lost-epochs")
    assert re.search("knows epoch .* they are an older copy", cluster.nacre.refused("health"))
    epoch = re.findall(r"--accept-lost-epochs (\d+)", monitor.output)[-1]
    cluster.kill()

    cluster.start_monitor("a", "--accept-lost-epochs", epoch)
    cluster.start_osds()
    cluster.start_gateway()
    assert_same(nbdcopy(uri, "-", text=False), two)
    assert_same(nbdcopy(f"{uri}@one", "-", text=False), one)
    cluster.rbd("snap", "create", "kept@two")
    cluster.wait_until_healthy()


def refuse_other_history(cluster):
    """The restored monitor makes more epochs than it has lost, before an OSD that knows the lost ones returns."""
    cluster.kill()
    back_up_monitor(cluster)
    cluster.start_monitor()
    cluster.start_osds()
    cluster.nacre("osd", "set", "noscrub")
    # The primary stores its epoch with a write, and it waits for the epoch of the client.
    name = next(name for name in (f"x{n}" for n in itertools.count()) if cluster.primary("rbd", name) == 0)
    cluster.nacre("rados", "-p", "rbd", "create", name)
    cluster.kill()

    restore_monitor(cluster)
    for _ in range(12):
        cluster.nacre("osd", "set", "nodeep-scrub")
        cluster.nacre("osd", "unset", "nodeep-scrub")
    osd = cluster.start_osd(0, wait=False)
    assert osd.wait() != 0
    assert re.search("it knows another epoch .* than the monitors", osd.output)
    assert re.search("osd.0 knows another epoch .* It keeps its data", cluster.nacre("health", "detail"))


@pytest.mark.long
def test_older_copy_is_accepted_on_request_and_another_history_is_refused(cluster, workspace):
    accept_older_copy(cluster, workspace)
    refuse_other_history(cluster)
