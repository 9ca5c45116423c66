"""The package under systemd on three hosts: a service for each daemon, and `nacre disk`."""

import errno
import json
import os
import re
import tarfile
from pathlib import Path

import pytest
from harness.commands import Command
from harness.debian import Container, build_package
from harness.disks import NBDClient
from harness.osd_disks import new_disk
from harness.processes import wait_until
from harness.services import SMALL, start_cluster, start_writer
from harness.vhost_user import MappedDisks, is_served

pytestmark = [pytest.mark.soak("services"), pytest.mark.timeout(900)]

SERVICES = {"nacre-nbd", "nacre-backup", "nacre-mirror", "nacre-mds"}
SMART = {
    "model_name": "Example NVMe",
    "serial_number": "S123",
    "smart_status": {"passed": False},
    "nvme_smart_health_information_log": {"percentage_used": 93, "media_errors": 2},
}


@pytest.fixture
def systems(workspace, hosts, package):
    return start_cluster(workspace, hosts, package)


@pytest.mark.core
def test_daemon_restarts_and_disks_are_added_replaced_and_removed(systems):
    first, second, _ = systems
    writer, before = start_writer(second), first.processes()
    first.run("kill", "-9", before["nacre-osd@0"])
    wait_until("the OSD restarts", lambda: first.processes().get("nacre-osd@0") not in (None, before["nacre-osd@0"]))
    first.wait_until_healthy()

    Path("/sys/fs/ext4", Path(first.sdb.path).name, "trigger_fs_error").write_text("test")
    wait_until("the disk has failed", lambda: second.disks()[0]["state"] == "failed")
    for name in "sdc", "sdd":
        first.plug_new(name)
    assert "removed osd.0" in first.nacre("disk", "replace", "osd.0", "/dev/sdc", *SMALL)
    first.nacre("disk", "add", "/dev/sdd", *SMALL)
    first.nacre("disk", "rm", "/dev/sdc")
    first.wait_until_healthy()
    assert sorted(disk["host"] for disk in second.disks().values()) == ["host1", "host2", "host3"]
    assert 3 not in second.disks() and first.processes()["nacre-mon"] == before["nacre-mon"]
    writer.finish()


def test_crashed_daemon_restarts_alone_and_nacre_controls_all(systems):
    first, second, _ = systems
    writer = start_writer(first)
    before = first.processes()
    assert set(before) == {"nacre-mon", "nacre-osd@0", *SERVICES}
    assert set(before) <= set(re.findall(r"nacre-[\w@]+", first.systemctl("list-dependencies", "nacre.target")))
    for name in list(before):
        first.run("kill", "-9", before[name])
        wait_until(f"{name} restarts", lambda n=name, old=before: first.processes().get(n) not in (None, old[n]))
        after = first.processes()
        assert after | {name: before[name]} == before
        before = after
        second.wait_until_healthy()

    for command in ("up",), ("up", "--only", "osd.0"), ("osd", "--data", "/var/lib/nacre/osd.0"):
        assert "in use" in first.nacre.refused(*command)
    first.systemctl("stop", "nacre")
    assert first.processes() == {}
    (first.root / "etc/default/nacre").write_text("NACRE_UP_OPTIONS=--s3-listen 127.0.0.1:7480 --ports 7000-7010\n")
    first.systemctl("start", "nacre")
    assert first.nacre.json("osd", "find", 0)["addr"] == f"{first.address}:7000"
    wait_until("S3 is served", lambda: "nacre-up-s3" in first.processes())
    before = first.processes()
    first.systemctl("restart", "nacre")
    wait_until("all run again", lambda: set(first.processes()) == set(before))
    assert not set(first.processes().values()) & set(before.values())
    writer.finish()

    second.systemctl("disable", "nacre")
    for system in systems:
        system.cut_power()
    for system in systems:
        system.boot()
    wait_until("two OSDs are up", lambda: first.nacre.json("osd", "stat")["num_up_osds"] == 2)
    second.systemctl.attempt("is-system-running", "--wait")
    assert second.processes() == {}


def test_missing_disk_begins_no_osd_and_is_used_when_it_returns(systems):
    first, second, _ = systems
    first.cut_power()
    first.pull("sdb")
    first.boot()
    wait_until("the disk is reported", lambda: "its disk is not there" in first.run("journalctl", "-u", "nacre-disk@0"))
    wait_until("the others run", lambda: {"nacre-mon", "nacre-nbd"} <= set(first.processes()))
    assert second.nacre.json("osd", "ls") == [0, 1, 2]
    assert os.listdir(first.data / "osd.0") == ["nacre-disk-is-missing"]
    first.plug(first.sdb, "sdb")
    second.wait_until_healthy()


