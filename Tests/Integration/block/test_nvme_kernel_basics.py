"""One boot of Linux uses an image through NVMe over TCP. test_nvme_kernel.py adds failures, TLS and a newer kernel."""

import hashlib

from harness.disks import MIB, random_bytes
from harness.nvme import connect_lines
from harness.nvme_guest import FIO, HOST, NVMeGuest, start_gateway_for_guests
from harness.processes import wait_until


def test_kernel_formats_verifies_and_grows_a_disk(own_images, workspace):
    images, old = own_images, random_bytes(MIB)
    start_gateway_for_guests(images.cluster)
    (workspace / "old").write_bytes(old + bytes(23 * MIB))
    images.rbd("import", workspace / "old", "disk")
    (line,) = connect_lines(images.rbd("attachment", "add", "--nvme", HOST, "disk"))
    guest = NVMeGuest(workspace, "6.1")
    # On a busy machine, the emulator may miss the default of five seconds.
    guest.sh(f"{line.text} --hdr-digest --data-digest --keep-alive-tmo=120")
    disk = guest.disk(line.subsystem)
    assert hashlib.md5(old).hexdigest() in guest.sh(f"dd if={disk} bs=1M count=1 | md5sum")

    guest.sh(f"mkfs.ext4 -q {disk}; mount -t ext4 {disk} /mnt; {FIO} --bsrange=4k-128k; umount /mnt")
    images.rbd("resize", "--size", "32M", "disk")
    wait_until("the disk has grown", lambda: int(guest.sh(f"blockdev --getsize64 {disk}")) == 32 * MIB)
    guest.disconnect()
    images.rbd("export", "disk", workspace / "new")
    workspace.attempt("e2fsck", "-fn", workspace / "new").check_returncode()
