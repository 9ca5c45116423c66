"""Commands on a whole pool, run before the mirror service has caught up, or beside copies."""

import pytest
from harness.disks import KIB, random_bytes
from harness.sites import wait_for_copy

pytestmark = pytest.mark.soak("backups")

OLD, NEW = random_bytes(64 * KIB, 1), random_bytes(64 * KIB, 2)


def test_pool_fails_back_right_after_a_power_cut(own_sites):
    a, b = own_sites.a, own_sites.b
    own_sites.pair("vms", "pool", witness=True)
    a.create("vms/db", OLD)
    wait_for_copy(a, "vms/db")
    # The gateway dies with the image open.
    a.write("vms/db", 0, OLD)
    a.host.process.kill()
    b.mirror("pool", "promote", "--force", "vms")
    b.write("vms/db", 0, NEW)
    a.up()
    assert "Resynced 1 " in a.mirror("pool", "resync", "vms")
    b.mirror("pool", "demote", "vms")
    a.mirror("pool", "promote", "vms")
    a.check("vms/db", NEW)


def test_handover_includes_a_new_image(sites, pool):
    sites.pair(pool, "pool")
    sites.a.create(f"{pool}/new", NEW)
    assert "Demoted 1 " in sites.a.mirror("pool", "demote", pool)
    assert "Promoted 1 " in sites.b.mirror("pool", "promote", pool)
    sites.b.check(f"{pool}/new", NEW)


def test_backup_of_a_pool_skips_copies(sites, pool, workspace):
    a, b = sites.a, sites.b
    sites.pair(pool, "pool")
    a.create(f"{pool}/copy", OLD)
    b.create(f"{pool}/own", NEW)
    wait_for_copy(a, f"{pool}/copy")
    b.nacre("backup", "target", "add", "offsite", workspace / "target")
    b.nacre("backup", "create", "--pool", pool, "--to", "offsite")
    b.create_pool("restored")
    b.nacre("backup", "restore", "offsite", "--pool", pool, "--as", "restored", "--run", "latest")
    assert b.rbd.lines("ls", "restored") == ["own"]
