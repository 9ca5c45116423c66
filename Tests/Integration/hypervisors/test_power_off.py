"""All hosts power off at once, as with a UPS."""

import pytest
from harness.hypervisors.hosts import create_pool, start_cluster
from harness.hypervisors.libvirt import Domain, define_secret, prepare_hosts
from harness.installation import wait_until_whole
from harness.manual import Page
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("libvirt"), pytest.mark.timeout(1800)]


def test_hosts_stay_until_the_last_guest_has_ended(workspace, hosts, package):
    first, *_ = systems = start_cluster(workspace, hosts, package)
    create_pool(first)
    prepare_hosts(workspace, systems)
    (order,) = Page("start/libvirt.md").blocks("Power-off")
    for system in systems:
        define_secret(system)
        system.sh(*order)
    first.nacre("rbd", "create", "--size", "64M", "vms/vm1")
    domain = Domain("vm1", systems)
    domain.define()
    domain.start_on(first)
    for system in systems:
        system.begin_power_off()
    for system in systems:
        system.wait_for_power_off()
    domain.wait_for_end(first)
    for system in systems:
        system.boot()
    wait_until_whole(systems)
    wait_until("libvirt responds", lambda: first.run("virsh", "version"))
    domain.start_on(first)
