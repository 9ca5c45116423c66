"""A storage pool of libvirt with the driver `rbd` and a key."""

import os
import re
import shutil
from pathlib import Path

import pytest
from harness.ceph import admit
from harness.commands import Command
from harness.disks import MIB, qemu_io
from harness.packages import need_packages
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("clients"), pytest.mark.timeout(1800)]

PACKAGES = ("libvirt-daemon", "libvirt-clients", "libvirt-daemon-driver-storage-rbd", "libvirt-daemon-driver-qemu")
UUID = "6f1d0e8a-3c52-4c0e-9d41-0b2f1c7a5e33"
SECRET = f"""
<secret ephemeral="no" private="no">
  <uuid>{UUID}</uuid>
  <usage type="ceph"><name>client.libvirt</name></usage>
</secret>"""
POOL = """
<pool type="rbd">
  <name>vms</name>
  <source>
    <name>rbd</name>
    {monitor}
    <auth type="ceph" username="libvirt"><secret uuid="{uuid}"/></auth>
  </source>
</pool>"""
DOMAIN = """
<domain type="qemu">
  <name>vm</name>
  <memory unit="MiB">64</memory>
  <os><type arch="x86_64">hvm</type></os>
  <devices>
    <emulator>/usr/bin/qemu-system-x86_64</emulator>
    <disk type="network" device="disk">
      <driver name="qemu" type="raw" discard="unmap"/>
      <auth username="libvirt"><secret type="ceph" uuid="{uuid}"/></auth>
      <source protocol="rbd" name="rbd/disk">{monitor}</source>
      <target dev="vda" bus="virtio"/>
    </disk>
  </devices>
</domain>"""


@pytest.fixture
def virsh(workspace):
    """The client of a new libvirtd, which runs without privileges."""
    need_packages(*PACKAGES)
    home = workspace / "libvirt"
    for name in ("run", "drivers"):
        (home / name).mkdir(parents=True)
    # The other drivers need D-Bus.
    for path in map(Path, Command(workspace, "dpkg").lines("-L", *PACKAGES)):
        if re.fullmatch(r"libvirt_driver_(storage|secret|qemu)\.so", path.name):
            (home / "drivers" / path.name).symlink_to(path)
    env = {f"XDG_{name.upper()}_HOME": home / name for name in ("config", "cache", "data")}
    env |= {"HOME": home, "XDG_RUNTIME_DIR": home / "run", "LIBVIRT_DRIVER_DIR": home / "drivers"}
    session = Command(workspace, env=env | {"LIBVIRT_AUTOSTART": 0})
    if os.geteuid() == 0:
        workspace.path.chmod(0o711)
        for path in (home, home / "run"):
            shutil.chown(path, "nobody", "nogroup")
        session = session.extended("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--pdeathsig=keep")
    session.spawn("libvirtd", "libvirtd")
    virsh = session.extended("virsh", "-q", "-c", "qemu:///session")
    wait_until("libvirtd responds", lambda: virsh.succeeds("version"))
    yield virsh
    # QEMU would outlive libvirtd.
    virsh.attempt("destroy", "vm")


def test_volumes_are_created_resized_attached_cloned_and_deleted(own_cluster, workspace, virsh):
    def readable_file(text):
        (workspace / "input").write_text(text)
        (workspace / "input").chmod(0o644)
        return workspace / "input"

    def size():
        return cluster.rbd.json("info", "disk")["size"] / MIB

    def write_in_machine(arguments):
        command = f'qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write {arguments}"'
        virsh("qemu-monitor-command", "--hmp", "vm", command)

    cluster = own_cluster()
    admit(cluster, workspace)
    cluster.enable_auth()
    cluster.nacre("auth", "get-or-create", "client.libvirt", "mon", "profile rbd", "osd", "profile rbd pool=rbd")
    # The gateway needs a key now.
    cluster.daemons["nbd"].stop()
    cluster.start_gateway()
    monitor = '<host name="{}" port="{}"/>'.format(*cluster.monitors["a"].split(":"))

    virsh("secret-define", readable_file(SECRET))
    virsh("secret-set-value", UUID, "--file", readable_file(cluster.nacre("auth", "get-key", "client.libvirt").strip()))
    virsh("pool-define", readable_file(POOL.format(monitor=monitor, uuid=UUID)))
    virsh("pool-start", "vms")
    cluster.create_image("rbd/ours", "16M")
    virsh("pool-refresh", "vms")
    assert [line.split()[0] for line in virsh.lines("vol-list", "vms")] == ["ours"]
    virsh("vol-create-as", "vms", "disk", "64M")
    assert size() == 64
    virsh("vol-resize", "disk", "96M", "--pool", "vms")
    assert size() == 96

    virsh("define", readable_file(DOMAIN.format(monitor=monitor, uuid=UUID)))
    virsh("start", "vm")
    write_in_machine("-P 0x31 0 64k")
    virsh("blockresize", "vm", "vda", "128M")
    write_in_machine("-P 0x32 100M 64k")
    assert size() == 128
    virsh("destroy", "vm")
    virsh("undefine", "vm")
    qemu_io(workspace)("-r", "-c", "read -P 0x31 0 64k", "-c", "read -P 0x32 100M 64k", cluster.uri("rbd/disk"))

    virsh("vol-clone", "disk", "copy", "--pool", "vms")
    qemu_io(workspace)("-r", "-c", "read -P 0x31 0 64k", cluster.uri("rbd/copy"))
    virsh("vol-delete", "copy", "--pool", "vms")
    virsh("vol-delete", "disk", "--pool", "vms", "--delete-snapshots")
    assert cluster.rbd.lines("ls") == ["ours"]
    virsh("pool-destroy", "vms")
    virsh("pool-undefine", "vms")