def test_dead_disk_is_replaced_in_a_cluster_of_three_hosts(systems):
    first, second, _ = systems
    writer, before = start_writer(first), first.processes()
    assert "disk replace" in first.nacre.error("disk", "rm", "osd.0", status=errno.EBUSY)
    assert "run this command on host2" in first.nacre.error("disk", "rm", "1", status=errno.ENOENT)
    Path("/sys/fs/ext4", Path(first.sdb.path).name, "trigger_fs_error").write_text("test")
    wait_until("the disk has failed", lambda: second.disks()[0]["state"] == "failed")
    # The new disk gets the name of the old one.
    new = new_disk(first.workspace, "replacement", "1G")
    first.plug(new, "sdb")
    assert "removed osd.0" in first.nacre("disk", "replace", "osd.0", "/dev/sdb", *SMALL)
    second.wait_until_healthy()
    assert {osd: disk["host"] for osd, disk in second.disks().items()} == {1: "host2", 2: "host3", 3: "host1"}
    after = first.processes()
    assert set(after) == {"nacre-mon", "nacre-osd@3", *SERVICES}
    assert (after["nacre-mon"], after["nacre-nbd"]) == (before["nacre-mon"], before["nacre-nbd"])
    assert not (first.data / "osd.0").exists()
    writer.finish()
    first.cut_power()
    first.boot()
    second.wait_until_healthy()
    assert second.nacre.json("osd", "ls") == [1, 2, 3]


def test_ejected_disk_is_replaced(systems):
    first = systems[0]
    first.nacre("disk", "eject", "osd.0")
    first.pull("sdb")
    first.plug_new("sdc")
    assert [(disk["path"], disk["available"]) for disk in first.nacre.json("disk", "scan")] == [("/dev/sdc", True)]
    assert "removed osd.0" in first.nacre("disk", "replace", "osd.0", "/dev/sdc", *SMALL)
    assert [disk["obstacle"] for disk in first.nacre.json("disk", "scan")] == ["in use"]
    first.wait_until_healthy()


def test_reinstalled_host_keeps_its_disk_and_a_cluster_starts_again(systems):
    first, second, third = systems
    writer = start_writer(first)
    for option in ("--s3-listen", "127.0.0.1:7480"), ("--busy-poll", "7"):
        assert "NACRE_UP_OPTIONS" in third.nacre.refused("up", "--setup", *option)
    for _ in range(2):
        third.systemctl("disable", "--now", "nacre")
        third.sh("umount /var/lib/nacre/osd.*; rm -r /var/lib/nacre/* /etc/systemd/system/nacre.*.wants")
        third.sh("rm /etc/systemd/system/nacre.service.d/services.conf")
        token = first.invite()
        assert "osd.2 is on" in third.nacre("up", "--setup", "--join", token, "--osd-disk", "/dev/sdb")
        third.systemctl("enable", "--now", "nacre")
        wait_until("three monitors vote", lambda: len(first.nacre.json("quorum_status")["quorum_names"]) == 3)
        first.wait_until_healthy()
        assert set(second.disks()) == {0, 1, 2}
    writer.finish()

    assert "needs the disks" in third.nacre.refused("reset", "--yes-i-really-mean-it", status=errno.EBUSY)
    for system in systems:
        system.systemctl("stop", "nacre")
    for system in first, second:
        assert "/dev/sdb" in system.nacre.refused("reset", status=errno.EPERM)
        for _ in range(2):
            system.nacre("reset", "--yes-i-really-mean-it")
    first.nacre("up", "--setup", *SMALL, "--mon-listen", first.address, "--osd-disk", "/dev/sdb")
    first.systemctl("enable", "--now", "nacre")
    token = first.invite()
    second.nacre("up", "--setup", *SMALL, "--join", token, "--osd-disk", "/dev/sdb")
    assert first.nacre.json("osd", "ls") == [0, 1]


