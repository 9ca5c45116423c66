"""Stretch mode on five hosts: two in each room, and a monitor at a third site."""

import errno
import re
import time

import pytest
from harness.disks import MIB, NBDClient, assert_same, random_bytes
from harness.processes import kill_all, wait_until

pytestmark = pytest.mark.long


def start(hosts):
    """Returns the third site, whose monitor leads, and the hosts of each room."""
    hosts.add()
    hosts.add()
    third, rooms = hosts[0], {"a": hosts[1:3], "b": hosts[3:]}
    assert "TYPE=NAME" in third.nacre.refused("up", "--data", third.path, "--location", "c")
    third.up("--mon-listen", third.address, "--osds", 0, "--location", "datacenter=c")
    for host in rooms["a"]:
        host.join(third, "--location", "datacenter=a")
    for host in rooms["b"]:
        host.join(third)
    assert "nacre host locate" in third.nacre.error("stretch", "enable", status=errno.EINVAL)
    for host in rooms["b"]:
        third.nacre("host", "locate", host.name, "datacenter=b")
    third.wait_for_quorum(5)
    third.wait_until_healthy()
    third.nacre("stretch", "enable")
    third.wait_until_healthy()
    return third, rooms


def states(host):
    return {site["name"]: site["state"] for site in host.nacre.json("stretch", "status")["sites"]}


def filter_traffic(host, others, action):
    addresses = ", ".join(other.address for other in others)
    chain = f"chain input {{ type filter hook input priority 0; ip saddr {{ {addresses} }} {action}; }}"
    host.run("nft", f"table inet rooms {{ {chain}; }}")


def cut(rooms):
    for own, other in ("a", "b"), ("b", "a"):
        for host in rooms[own]:
            filter_traffic(host, rooms[other], "drop")


def reconnect(rooms):
    for host in rooms["a"] + rooms["b"]:
        host.run("nft", "delete table inet rooms")


def test_one_room_goes_on_after_a_cut(hosts, workspace):
    third, rooms = start(hosts)
    (a, _), (b, _) = rooms.values()
    data = random_bytes(16 * MIB)
    for host in a, b:
        host.nacre("rbd", "create", host.name, "--size", "16M")
        host.write_image(host.name, data)
    # The first monitor leads, unless a busy machine has caused an election.
    leader = third.nacre.json("quorum_status")["quorum_leader_name"]
    winner, loser = ("b", "a") if leader in [host.name for host in rooms["b"]] else ("a", "b")
    a, b = rooms[winner][0], rooms[loser][0]

    cut(rooms)
    began = time.monotonic()
    data = data[::-1]
    (workspace / "waiting").write_bytes(data)
    waiting = b.run.spawn("writer", "nbdcopy", "--flush", workspace / "waiting", f"nbd://127.0.0.1/{b.name}")
    a.write_image(a.name, data[:4096])
    print(f"with mon.{leader} as leader, room {winner} has written after {time.monotonic() - began:.1f} s")
    a.write_image(a.name, data)
    wait_until("only one room is down", lambda: states(third) == {winner: "up", loser: "down", "c": "up"})
    assert "STRETCH_ONE_ROOM" in third.nacre.json("health")["checks"]
    assert waiting.is_running

    reconnect(rooms)
    assert waiting.wait() == 0
    third.wait_until_healthy()
    assert_same(b.read_image(a.name), data)
    assert_same(a.read_image(b.name), data)
    third.nacre("stretch", "disable")
    third.wait_until_healthy()


@pytest.mark.soak("failures")
def test_writer_whose_image_is_taken_over_during_a_cut_stays_out(hosts, workspace):
    third, rooms = start(hosts)

    def connect(room, image):
        return NBDClient(workspace, f"nbd://127.0.0.1/{image}", rooms[room][0].run.words)

    # Either room may lose, so each has a writer.
    writers = {}
    for room in rooms:
        third.nacre("rbd", "create", room, "--size", "4M")
        writers[room] = connect(room, image=room)
        assert writers[room].write(1) == "ok"
    cut(rooms)
    (loser,) = wait_until("a room is down", lambda: [room for room in rooms if states(third)[room] == "down"])
    (winner,) = set(rooms) - {loser}
    old, new = writers[loser], connect(winner, image=loser)
    old.start_write(2)
    assert new.read() == 1
    assert new.write(3) == "ok"

    reconnect(rooms)
    assert old.result() == "ESHUTDOWN"
    wait_until("all sites are up", lambda: set(states(third).values()) == {"up"})
    assert old.write(4) == "ESHUTDOWN"
    old.kill()
    again = connect(loser, image=loser)
    assert again.write(5) == "EPERM"
    assert again.read() == new.read() == 3
    assert new.write(6) == writers[winner].write(6) == "ok"


def test_later_hosts_and_pools_survive_the_loss_of_a_room(hosts, workspace):
    third, rooms = start(hosts)
    gateway = hosts.add()
    gateway.join(third, "--osds", 0, "--location", "datacenter=a")
    third.nacre("fs", "volume", "create", "files")
    third.nacre("s3", "user", "create", "user")
    pools = third.nacre.json("osd", "pool", "ls", "detail")
    assert len(pools) == 5 and {(pool["size"], pool["min_size"]) for pool in pools} == {(4, 2)}
    third.wait_until_healthy()

    # Ceph's client must find the primaries.
    data = random_bytes(16 * MIB)
    (workspace / "data").write_bytes(data)
    third.nacre("config", "set", "global", "ceph_clients", "true")
    rbd = gateway.run.extended("rbd", "-c", "/dev/null", "-m", third.address, "--keyring", gateway.path / "keyring")
    rbd("import", "--object-size", "256K", workspace / "data", "vm")
    filter_traffic(gateway, rooms["b"], "counter")

    def remote_bytes():
        return int(re.search(r"bytes (\d+)", gateway.run("nft", "list ruleset"))[1])

    def reads_in_own_room():
        before = remote_bytes()
        assert_same(gateway.read_image("vm"), data)
        print(f"{remote_bytes() - before} bytes came from the other room")
        return remote_bytes() - before < len(data) / 32

    # A replica may not answer just after a write, or while its leases are late.
    wait_until("reads stay in the gateway's room", reads_in_own_room)

    for host in rooms["b"]:
        host.disconnect()
    kill_all([host.process for host in rooms["b"]])
    gateway.write_image("vm", data[::-1])
    assert "nacre stretch abandon b" in third.nacre.error("stretch", "disable", status=errno.EBUSY)
    wait_until("room b is given up", lambda: third.nacre.succeeds("stretch", "abandon", "b", "--yes-i-really-mean-it"))
    third.wait_until_healthy()
    for host in rooms["b"]:
        third.nacre("host", "rm", host.name)
    assert_same(gateway.read_image("vm"), data[::-1])
