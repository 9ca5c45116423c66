"""Three hosts behind firewalls that allow only the ports of the manual, with a network for replication."""

import errno
import re

import pytest
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until
from harness.workspace import TOP


def documented_ports(network):
    """The ports that the manual's table lists for a network."""
    page = (TOP / "docs/operate/hosts.md").read_text()
    rows = re.findall(r"^\| (\d+)(?: to (\d+))? \| ([^|]*)\|", page, re.MULTILINE)
    return ", ".join(f"{first}-{last or first}" for first, last, where in rows if network in where)


def close_other_ports(host, workspace):
    (workspace / "rules").write_text(f"""table inet firewall {{
        chain input {{
            type filter hook input priority 0; policy drop
            iif lo accept
            ct state established accept
            iif eth0 tcp dport {{ {documented_ports("public")} }} accept
            iif eth1 tcp dport {{ {documented_ports("cluster")} }} accept
            tcp flags syn counter
        }}
    }}""")
    host.run("nft", "-f", workspace / "rules")


@pytest.mark.long
def test_cluster_needs_only_the_documented_ports_and_replicates_on_its_own_network(hosts, workspace):
    first, second, third = hosts
    hosts.add_second_network()
    for host in hosts:
        close_other_ports(host, workspace)
    error = first.nacre.error(
        "up", "--data", first.path, "--cluster-network", "10.9.0.0/24", status=errno.EADDRNOTAVAIL
    )
    assert "10.77.2.1" in error and not first.path.exists()
    network = ("--cluster-network", "10.77.2.0/24")
    first.up("--mon-listen", first.address, "--osds", 1, *network)
    second.join(first, *network)
    third.join(second, *network)
    third.wait_for_quorum(3)
    # A later start remembers the network.
    second.restart()
    first.wait_until_healthy()
    wait_until("the OSD is back", lambda: first.nacre.json("osd", "metadata", 1)[0]["back_addr"] == "10.77.2.2:6800")

    data = random_bytes(16 * MIB)
    first.nacre("rbd", "create", "--size", "16M", "--object-size", "256K", "vm")
    first.write_image("rbd/vm", data)
    assert_same(third.read_image("rbd/vm"), data)
    assert sum(int(host.run("cat", "/sys/class/net/eth1/statistics/rx_bytes")) for host in hosts) > 2 * len(data)
    for host in hosts:
        assert "counter packets 0 " in host.run("nft", "list", "ruleset")