def test_disk_is_added_moved_and_removed(systems):
    first, second, third = systems
    writer = start_writer(third)
    disk, journal = first.plug_new("sdc"), first.plug_new("sdd")
    for _ in range(2):
        assert "osd.3 is up" in first.nacre("disk", "add", "/dev/sdc", "--journal", "/dev/sdd", *SMALL)
    first.wait_until_healthy()

    second.plug(disk, "sdx")
    second.plug(journal, "sdy")
    assert "in use" in second.nacre.error("disk", "add", "/dev/sdx", status=errno.EBUSY)
    first.nacre("disk", "eject", "/dev/sdc")
    assert "not wiped" in second.nacre.error("disk", "add", "/dev/sdx", "--wipe", "--yes-i-really-mean-it")
    assert "--journal" in second.nacre.error("disk", "add", "/dev/sdx", status=errno.ENODEV)
    assert "osd.3 is up" in second.nacre("disk", "add", "/dev/sdx", "--journal", "/dev/sdy")
    wait_until("the OSD is on its new host", lambda: first.disks()[3]["host"] == "host2")
    first.wait_until_healthy()

    second.nacre("disk", "rm", "/dev/sdx", "--wipe")
    for name in "sdx", "sdy":
        second.run("cmp", "--bytes", "1G", f"/dev/{name}", "/dev/zero")
    assert sorted(first.disks()) == [0, 1, 2]
    assert (second.data / "disks").read_text().count("\n") == 1
    assert "osd.4 is up" in second.nacre("disk", "add", "/dev/sdx", "--osds-per-disk", 2, *SMALL)
    assert "share a disk" in second.nacre.error("disk", "rm", "3", status=errno.EINVAL)
    second.nacre("disk", "rm", "/dev/sdx")
    assert "--wipe" in second.nacre.error("disk", "add", "/dev/sdx", status=errno.EEXIST)
    writer.finish()
    # No start may make up for a removed OSD.
    for system in first, second:
        system.systemctl("stop", "nacre")
        system.set_up()
    assert first.nacre.json("osd", "ls") == [0, 1, 2]


def test_disk_is_rebuilt_in_place_from_the_other_copies(systems):
    first, second, _ = systems
    writer = start_writer(second)
    rebuild = first.nacre.extended("disk", "replace", "osd.0", "/dev/sdb", *SMALL)
    assert "stop nacre-osd@0" in rebuild.error("--wipe", "--yes-i-really-mean-it", status=errno.EBUSY)
    first.systemctl("stop", "nacre-osd@0")
    assert "add --wipe" in rebuild.error(status=errno.EEXIST)
    wait_until("the disk is rebuilt", lambda: rebuild.succeeds("--wipe", "--yes-i-really-mean-it"))
    second.wait_until_healthy()
    assert sorted(second.disks()) == [1, 2, 3]
    writer.finish()


def test_replacement_inherits_the_journal_of_a_disk_that_was_pulled_with_the_power_off(systems):
    first, second, _ = systems
    first.plug_new("sdc")
    first.plug_new("sdj")
    first.nacre("disk", "add", "/dev/sdc", "--journal", "/dev/sdj", *SMALL)
    assert "serves osd.0" in first.nacre.error("disk", "replace", "osd.3", "/dev/sdb", status=errno.EBUSY)
    assert "journal of osd.3" in first.nacre.error("disk", "rm", "/dev/sdj", status=errno.EBUSY)
    first.cut_power()
    first.plug(new_disk(first.workspace, "replacement", "1G"), "sdc")
    first.boot()
    first.nacre("disk", "replace", "osd.3", "/dev/sdc", *SMALL)
    assert "/journal." in first.run("readlink", "/var/lib/nacre/osd.4/fast")
    second.wait_until_healthy()


def test_grown_disk_is_not_taken_for_a_foreign_one(systems):
    first, second, _ = systems
    disk = first.plug_new("sdc")
    first.nacre("disk", "add", "/dev/sdc", *SMALL)
    first.wait_until_healthy()
    first.nacre("disk", "eject", "osd.3")
    larger = second.plug_new("sdx", "2G")
    Command(second.workspace)("dd", f"if={disk.path}", f"of={larger.path}", "bs=1M", "conv=sparse,fsync")
    assert "not wiped" in second.nacre.error("disk", "add", "/dev/sdx", "--wipe", "--yes-i-really-mean-it")
    # The command then extends the file system, which not every container may do.
    assert "osd.3 is up" in second.nacre.attempt("disk", "add", "/dev/sdx").stdout


