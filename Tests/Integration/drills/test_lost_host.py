"""A host loses its system disk, or is lost with all its disks. The first victim has created the cluster."""

import pytest
from harness.debian import Container
from harness.health import wait_for_check
from harness.installation import join, wait_until_whole
from harness.manual import Page
from harness.workload import start_workload

pytestmark = [pytest.mark.soak("drills"), pytest.mark.timeout(1800)]


def lose(victim, workload, survivor):
    osd = victim.only_osd()
    workload.wait_for_progress()
    victim.host.disconnect()
    victim.cut_power()
    workload.wait_for_crash()
    wait_for_check(survivor.nacre, "MON_DOWN", victim.address)
    wait_for_check(survivor.nacre, "OSD_DOWN", f"osd.{osd}")
    wait_for_check(survivor.nacre, "GATEWAY_DOWN", victim.name)


def test_host_with_a_new_system_disk_keeps_its_osd(workspace, systems, package):
    victim, second, third = systems
    local, remote = start_workload(victim, "rbd/local"), start_workload(second, "rbd/remote")

    def stores():
        return {osd["osd"]: osd["uuid"] for osd in second.nacre.json("osd", "dump")["osds"]}

    disk, before = victim.plugged["sdb"], stores()
    for _ in range(2):
        lose(victim, local, second)
        remote.wait_for_progress()

        victim.host.reconnect()
        victim = Container(workspace, victim.host, package)
        victim.plug(disk, "sdb")
        (procedure,) = Page("operate/hosts.md", {"TOKEN": second.invite()}).blocks("A host's system disk is lost")
        victim.sh(*procedure)
        wait_until_whole([victim, second, third])
        assert stores() == before
        local.start(victim)
    local.stop()
    remote.stop()


def test_dead_host_is_replaced(workspace, hosts, systems, package):
    victim, second, third = systems
    moving, staying = start_workload(victim, "rbd/moving"), start_workload(second, "rbd/staying")
    # The second replacement has the name and the address of the host that was removed first.
    for host, administrator in (hosts.add(), second), (victim.host, third):
        lose(victim, moving, second)
        staying.wait_for_progress()
        moving.start(third)

        host.reconnect()
        new = Container(workspace, host, package)
        new.plug_new("sdb")
        join(new, administrator)
        (procedure,) = Page("operate/hosts.md", {"HOST": victim.name}).blocks("Removing and replacing a host")
        administrator.sh(*procedure)
        wait_until_whole([new, second, third])
        moving.stop()
        moving.start(new)
        victim = new
    moving.stop()
    staying.stop()
