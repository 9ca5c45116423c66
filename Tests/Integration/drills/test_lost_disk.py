"""A disk damages a copy, and then dies."""

import pytest
from harness.disks import KIB, assert_same, random_bytes
from harness.health import wait_for_check
from harness.installation import wait_until_whole
from harness.manual import Page
from harness.osd_disks import BLOCK, invert_block
from harness.workload import start_workload

pytestmark = [pytest.mark.soak("drills"), pytest.mark.timeout(1800)]


def store_replica(system, osd, data):
    """Stores an object whose primary is another OSD. Returns its name and its PG."""
    for name in (f"on-{osd}-{number}" for number in range(100)):
        location = system.nacre.json("osd", "map", "rbd", name)
        if location["acting_primary"] != osd:
            (system.root / "object").write_bytes(data)
            system.nacre("rados", "-p", "rbd", "put", name, "/object")
            return name, location["pgid"]
    pytest.fail(f"osd.{osd} is the primary of all objects")


def test_dead_disk_with_a_bad_copy_is_replaced(systems):
    victim, other, _ = systems
    workloads = [start_workload(system, f"rbd/{system.name}") for system in (victim, other)]
    for old, new in ("sdb", "sdc"), ("sdc", "sdd"):
        osd, data = victim.only_osd(), random_bytes(256 * KIB, old)
        name, group = store_replica(victim, osd, data)
        victim.systemctl("stop", f"nacre-osd@{osd}")
        invert_block(victim.plugged[old].file, data[:BLOCK])
        victim.systemctl("start", f"nacre-osd@{osd}")
        wait_until_whole(systems)
        other.sh(Page("troubleshooting.md", {"PGID": group}).line("Damaged copies", "deep-scrub"))
        wait_for_check(other.nacre, "PG_DAMAGED", group)

        victim.plugged[old].fail()
        wait_for_check(other.nacre, "OSD_DISK_FAILED", f"osd.{osd}", "disk replace")
        for workload in workloads:
            workload.wait_for_progress()

        victim.plug_new(new)
        page = Page("operate/disks.md", {"osd.3": f"osd.{osd}", "/dev/sde": f"/dev/{new}"})
        assert "failed" in other.sh(page.line("", "disk ls"))
        assert f"/dev/{new}" in victim.sh(page.line("", "disk scan"))
        assert f"removed osd.{osd}" in victim.sh(page.line("", "disk replace"))
        victim.pull(old)
        wait_until_whole(systems)
        assert_same(victim.nacre("rados", "-p", "rbd", "get", name, "-", text=False), data)
    for workload in workloads:
        workload.stop()

    victim.cut_power()
    victim.boot()
    wait_until_whole(systems)
