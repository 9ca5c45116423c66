"""Pods on a full pool, on the kernel of an emulated machine."""

import re

import pytest
from harness.csi_node import Volume, guest_node
from harness.disks import MIB
from harness.processes import wait_until

pytestmark = pytest.mark.soak("csi-node")


@pytest.fixture(scope="module")
def guest():
    with guest_node() as node:
        node.sh("dd if=/dev/urandom of=/data bs=64k count=16")
        yield node


@pytest.fixture
def node(guest):
    yield guest
    guest.host.nacre("osd", "pool", "set-quota", "rbd", "max_bytes", 0)
    assert not guest.leftovers()
    assert not re.search("BUG:|Oops|Corruption", guest.kernel_log())


def fill(node, volume):
    """Writes files with fsync until one waits. Returns the process."""
    node.host.nacre("osd", "pool", "set-quota", "rbd", "max_bytes", "8M")
    loop = "n=0; while n=$((n + 1)); do dd if=/data of=$n bs=64k conv=fsync || exit; echo $n >/run/synced; done"
    pid = node.sh(f"cd {volume.path}; setsid sh -c '{loop}' >/dev/null 2>&1 & echo $!")
    volume.wait_for_condition("pool is full")
    return pid


def verify_and_delete(node, volume):
    node.sh(f"for n in $(seq $(cat /run/synced)); do cmp /data {volume.set_up().path}/$n; done")
    volume.tear_down()
    volume.detach()
    volume.call("DeleteVolume")
    assert not node.rbd("ls")


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_pod_stops_and_starts_within_the_reserve(node, kind):
    volume = Volume(node, "a", kind, 2048 * MIB).set_up()
    pid = fill(node, volume)
    node.sh(f"kill -9 -{pid}")
    wait_until("the killed writer has ended", lambda: "dd" not in node.sh("cat /proc/[0-9]*/comm || :").split())
    volume.tear_down()
    verify_and_delete(node, volume)
    assert "error" not in node.kernel_log()


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_device_is_aborted_beyond_the_reserve(node, kind):
    volume = Volume(node, "a", kind, 2048 * MIB).set_up()
    # The data enters the cache first, and stays there. Once ext4's journal waits, even a buffered write can block.
    node.sh("echo 0 >/proc/sys/vm/dirty_writeback_centisecs")
    node.sh(f"dd if=/dev/zero of={volume.path}/large bs=1M count=48")
    pid = fill(node, volume)
    node.sh(f"cd {volume.path}; setsid dd if=/dev/null of=large conv=notrunc,fsync >/dev/null 2>&1 &")
    node.sh(f"kill -9 -{pid}")
    volume.tear_down()
    assert "I/O error" in node.kernel_log()
    verify_and_delete(node, volume)
