"""dm-crypt, reboots and SMART, in emulated machines with Debian's kernel and systemd."""

import errno
import mmap
import os

import pytest
from harness.commands import Command
from harness.debian import MACHINE_TIMEOUT, BareMachine, Machine, build_package
from harness.hosts import add_namespace
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("encrypted-disks"), pytest.mark.timeout(3600)]

TEXT = "a secret that only the cluster may read"
SMALL = ("--journal-size", "64M")


def start_machines(workspace, *drives, kind=Machine):
    """A machine for each number of drives."""
    switch = Command(workspace, "ip", "netns", "exec", add_namespace(workspace, "switch"))
    switch("ip", "link", "set", "lo", "up")
    package = build_package(workspace)
    machines = [kind(workspace, switch, number, package, count) for number, count in enumerate(drives, 1)]
    boot(*machines)
    return machines


def boot(*machines):
    for machine in machines:
        machine.power_on()
    for machine in machines:
        machine.wait_for_boot()


def write_text(machine):
    machine.sh(f"yes {TEXT} | head -c 4M | nacre rbd import --object-size 256K - secret")


def assert_text_is_stored(machine):
    assert machine.sh("nacre rbd export secret - | md5sum") == machine.sh(f"yes {TEXT} | head -c 4M | md5sum")


def weights(machine):
    return {node["id"]: node.get("crush_weight") for node in machine.nacre.json("osd", "tree")["nodes"]}


def has_text(drive):
    with drive.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content:
        return content.find(TEXT.encode()) >= 0


@pytest.mark.core
def test_encrypted_disk_hides_data_and_returns_after_a_power_cut(workspace):
    (machine,) = start_machines(workspace, 1, kind=BareMachine)
    (drive,) = machine.drives
    machine.up("--osds", "1", "--encrypt", "--osd-disk", machine.device(drive))
    machine.nacre("osd", "pool", "set", "rbd", "size", 1, "--yes-i-really-mean-it")
    write_text(machine)
    machine.sh(f"echo {TEXT} >/root/plain; sync /root/plain")
    machine.cut_power()
    # The system disk shows that the search works.
    assert has_text(machine.system_disk) and not has_text(drive)
    boot(machine)
    machine.up("--osds", "1")
    assert_text_is_stored(machine)


def test_monitor_is_rebuilt_from_an_encrypted_disk(workspace):
    (machine,) = start_machines(workspace, 1, kind=BareMachine)
    machine.up("--osds", "1", "--encrypt", "--osd-disk", machine.device(machine.drives[0]))
    machine.nacre("osd", "pool", "set", "rbd", "size", 1, "--yes-i-really-mean-it")
    backup = ("/root/monitors.backup", "--key-file", "/root/monitors.key")
    machine.nacre("mon", "backup", "-o", *backup)
    write_text(machine)
    machine.cut_power()
    boot(machine)
    machine.run("rm", "-r", f"{machine.data}/mon.a")
    rebuild = machine.nacre.extended("mon", "rebuild", "--data", machine.data, "--yes-i-really-mean-it")
    assert "needs a backup that is newer than it" in rebuild.error(status=errno.ENOENT)
    rebuild("--backup", *backup)
    machine.up("--osds", "1")
    assert_text_is_stored(machine)


def test_encrypted_disks_hide_their_data_and_need_their_keys(workspace):
    (machine,) = start_machines(workspace, 5)
    first, second, third, journal, plain = map(machine.device, machine.drives)
    nacre = machine.nacre
    machine.set_up("--encrypt", "--osd-disk", first, "--osd-disk", second)
    nacre("config", "set", "global", "osd_encrypt_disks", "true")
    assert "nacre mon backup" in nacre("disk", "add", third, "--journal", journal, *SMALL)
    nacre("disk", "add", plain, "--no-encrypt", *SMALL)
    disks, before = machine.disks(), weights(machine)
    assert [disk["encrypted"] for disk in disks.values()] == [True, True, True, False]
    expected = {"model": "QEMU NVMe Ctrl", "serial": "host1.drive0", "device_class": "ssd", "wear_percent": 0}
    assert disks[0].items() >= expected.items()
    machine.wait_until_healthy()
    write_text(machine)
    nacre("disk", "key", "export", "-o", "/root/keys")
    assert machine.run("stat", "-c", "%a", "/root/keys") == "600\n"
    lost = machine.sh("awk '$1 == \"osd.0\" { print $3 }' /var/lib/nacre/disks").strip()
    nacre.error("disk", "key", "rm", lost, status=errno.EPERM)
    nacre("disk", "key", "rm", lost, "--yes-i-really-mean-it")
    machine.run("sync", "/root/keys")

    machine.cut_power()
    # The disk without encryption shows that the search works.
    assert [has_text(drive) for drive in machine.drives] == [False, False, False, False, True]
    for grown in 1, 4:
        os.truncate(machine.drives[grown], 1400 << 20)
    boot(machine)

    def reports_missing_key():
        return "have no key for the disk" in machine.run("journalctl", "-b", "-u", "nacre-disk@0")

    wait_until("the missing key is reported", reports_missing_key, MACHINE_TIMEOUT)
    assert "imported 1 of 4" in nacre("disk", "key", "import", "-i", "/root/keys")
    machine.wait_until_healthy()
    assert_text_is_stored(machine)
    nacre("disk", "check")
    for osd in 1, 3:
        assert machine.disks()[osd]["bytes"] > 1.8 * disks[osd]["bytes"]
        assert 1.8 < weights(machine)[osd] / before[osd] < 2.4
    assert "whose key the monitors keep" in nacre.error("mon", "--data", "/var/lib/nacre/osd.0/mon")

    nacre("disk", "rm", "osd.1", "--wipe")
    assert len(nacre.json("disk", "key", "ls")) == 3
    machine.systemctl("stop", "nacre")
    machine.sh(f"umount /var/lib/nacre/osd.0; cryptsetup close nacre-{lost}")
    nacre.error("disk", "open", first, status=errno.ETIMEDOUT)
    mapping = nacre("disk", "open", first, "--keys", "/root/keys").strip()
    machine.sh(f"mount {mapping} /mnt; grep -q '{TEXT}' /mnt/block")


def test_all_hosts_come_back_after_a_power_cut(workspace):
    machines = first, second, third = start_machines(workspace, 1, 1, 2)
    first.set_up("--mon-listen", first.address, "--encrypt", "--osd-disk", first.device(first.drives[0]))
    first.nacre("config", "set", "global", "osd_encrypt_disks", "true")
    for machine in second, third:
        machine.join(first, "--osd-disk", machine.device(machine.drives[0]))
    wait_until("three monitors vote", lambda: len(first.nacre.json("quorum_status")["quorum_names"]) == 3)
    first.wait_until_healthy()
    write_text(first)
    third.nacre("disk", "add", third.device(third.drives[1]), *SMALL)
    third.wait_until_healthy()
    third.nacre("disk", "eject", "osd.3")

    for machine in machines:
        machine.cut_power()
    assert not [drive for machine in machines for drive in machine.drives if has_text(drive)]
    second.drives.append(third.drives.pop())
    # Alone, a host has no quorum, and so no keys. Its boot must still end.
    boot(first)
    assert not first.run.succeeds("mountpoint", "/var/lib/nacre/osd.0")
    first.cut_power()
    boot(*machines)
    wait_until("three OSDs are up", lambda: first.nacre.json("osd", "stat")["num_up_osds"] == 3, MACHINE_TIMEOUT)
    assert "osd.3 is up" in second.nacre("disk", "add", second.device(second.drives[1]))
    first.wait_until_healthy()
    assert_text_is_stored(third)
