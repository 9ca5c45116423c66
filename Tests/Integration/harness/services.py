"""A cluster of containers, in which systemd runs the services of the package."""

from .debian import Container
from .processes import wait_until
from .writers import Machine

SMALL = ("--journal-size", "64M")


def start_cluster(workspace, hosts, package, journal=SMALL):
    """Three hosts with a disk each. `sdb` is the loop device of a host's disk."""
    systems = [Container(workspace, host, package) for host in hosts]
    for system in systems:
        system.sdb = system.plug_new("sdb")
        if not journal:
            (system.root / "etc/default/nacre").write_text("")
        place = ("--mon-listen", system.address) if system is systems[0] else ("--join", systems[0].invite())
        system.nacre("up", "--setup", *journal, *place, "--osd-disk", "/dev/sdb")
        system.systemctl("enable", "--now", "nacre")
    wait_until("three monitors vote", lambda: len(systems[0].nacre.json("quorum_status")["quorum_names"]) == 3)
    systems[0].wait_until_healthy()
    return systems


def start_writer(system):
    system.nacre("rbd", "create", "--size", "16M", system.name)
    return Machine(system.host.run, system.socket, f"rbd/{system.name}")
