"""Gateways take snapshots on a schedule. The shortest interval is a minute."""

import re

import pytest
from harness.processes import wait_until

pytestmark = pytest.mark.soak("clients")


@pytest.mark.timeout(1200)
def test_schedule_survives_a_killed_gateway_and_keeps_protected_and_manual_snapshots(own_images, workspace):
    images, cluster, rbd = own_images, own_images.cluster, own_images.rbd

    def scheduled():
        return [name for name in images.snapshots("disk") if name.startswith("auto-")]

    def wait_for_next(timeout):
        known = set(scheduled())
        wait_until("another snapshot is taken", lambda: set(scheduled()) - known, timeout)

    images.create("disk")
    cluster.start_daemon("second", "nbd", "--listen", "none", "--socket", workspace / "nbd.sock")
    fio = images.start_fio("disk", 0, "--rw=randwrite", "--bs=4k", "--size=64M", "--rate_iops=50")
    rbd("snap", "create", "disk@manual")
    output = rbd("snap", "schedule", "add", "--pool", "rbd", "1m", "--keep", 2)
    assert re.search("^rbd: every 1m from .*; 1 images keep up to 2 of", output, re.MULTILINE)

    first = wait_until("the first snapshot is taken", scheduled, 150)[0]
    rbd("snap", "protect", f"disk@{first}")
    wait_until("the second snapshot is taken", lambda: len(scheduled()) >= 2, 150)

    # The gateway dies while it has the image open.
    assert fio.process.is_running
    cluster.kill("nbd")
    wait_for_next(240)
    fio.process.kill()
    cluster.start_again("nbd")
    wait_for_next(240)

    # Four were taken. The protected one does not count.
    wait_until("the second snapshot is removed", lambda: len(scheduled()) == 3, 50)
    names = images.snapshots("disk")
    assert names[:2] == ["manual", first] and len(set(names)) == len(names)
    assert re.search("^rbd +1m +2 .* 1 protected$", rbd("snap", "schedule", "status"), re.MULTILINE)
    images.io(f"disk@{first}", "read 0 64k", read_only=True)
    rbd("snap", "schedule", "rm", "--pool", "rbd")
