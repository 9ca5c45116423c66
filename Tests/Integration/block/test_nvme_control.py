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
DIFFERENCES = {
    # Version 1.4, with queues of 128 entries, transfers of 1 MiB, one namespace and one event request.
    "controller VER": "0x10400",
    "CAP": "0x201e01007f",
    "controller MAXCMD": "0x80",
    "entry ASQSZ": "0x80",
    "controller MDTS": "0x8",
    "controller NN": "0x1",
    "controller MNAN": "0x1",
    "controller AERL": "0x0",
    # Thin provisioning, but no write cache, atomic sizes or persistent loss of paths.
    # Traffic does not replace Keep Alive.
    "controller VWC": "0x6",
    "namespace NSFEAT": "0x11",
    "controller ANACAP": "0x57",
    "controller ANATT": "0x1e",
    "controller CTRATT": "0x1",
    # nvmet accepts transport descriptors too, but does not say so.
    "controller SGLS": "0x300001",
    "discovery SGLS": "0x300001",
    # nvmet has less specific answers.
    **dict.fromkeys(("log 0x6f", "log 0x70", "health of discovery"), "INVALID_LOG_PAGE"),
    **dict.fromkeys(("read across the end", "write after the end", "zero after the end"), "OUT_OF_RANGE"),
    **dict.fromkeys(("identify namespace 0", "identify namespace 5000"), "INVALID_NAMESPACE"),
    "identify before Connect": "SEQUENCE_ERROR",
    # nvmet refuses this while the timer is off.
    "keep alive": "SUCCESS",
    # A host does not learn which subsystems exist.
    "connect to an unknown subsystem": "INVALID_HOST",
    # The controller may just have ended, and Linux must then connect again.
    "connect a queue of an unknown controller": "INVALID_PARAMETERS, retry",
    "connect a queue of another host": "INVALID_PARAMETERS, retry",
}


def test_answers_equal_those_of_nvmet(own_cluster, workspace):
    cluster = own_cluster()
    address = start_gateway_for_guests(cluster)
    cluster.create_image("disk", f"{SIZE >> 20}M")
    (line,) = connect_lines(cluster.rbd("attachment", "add", "--nvme", HOST, "disk"))
    ours = answers(workspace, address, line.subsystem, HOST)
    guest = NVMeGuest(workspace, "6.12")
    guest.sh(START_NVMET)
    assert ours == answers(workspace, guest.target, CONTROL, HOST) | DIFFERENCES