def test_failed_add_and_interrupted_wipe_can_be_finished(systems):
    first = systems[0]
    first.plug_new("sdc")
    before = (first.data / "disks").read_text()
    for program in "mkfs.ext4", "blkdiscard":
        failing = first.root / "usr/local/sbin" / program
        failing.write_text("#!/bin/sh\nexit 1\n")
        failing.chmod(0o755)
        if program == "blkdiscard":
            first.nacre("disk", "add", "/dev/sdc", *SMALL)
        command = ("add", "/dev/sdc", *SMALL) if program == "mkfs.ext4" else ("rm", "/dev/sdc", "--wipe")
        assert program in first.nacre.attempt("disk", *command).stderr
        failing.unlink()
        first.nacre("disk", "rm", "/dev/sdc", "--wipe")
        first.run("cmp", "--bytes", "1G", "/dev/sdc", "/dev/zero")
        assert (first.data / "disks").read_text() == before


def test_disk_with_data_is_formatted_only_when_confirmed(systems):
    first = systems[0]
    first.plug_new("sdc")
    first.plug_new("sdd")
    first.plug_new("small", "100M")
    first.run("mkfs.ext4", "-q", "-L", "photos", "/dev/sdc")
    add, before = first.nacre.extended("disk", "add", *SMALL), (first.data / "disks").read_text()
    assert "'photos'" in add.error("/dev/sdd", "/dev/sdc", status=errno.EEXIST)
    assert "--yes-i-really-mean-it" in add.error("/dev/sdc", "--wipe", status=errno.EPERM)
    assert "no disk /dev/sdz" in add.error("/dev/sdz", status=errno.ENOENT)
    assert "neither a disk" in add.error("/dev/null", status=errno.ENOTBLK)
    assert "512" in add.error("/dev/small", status=errno.ENOSPC)
    assert "twice" in add.error("/dev/sdd", "--journal", "/dev/sdd", status=errno.EINVAL)
    assert "not a block device" in add.error("/dev/sdd", "--encrypt", "--journal", "/srv", status=errno.EINVAL)
    first.run("mount", "/dev/sdc", "/mnt")
    assert "in use" in add.error("/dev/sdc", "--wipe", "--yes-i-really-mean-it", status=errno.EBUSY)
    first.run("umount", "/mnt")
    first.nacre("config", "set", "global", "osd_encrypt_disks", "true")
    assert "--no-encrypt" in add.error("/srv", status=errno.EINVAL)
    assert "--no-encrypt" in first.nacre.error("osd", "--data", "/mnt/osd", *SMALL, status=errno.EPERM)
    assert (first.data / "disks").read_text() == before
    assert first.nacre.json("disk", "key", "ls") == []
    assert "osd.3 is up" in add("/dev/sdc", "--no-encrypt", "--wipe", "--yes-i-really-mean-it")


def test_health_of_a_disk_reaches_the_list_and_the_checks(systems):
    first, second, _ = systems
    smartctl = first.root / "usr/local/sbin/smartctl"
    smartctl.write_text(f"#!/bin/sh\necho '{json.dumps(SMART)}'\nexit 8\n")
    smartctl.chmod(0o755)
    # Its first check may be over, and the next comes after ten minutes.
    first.systemctl("try-restart", "nacre-disk-check.timer")
    wait_until("the timer has checked the disk", lambda: "Example NVMe" in second.nacre("disk", "ls", "host1"))
    assert second.disks()[0].items() >= {"state": "failing", "wear_percent": 93, "media_errors": 2}.items()
    checks = second.nacre.json("health", "detail")["checks"]
    assert set(checks) == {"DEVICE_HEALTH", "DEVICE_WORN", "DEVICE_ERRORS"}
    assert "S123" in checks["DEVICE_HEALTH"]["detail"][0]["message"]


def test_keys_are_renewed_after_a_host_is_removed(workspace, hosts, package):
    first, second, third = (Container(workspace, host, package) for host in hosts)
    first.set_up("--mon-listen", first.address)
    for system in second, third:
        system.join(first, "--osds", 0)
    wait_until("three monitors vote", lambda: len(first.nacre.json("quorum_status")["quorum_names"]) == 3)
    for system in first, second, third:
        system.run("install", "-d", "-o", "nacre", "/srv/backups")
    # Only the second host has the share.
    second.nacre("backup", "target", "add", "nas", "/srv/backups")
    second.nacre("backup", "schedule", "add", "1m", "--pool", "rbd", "--to", "nas", "--keep", 1)
    wait_until("all services have keys", lambda: first.nacre("auth", "ls").count("profile backup") == 3)
    before = (second.data / "keyring").read_text()
    old_key = first.nacre("auth", "get-key", "client.backup.host2").strip()
    first.nacre("host", "rm", "host3")
    wait_until("the second host has the new keys", lambda: second.nacre.succeeds("status"))
    assert (second.data / "keyring").read_text() != before
    assert old_key not in (second.data / "keyring").read_text() and "backup.host3" not in second.nacre("auth", "ls")
    second.nacre("rbd", "create", "--size", "1M", "disk")
    wait_until("the service works on", lambda: "auto-" in second.nacre("backup", "ls", "nas"), 150)
    second.systemctl("restart", "nacre")
    second.nacre("rbd", "create", "--size", "1M", "after")


