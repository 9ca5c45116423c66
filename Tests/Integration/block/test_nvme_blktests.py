"""The tests of blktests that work with a target other than nvmet. BLKTESTS names a clone."""

import os
import shutil

import pytest
from harness.cluster import Cluster
from harness.nvme_guest import HOST, NVMeGuest, start_gateway_for_guests
from harness.workspace import Workspace

pytestmark = pytest.mark.soak("blktests")

# The others configure nvmet, or need a PCI device, authentication or reservations. 012 takes too long in an emulator.
TESTS = (3, 4, 5, 8, 10, 14, 18, 19, 21, 22, 23, 25, 26, 27, 28, 29, 40, 47)
SIZE = "8M"
SETTINGS = f"NVME_TARGET_CONTROL=/initramfs/control NVME_IMG_SIZE={SIZE} NVMET_TRTYPES=tcp NVMET_BLKDEV_TYPES=file"


def control_script(setup):
    """All tests use the same image, so `setup` and `cleanup` do nothing."""
    (disk,), (address, port) = setup["disks"], setup["gateways"][0].split(":")
    values = {"hostnqn": HOST, "hostid": HOST[-36:], "subsysnqn": disk["subsystem"], "subsys-uuid": disk["uuid"]}
    values |= {"trtype": "tcp", "traddr": address, "trsvid": port, "blkdev-type": "file"}
    cases = "".join(f"--show-{name}) echo {value} ;;\n" for name, value in values.items())
    return f"#!/bin/sh\ncase $2 in\n{cases}esac\n"


@pytest.fixture(scope="module")
def guest():
    with Workspace() as workspace:
        cluster = Cluster(workspace, monitors=1, is_encrypted=False)
        cluster.start()
        start_gateway_for_guests(cluster)
        cluster.create_image("disk", SIZE)
        setup = cluster.rbd.json("attachment", "add", "--nvme", HOST, "disk")["nvme"]

        def fill(root):
            shutil.copytree(os.environ["BLKTESTS"], root / "blktests", ignore=shutil.ignore_patterns(".git", "results"))
            (root / "control").write_text(control_script(setup))
            (root / "control").chmod(0o755)

        # blktests cannot parse the version of Debian 13's kernel.
        guest = NVMeGuest(workspace, "6.1", has_tools=True, fill=fill)
        guest.sh("insmod /initramfs/lib/modules/xfs.ko")
        yield guest
        cluster.stop()


@pytest.mark.parametrize("number", TESTS)
def test_blktests_pass(guest, number):
    output = guest.sh(f"cd /initramfs/blktests; {SETTINGS} ./check nvme/{number:03}")
    assert "[passed]" in output, output
