"""A drill: Nacre replaces Ceph on the three hosts of running machines, and the machines move out again."""

import pytest
from harness.hypervisors.ceph import start_ceph, wait_for_ceph
from harness.hypervisors.hosts import POOL, Hypervisor, create_pool
from harness.hypervisors.libvirt import Domain, define_secret, prepare_hosts
from harness.installation import create_cluster, wait_until_whole
from harness.manual import Page
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("replacing-ceph"), pytest.mark.timeout(3600)]

# Ceph's monitors keep port 3300.
ON_NACRE = {"3300": "6790"}


def start_machines_on_ceph(workspace, systems):
    """The disk of the second machine is a clone."""
    start_ceph(systems)
    systems[0].sh(
        f"ceph osd pool create {POOL} 8",
        f"rbd pool init {POOL}",
        f"ceph auth get-or-create client.vms mon 'profile rbd' osd 'profile rbd pool={POOL}'",
        f"rbd create --size 64M {POOL}/vm1",
        f"rbd create --size 64M {POOL}/template",
        f"qemu-io -f raw -c 'write -P 7 32M 1M' rbd:{POOL}/template",
        f"rbd snap create {POOL}/template@base",
        f"rbd snap protect {POOL}/template@base",
        f"rbd clone {POOL}/template@base {POOL}/vm2",
    )
    prepare_hosts(workspace, systems)
    for system in systems:
        define_secret(system, {"nacre auth": "ceph auth"})
    domains = [Domain(name, systems) for name in ("vm1", "vm2")]
    for domain, system in zip(domains, systems, strict=False):
        domain.define()
        domain.start_on(system)
    return domains


def install_nacre(systems):
    first = systems[0]
    for system in systems:
        system.plug_new("sdb", "2G")
    create_cluster(systems)
    processes = first.processes()
    first.nacre("up", "--setup", "--if-needed", "--mon-listen", first.address, "--osd-disk", "/dev/sdb")
    assert first.processes() == processes
    # libvirt keeps its secret.
    first.sh("ceph auth get client.vms >vms.keyring", "nacre auth import -i vms.keyring")
    create_pool(first)
    conf = first.nacre("config", "generate-minimal-conf")
    assert all(f"{system.address}:6790" in conf for system in systems)


def wait_for_progress(domains):
    for domain in domains:
        domain.wait_for_progress(domain.host)


def move_in(system, domains):
    """One machine after the other stops, while the other one runs."""

    def finish(images):
        return Page("start/from-ceph.md", {"web db": images}).line("Images", "--finish")

    for _ in range(2):
        system.sh(Page("start/from-ceph.md").line("Images", "--rate"))
        wait_for_progress(domains)
    for domain in domains:
        assert "in use" in system.run.refused("sh", "-c", finish(domain.name))
        assert not system.run.succeeds("qemu-img", "info", f"nbd://127.0.0.1/{POOL}/{domain.name}")
        domain.shut_down()
        system.sh(finish(domain.name))
        domain.define(ON_NACRE)
        domain.start_on(domain.host)
        wait_for_progress(domains)
    system.sh(finish("template"))
    assert sorted(system.run.lines("rbd", "ls", POOL)) == ["template.moved", "vm1.moved", "vm2.moved"]
    assert system.nacre.json("rbd", "info", f"{POOL}/vm2")["parent"]["image"] == "template"


def power_off_and_on(systems):
    for system in systems:
        system.cut_power()
    for system in systems:
        system.boot()
    for system in systems:
        wait_until("libvirt responds", lambda system=system: system.run("virsh", "version"))


def move_out(system, domain):
    image = f"{POOL}/{domain.name}"
    domain.shut_down()
    _, lines = Page("start/from-ceph.md", {"vms/db": image}).blocks("Images")
    system.run("bash", "-ec", "\n".join(lines))
    system.nacre("rbd", "rename", image, f"{image}.gone")
    domain.define()
    domain.start_on(domain.host)


def test_machines_move_in_migrate_outlive_a_power_off_and_move_out(workspace, hosts, package):
    first, second, third = systems = [Hypervisor(workspace, host, package) for host in hosts]
    one, two = domains = start_machines_on_ceph(workspace, systems)
    install_nacre(systems)
    wait_for_progress(domains)
    move_in(third, domains)

    for domain, route in (one, (third, first)), (two, (first, second)):
        for system in route:
            domain.migrate(system)

    assert "is in use" in second.nacre.refused("cluster", "stop")
    wait_for_progress(domains)
    for domain in domains:
        domain.shut_down()
    ((stop, start),) = Page("operate/stopping.md").blocks("By command")
    second.sh(stop)
    power_off_and_on(systems)
    third.sh(start)
    wait_until_whole(systems)
    for domain in domains:
        domain.start_on(domain.host)

    wait_for_ceph(systems)
    for domain in domains:
        move_out(third, domain)
    wait_for_progress(domains)
    first.run("qemu-io", "-r", "-f", "raw", "-c", "read -P 7 32M 1M", f"rbd:{POOL}/vm2")
