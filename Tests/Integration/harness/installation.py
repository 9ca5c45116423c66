"""Sets containers up with the commands of docs/start/three-hosts.md."""

from .health import wait_for_health_ok
from .manual import Page
from .processes import wait_until


def create_cluster(systems):
    """Each system needs an empty /dev/sdb."""
    first, *others = systems
    _, creation, _, _ = Page("start/three-hosts.md", {"10.0.0.1": first.address}).blocks("")
    first.sh(*creation)
    for system in others:
        join(system, first)
    wait_until_whole(systems)


def join(system, member):
    _, _, joining, _ = Page("start/three-hosts.md", {"TOKEN": member.invite()}).blocks("")
    system.sh(*joining)


def wait_until_whole(systems):
    """The cluster is healthy, and consists of these systems, each with an OSD and a vote."""
    nacre = systems[0].nacre
    wait_until("all monitors vote", lambda: len(nacre.json("quorum_status")["quorum_names"]) == len(systems))
    for system in systems:
        wait_for_health_ok(system.nacre)
    hosts = {
        host["host"]: (host["state"], len(host["osds"]), len(host["monitors"])) for host in nacre.json("host", "ls")
    }
    assert hosts == {system.name: ("up", 1, 1) for system in systems}
