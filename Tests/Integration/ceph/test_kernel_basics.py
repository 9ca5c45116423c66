"""One boot of Linux maps an image and mounts a file system. The two files test_kernel_client.py add failures."""

from harness.disks import MIB, assert_same, random_bytes
from harness.guest import GuestSystem

SCRIPT = """set -eux
ip route add default via 10.0.2.2
echo "{monitor} name=vms,secret={rbd_key},ms_mode=prefer-crc rbd disk" >/sys/bus/rbd/add_single_major
cmp /dev/rbd0 /old
dd if=/new of=/dev/rbd0 bs=64k oflag=direct
echo 0 >/sys/bus/rbd/remove_single_major

attach() {{ mount -t ceph {monitor}:/ /mnt -o name=web,secret={files_key},mds_namespace=files,ms_mode=prefer-crc; }}
attach
mkdir /mnt/folder
cp /new /mnt/folder/draft
mv /mnt/folder/draft /mnt/file
umount /mnt
attach
cmp /mnt/file /new
umount /mnt
if dmesg | grep WARNING; then exit 1; fi
"""


def test_kernel_maps_an_image_and_mounts_a_file_system(hosts, workspace):
    system = GuestSystem(workspace)
    host = hosts[0]
    host.up("--mon-listen", host.address, "--osds", 3)
    nacre = host.nacre
    nacre("config", "set", "global", "ceph_clients", "true")
    monitor = nacre("fs", "volume", "create", "files").split("mount -t ceph ")[1].split(":/ ")[0]
    nacre("fs", "authorize", "files", "client.web", "/", "rw")
    nacre("auth", "get-or-create", "client.vms", "mon", "profile rbd", "osd", "profile rbd")
    old = random_bytes(5 * MIB)
    (system.files / "old").write_bytes(old)
    (system.files / "new").write_bytes(old[::-1])
    nacre("rbd", "import", system.files / "old", "disk")

    rbd_key, files_key = (nacre("auth", "get-key", f"client.{name}").strip() for name in ("vms", "web"))
    system.boot(host.run, "guest", SCRIPT.format(monitor=monitor, rbd_key=rbd_key, files_key=files_key)).finish()
    assert_same(nacre("rbd", "export", "--no-progress", "disk", "-", text=False), old[::-1])
    assert nacre.json("fs", "check", "files", "--data-objects")["found"] == 0
