"""The kernel's client is mounted by `mount.ceph`, with the options that Proxmox gives it."""

import os

import pytest
from harness.guest import GuestSystem

pytestmark = [pytest.mark.soak("kernel-clients"), pytest.mark.timeout(1800)]

SCRIPT = """
set -eu
. /settings
mkdir -p /storage
options=name=proxmox,secretfile=/storage.secret,fs=files,ms_mode=prefer-crc
attach() {
  timeout 100 /usr/bin/mount.ceph "$MONITOR:$1" /storage -o "$options$2"
  # Proxmox knows by this line that the storage is mounted.
  grep ":$1 /storage ceph " /proc/mounts
}
attach / ""
mkdir -p /storage/site/dump
echo backup >/storage/site/dump/vzdump
df /storage
umount /storage
attach /site ,conf=/storage.conf
grep backup /storage/dump/vzdump
umount /storage
"""


def test_options_of_proxmox(files, workspace):
    system = GuestSystem(workspace, os.environ.get("KERNEL", ""))
    system.add_program("/usr/sbin/mount.ceph")
    nacre = files.cluster.nacre
    files.authorize("proxmox", "/", "rw")
    (system.files / "storage.secret").write_text(nacre("auth", "get-key", "client.proxmox") + "\n")
    (system.files / "storage.conf").write_text(nacre("config", "generate-minimal-conf") + "\n")
    files.boot(system, SCRIPT).finish()
