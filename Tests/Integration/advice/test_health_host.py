"""The advice about disks and services leads out, on a host with the package and systemd."""

import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest
from harness.debian import Container, build_package
from harness.health_advice import KEPT, Advice, check_image, renew_pool
from harness.hosts import Hosts
from harness.osd_disks import corrupt, new_disk
from harness.workspace import Workspace

pytestmark = [pytest.mark.soak("advice"), pytest.mark.timeout(900)]

OSD = r"(osd\.\d+)"


def plug_new(system):
    """A disk with room for a journal of the default size."""
    name = f"sd{chr(ord('b') + len(list(system.devices.glob('sd*'))))}"
    return system.plug(new_disk(system.workspace, name, "4G"), name)


@pytest.fixture(scope="module")
def shared_system():
    with Workspace() as workspace:
        system = Container(workspace, Hosts(workspace)[0], build_package(workspace))
        disks = [word for _ in range(3) for word in ("--osd-disk", plug_new(system))]
        system.set_up("--mon-listen", system.address, *disks)
        renew_pool(system.nacre)
        (system.root / "kept").write_bytes(KEPT)
        system.nacre("rbd", "import", "--no-progress", "/kept", "kept")
        system.wait_until_healthy()
        yield system


@pytest.fixture
def system(shared_system):
    """Each test leaves it healthy."""
    yield shared_system
    shared_system.wait_until_healthy()
    check_image(shared_system.nacre)


def newest_disk(system):
    return max(system.devices.glob("sd*"))


def test_advice_works_for_stopped_osd(system):
    system.systemctl("stop", "nacre-osd@0")
    advice = Advice(system.nacre, "OSD_DOWN")
    assert "Stopped nacre-osd@0" in system.run(*advice.words("journalctl"))
    system.systemctl("start", "nacre-osd@0")
    advice.wait_for_end()


def damage_replica(system):
    """Returns the damaged object and its PG."""
    name = system.nacre.json("rbd", "info", "kept")["block_name_prefix"] + ".0000000000000000"
    place = system.nacre.json("osd", "map", "rbd", name)
    osd = place["acting"][1]
    system.systemctl("stop", f"nacre-osd@{osd}")
    corrupt(SimpleNamespace(path=Path(system.socket).parents[2] / "var/lib/nacre"), osd, KEPT, 0)
    system.systemctl("start", f"nacre-osd@{osd}")
    system.wait_until_healthy()
    system.nacre("pg", "deep-scrub", place["pgid"])
    return name, place["pgid"]


def test_advice_works_for_damaged_copy(system):
    name, _ = damage_replica(system)
    advice = Advice(system.nacre, "PG_DAMAGED")
    assert name in advice.run("pg list-inconsistent")
    assert kernel_name(system) in advice.run("disk ls")
    advice.run("pg repair")
    advice.wait_for_end()


def test_advice_works_for_scrub_errors(system):
    _, group = damage_replica(system)
    advice = Advice(system.nacre, "OSD_SCRUB_ERRORS")
    assert group in advice.run("pg ls inconsistent").split()
    advice.run("pg repair", pgid=group)
    advice.wait_for_end()


def kernel_name(system):
    """The name of the loop device behind the newest disk."""
    number = newest_disk(system).stat().st_rdev
    return Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve().name


def fail_disk(system):
    Path("/sys/fs/ext4", kernel_name(system), "trigger_fs_error").write_text("test")
    system.nacre("rados", "-p", "rbd", "put", "probe", "/etc/hostname")


def test_advice_works_for_disk_that_works_again(system):
    before = set(system.disks())
    fail_disk(system)
    advice = Advice(system.nacre, "OSD_DISK_FAILED")
    advice.run("disk eject", osd=advice.find(OSD))
    advice.run("disk add", disk=f"/dev/{newest_disk(system).name}")
    system.wait_until_healthy()
    assert set(system.disks()) == before


def test_advice_works_for_failed_disk(system):
    fail_disk(system)
    advice = Advice(system.nacre, "OSD_DISK_FAILED")
    advice.run("disk replace", osd=advice.find(OSD), new_disk=plug_new(system))
    advice.wait_for_end()


@pytest.mark.parametrize(("check", "passed", "wear"), [("DEVICE_HEALTH", False, 1), ("DEVICE_WORN", True, 93)])
def test_advice_works_for_ailing_drive(system, check, passed, wear):
    log = {"percentage_used": wear, "media_errors": 4711}
    report = json.dumps({"smart_status": {"passed": passed}, "nvme_smart_health_information_log": log})
    smartctl = system.root / "usr/local/sbin/smartctl"
    names = f"*/{newest_disk(system).name} | */{kernel_name(system)}"
    smartctl.write_text(f"#!/bin/sh\nfor word; do case $word in {names}) echo '{report}' ;; esac; done\n")
    smartctl.chmod(0o755)
    system.nacre("disk", "check")
    errors, advice = Advice(system.nacre, "DEVICE_ERRORS"), Advice(system.nacre, check)
    assert "4711" in errors.run("disk ls")
    advice.run("disk replace", osd=advice.find(OSD), new_disk=plug_new(system))
    advice.wait_for_end()
    errors.wait_for_end()


def test_advice_works_for_stopped_services(system):
    nacre, services = system.nacre, {"BACKUP_IDLE": "nacre-backup", "MIRROR_IDLE": "nacre-mirror"}
    system.systemctl("stop", *services.values())
    system.run("install", "-d", "-o", "nacre", "/srv/backups")
    nacre("backup", "target", "add", "nas", "/srv/backups")
    nacre("backup", "schedule", "add", "52w", "--pool", "rbd", "--to", "nas", "--keep", 1)
    nacre("rbd", "mirror", "pool", "enable", "rbd", "image", "--site-name", "here")
    nacre("rbd", "mirror", "pool", "peer", "bootstrap", "create", "rbd")
    for check, service in services.items():
        advice = Advice(nacre, check, timeout=300)
        assert f"Stopped {service}" in system.run(*advice.words("journalctl"))
        system.systemctl("start", *advice.words(service))
        advice.wait_for_end()


def test_advice_works_for_too_few_osds(system):
    system.nacre("osd", "pool", "set", "rbd", "size", 4)
    advice = Advice(system.nacre, "TOO_FEW_OSDS")
    advice.run("disk add", disk=plug_new(system))
    advice.wait_for_end()
