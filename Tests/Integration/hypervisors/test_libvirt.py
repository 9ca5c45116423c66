"""Follows docs/start/libvirt.md on three hosts with the package and libvirt."""

import pytest
from harness.disks import MIB
from harness.hypervisors.hosts import POOL, create_pool, start_cluster
from harness.hypervisors.libvirt import Domain, define_secret, prepare_hosts
from harness.installation import wait_until_whole
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("libvirt"), pytest.mark.timeout(2400)]

SIZES = {"20G": "64M", "30G": "96M"}


def check_storage_pool(system, page):
    system.write("/pool.xml", page.file("A storage pool", "<pool"))
    system.sh(*page.blocks("A storage pool")[1])
    assert [line.split()[0] for line in system.run.lines("virsh", "-q", "vol-list", POOL)] == ["disk", "vm1"]
    assert system.nacre.json("rbd", "info", f"{POOL}/disk")["size"] == 64 * MIB


def check_that_the_guest_notices_damage(domain, system):
    system.run("qemu-io", "-f", "raw", "-c", "write 20k 512", f"nbd://127.0.0.1/{POOL}/{domain.name}")
    with pytest.raises(AssertionError, match="block 5: wrong data"):
        domain.start_on(system)


def test_machine_migrates_grows_waits_for_space_and_outlives_its_host(workspace, hosts, package):
    first, second, third = systems = start_cluster(workspace, hosts, package)
    create_pool(first)
    prepare_hosts(workspace, systems)
    for system in systems:
        define_secret(system)
    domain = Domain("vm1", systems)
    page = domain.page(SIZES)
    first.sh(page.line("A disk", "rbd create"))
    domain.define()
    domain.start_on(first)
    domain.migrate(second)
    domain.migrate(first)

    assert domain.size(first) == 64 * MIB
    first.sh(page.line("Operation", "blockresize"))
    domain.wait_for_size(first, 96 * MIB)

    domain.pause_on_full_pool(first, second.nacre, POOL)
    assert first.run("virsh", "domstate", "vm1").strip() == "running"

    assert not second.nacre.json("osd", "blocklist", "ls")
    first.cut_power()
    domain.start_on(third)
    assert third.nacre.json("osd", "blocklist", "ls")
    first.boot()
    wait_until_whole(systems)
    wait_until("libvirt responds", lambda: first.run("virsh", "version"))
    domain.migrate(first)
    assert domain.size(first) == 96 * MIB
    domain.shut_down()

    check_storage_pool(second, page)
    check_that_the_guest_notices_damage(domain, second)
