"""The monitors of one site are rebuilt."""

import shutil

import pytest
from harness.commands import Command
from harness.disks import MIB, random_bytes
from harness.processes import wait_until


@pytest.mark.long
def test_rebuilt_site_writes_only_after_it_is_paired_again(own_sites, workspace):
    a, b = own_sites.a, own_sites.b
    own_sites.pair("vms")
    data = random_bytes(MIB, "disk")
    a.create("vms/disk", data)
    a.mirror("image", "enable", "vms/disk", "snapshot")
    backup = ("monitors.backup", "--key-file", "monitors.key")
    a.nacre("mon", "backup", "-o", *backup)
    a.host.process.kill()
    shutil.rmtree(a.host.path / "mon.a")
    a.nacre("mon", "rebuild", "--data", a.host.path, "--backup", *backup, "--yes-i-really-mean-it")
    a.up()

    a.check("vms/disk", data)
    assert "the monitors were rebuilt" in a.mirror.refused("pool", "status", "vms")
    writer = Command(workspace, "qemu-io").spawn("writer", "-f", "raw", "-c", "write -P 7 0 512", a.uri("vms/disk"))
    wait_until("the write waits for a vote", lambda: "this site may write" in a.nacre("health", "detail"))
    a.check("vms/disk", data)

    (workspace / "token").write_text(b.mirror("pool", "peer", "bootstrap", "create", "vms"))
    a.mirror("pool", "peer", "bootstrap", "import", "vms", "token")
    assert writer.wait() == 0
    a.check("vms/disk", bytes([7]) * 512 + data[512:])
