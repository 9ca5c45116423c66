"""Linux's own target, nvmet, is the control for fields and statuses."""

import pytest
from harness.nvme import connect_lines
from harness.nvme_guest import HOST, NVMeGuest, start_gateway_for_guests
from harness.nvme_probes import SIZE, answers

pytestmark = pytest.mark.soak("nvme-kernels")

CONTROL = "nqn.2020-01.org.example:control"
START_NVMET = f"""
truncate -s {SIZE} /tmp/disk
losetup /dev/loop0 /tmp/disk
cd /sys/kernel/config/nvmet
subsystem=$PWD/subsystems/{CONTROL}
mkdir hosts/{HOST} $subsystem $subsystem/namespaces/1 ports/1
ln -s $PWD/hosts/{HOST} $subsystem/allowed_hosts/
echo /dev/loop0 >$subsystem/namespaces/1/device_path
echo 1 >$subsystem/namespaces/1/enable
cd ports/1
echo tcp >addr_trtype
echo ipv4 >addr_adrfam
echo 10.0.2.15 >addr_traddr
echo 4420 >addr_trsvcid
ln -s $subsystem subsystems/
"""

# Nacre's answers where they differ on purpose.
DIFFERENCES = {}


def test_answers_equal_those_of_nvmet(own_cluster, workspace):
    cluster = own_cluster()
    address = start_gateway_for_guests(cluster)
    cluster.create_image("disk", f"{SIZE >> 20}M")
    (line,) = connect_lines(cluster.rbd("attachment", "add", "--nvme", HOST, "disk"))
    ours = answers(workspace, address, line.subsystem, HOST)
    guest = NVMeGuest(workspace, "6.12")
    guest.sh(START_NVMET)
    assert ours == answers(workspace, guest.target, CONTROL, HOST) | DIFFERENCES