def test_package_and_upgrade_add_the_services_that_an_earlier_release_lacks(workspace, hosts, package):
    system = Container(workspace, hosts[0], package)
    system.set_up()
    before = set(system.processes())
    for name in "nacre-backup", "nacre-mirror", "nacre-mds":
        system.systemctl("stop", name)
        (system.root / f"etc/systemd/system/nacre.target.wants/{name}.service").unlink()
    system.install(package)
    assert "nacre-backup" in system.systemctl("list-dependencies", "nacre.target")
    system.systemctl("mask", "nacre-mirror")
    system.nacre("upgrade")
    assert set(system.processes()) == before - {"nacre-mirror"}


def test_bundle_has_logs_and_crashes_but_no_key(systems):
    first = systems[0]
    token = first.invite()
    secret = first.nacre.json("s3", "user", "create", "alice")["secret_key"]
    with (first.root / "etc/default/nacre").open("a") as file:
        file.write(f"#NACRE_UP_OPTIONS=--join {token}\n# {secret}\n")
    first.run("kill", "-SEGV", first.processes()["nacre-osd@0"])
    wait_until("the crash is logged", lambda: "frame nacre+0x" in first.run("journalctl", "-u", "nacre-osd@0"))
    wait_until("the monitors have it", lambda: "osd.0" in first.nacre("crash", "ls"))

    def bundle():
        first.nacre("report", "--bundle", "/report.tar.gz", "--connect-timeout", 3)
        with tarfile.open(first.root / "report.tar.gz") as archive:
            return {
                each.name.split("/", 1)[1]: archive.extractfile(each).read().decode()
                for each in archive
                if each.isfile()
            }

    files = bundle()
    assert files["missing.txt"] == ""
    assert json.loads(files["cluster/status.json"])["osdmap"]["num_osds"] == 3
    assert "SEGV" in files["host/journal.txt"]
    keys = re.findall(r"key = (\S+)", first.nacre("auth", "export"))
    assert len(keys) > 5
    assert not [key for key in (*keys, secret, token[-30:]) for text in files.values() if key in text]
    for system in systems:
        system.systemctl("stop", "nacre")
    files = bundle()
    assert "the state of the cluster" in files["missing.txt"] and "SEGV" in files["host/journal.txt"]


def test_separately_enabled_services_move_under_the_target_without_a_restart(workspace, hosts, package):
    system = Container(workspace, hosts[0], package)
    (system.root / "etc/default/nacre").write_text("NACRE_OSD_OPTIONS=--journal-size 64M\n")
    for unit in "nacre-mon", "nacre-nbd", "nacre-osd@0", "nacre-osd@1", "nacre-osd@2":
        system.systemctl("enable", "--now", unit)
    before = system.processes()
    system.plug_new("sdb", "50G")
    assert "upgrade --services" in system.nacre.error("disk", "add", "/dev/sdb", status=errno.EOPNOTSUPP)
    system.nacre("upgrade", "--services")
    assert system.processes() == before
    system.nacre("disk", "replace", "osd.1", "/dev/sdb", *SMALL)
    system.systemctl("stop", "nacre")
    assert system.processes() == {}
    system.cut_power()
    system.boot()
    system.wait_until_healthy()
    wait_until("all run", lambda: set(system.processes()) == set(before) - {"nacre-osd@1"} | {"nacre-osd@3"})


@pytest.mark.soak("from-0.2")
@pytest.mark.skipif("FORMER" not in os.environ, reason="FORMER must name the program of an earlier release")
def test_hosts_of_an_earlier_release_move_over_while_clients_write(workspace, hosts, package):
    former = build_package(workspace, Path(os.environ["FORMER"]))
    systems = start_cluster(workspace, hosts, former, journal=())
    first = systems[0]
    writers = [start_writer(system) for system in systems]

    def upgrade(*options):
        for process in [system.nacre.spawn("upgrade", "upgrade", *options) for system in systems]:
            assert process.wait(600) == 0
        first.wait_until_healthy()

    for system in systems:
        system.install(package)
    upgrade()
    assert set(first.processes()) == {"nacre"}
    upgrade("--services")
    for number, system in enumerate(systems):
        assert set(system.processes()) == {"nacre-mon", f"nacre-osd@{number}", *SERVICES}
    assert first.nacre.json("balancer", "status")["active"] is False
    assert first.nacre.json("osd", "pool", "get", "rbd", "pg_autoscale_mode")["pg_autoscale_mode"] == "off"
    assert first.nacre("config", "get", "osd", "osd_scrub_auto_repair") == "false\n"

    # The way back, as docs/operate/upgrades.md describes it.
    first.systemctl("stop", "nacre")
    first.install(former)
    first.systemctl("start", "nacre")
    assert set(first.processes()) == {"nacre"}
    wait_until("its OSD is up", lambda: first.nacre.json("osd", "stat")["num_up_osds"] == 3)
    for writer in writers:
        writer.finish()


@pytest.mark.timed
@pytest.mark.parametrize("unit", ["nacre-nbd", "nacre"])
def test_restart_keeps_the_connections_of_the_gateway(workspace, hosts, package, within, unit):
    """With the unit `nacre`, all daemons run in one process."""
    system = Container(workspace, hosts[0], package)
    if unit == "nacre":
        system.systemctl("start", "nacre")
    else:
        system.set_up()
    system.nacre("rbd", "create", "--size", "16M", "disk")

    def connect():
        system.systemctl("reset-failed")
        system.systemctl("start", unit)
        client = NBDClient(workspace, "nbd://127.0.0.1/rbd/disk", system.host.run.words)
        assert client.write(1) == "ok"
        return client

    def count_in_log(text):
        return system.run("journalctl", "--unit", unit).count(text)

    client = connect()
    with within(2 if unit == "nacre-nbd" else 30):
        system.systemctl("restart", unit)
        assert client.write(2) == "ok"
    upgrade = "cd /usr/bin; cp nacre new; echo >>new; mv new nacre; nacre upgrade --yes-i-really-mean-it"
    for line in "systemctl restart nacre", upgrade, f"systemctl kill --kill-whom=main -s USR2 {unit}":
        before = count_in_log("connections taken")
        system.sh("systemctl reset-failed", line)
        wait_until("the gateway has restarted", lambda old=before: count_in_log("connections taken") > old)
        assert client.write(3) == "ok"
        assert system.systemctl("show", "-P", "SubState", unit) == "running\n"

    for line in f"systemctl kill --kill-whom=main -s KILL {unit}", f"systemctl stop {unit}":
        system.sh(line)
        assert client.write(4) != "ok"
        client = connect()
    assert not count_in_log("within 60 s")

    # systemd tries again and again, and keeps its store meanwhile.
    (system.root / "etc/default/nacre").write_text("NACRE_UP_OPTIONS=--no-such-option\n")
    dropin = system.root / f"etc/systemd/system/{unit}.service.d"
    dropin.mkdir(exist_ok=True)
    (dropin / "endless.conf").write_text("[Unit]\nStartLimitIntervalSec=0\n")
    system.systemctl("daemon-reload")
    with within(65):
        system.systemctl.refused("restart", unit)
        assert client.write(5) != "ok"
    wait_until("the log has the reason", lambda: count_in_log("within 60 s"))


def test_vhost_user_disk_serves_only_its_owner_after_a_power_cut(workspace, hosts, package):
    system = Container(workspace, next(iter(hosts)), package)
    system.set_up("--capacity", "512M")
    owner, other = 65533, 65532
    system.nacre("rbd", "create", "--size", "1M", "disk")
    path = MappedDisks(system.nacre.extended("rbd")).add("disk", "--owner", owner)
    assert path.startswith("/run/nacre/vhost-user/") and is_served(system.run, owner, path)
    system.cut_power()
    system.boot()
    wait_until("the disk is served", lambda: is_served(system.run, owner, path))
    assert not is_served(system.run, other, path)
    assert [is_served(system.run, user, "/run/nacre/nbd.sock") for user in (0, owner)] == [True, False]
