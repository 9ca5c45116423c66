"""One cable, one firewall rule or one wrong address stops nobody else."""

import re
import socket
import time

import nbd
import pytest
from harness.faults import Firewalls, PacketLoss
from harness.host_clusters import NacreHosts
from harness.processes import wait_until
from harness.single_writer import SingleWriter

pytestmark = pytest.mark.long


@pytest.fixture
def cluster(hosts):
    """Three hosts, each with an image of its name. The first has the leading monitor."""
    hosts.start()
    for host in hosts:
        hosts[0].nacre("rbd", "create", "--size", "64M", host.name)
    leader = hosts[0].nacre.json("quorum_status")["quorum_leader_name"]
    return sorted(hosts, key=lambda host: not (host.path / f"mon.{leader}").exists())


def start_writers(hosts, check_times):
    writers = [SingleWriter(host.run, f"nbd://127.0.0.1/rbd/{host.name}") for host in hosts]
    if check_times:
        # An OSD that has just started assumes that it has granted leases of 5 s.
        time.sleep(5)
    return writers


def marked_down(host):
    return [line for line in host.nacre("log", "last", 1000).splitlines() if "is marked down" in line]


def wait_for_health(host, text):
    wait_until(f"health says '{text}'", lambda: text in host.nacre("health", "detail"))


def check_pauses(writers, start, limit, check_times):
    for writer in writers:
        wait_until("the client writes steadily", lambda writer=writer: writer.is_steady(start, 3))
        writer.finish()
    pauses = [writer.time_in_pauses(start) for writer in writers]
    print("pauses:", pauses)
    assert max(pauses) <= limit or not check_times


@pytest.mark.timed
@pytest.mark.parametrize("how", ["icmpx port-unreachable", "tcp reset"])
def test_rejected_host_goes_down_alone(cluster, check_times, how):
    *others, victim = cluster
    writers, firewalls, start = start_writers(others, check_times), Firewalls(), time.monotonic()
    firewalls.reject(victim, others, how)
    wait_for_health(others[0], "check the link, the firewalls")
    check_pauses(writers, start, 3, check_times)
    (line,) = marked_down(others[0])
    assert ": it" in line and f"on {victim.name}" in others[0].nacre("health", "detail")
    firewalls.heal()
    victim.wait_until_healthy()


def test_rejected_host_stays_down_when_it_restarts(cluster):
    *others, victim = cluster
    firewalls = Firewalls()
    firewalls.reject(victim, others, "tcp reset")
    wait_until("the OSD is down", lambda: marked_down(others[0]))
    victim.process.kill()
    wait_until("its reports have expired", lambda: "are refused" not in others[0].nacre("health", "detail"))
    victim.up(wait=False)
    wait_for_health(others[0], "are refused")
    firewalls.heal()
    others[0].wait_until_healthy()
    assert len(marked_down(others[0])) == 1


@pytest.mark.timed
@pytest.mark.parametrize("near", [0, 1], ids=["at the leader", "between followers"])
def test_every_host_is_served_without_one_cable(cluster, hosts, workspace, check_times, near):
    loss, between = PacketLoss(workspace, hosts), cluster[1 - near]
    writers, start = start_writers(cluster, check_times), time.monotonic()
    loss.start(cluster[near], cluster[2], 100)
    wait_for_health(between, "gets no packets from the hosts of")
    check_pauses(writers, start, 5, check_times)
    assert len(marked_down(between)) == 1
    loss.heal()
    between.wait_until_healthy()


@pytest.mark.timed
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_wrong_mtu_stops_only_its_host(cluster, hosts, workspace, check_times, role):
    victim, *others = cluster if role == "leader" else reversed(cluster)
    loss, writers, start = PacketLoss(workspace, hosts), start_writers(others, check_times), time.monotonic()
    loss.drop_large(victim)
    wait_for_health(others[0], "the same MTU")
    check_pauses(writers, start, 10, check_times)
    loss.heal()
    victim.wait_until_healthy()
    assert len(marked_down(others[0])) == 1


@pytest.mark.timed
@pytest.mark.parametrize("fault", ["cable", "host"])
def test_fault_of_the_public_network_alone_pauses_once(hosts, workspace, check_times, fault):
    first, second, third = hosts
    hosts.add_second_network()
    network = ("--cluster-network", "10.77.2.0/24")
    first.up("--mon-listen", first.address, "--osds", 1, *network)
    for host in second, third:
        host.join(first, *network)
    first.wait_for_quorum(3)
    first.wait_until_healthy()
    for host in hosts:
        first.nacre("rbd", "create", "--size", "64M", host.name)
    loss, served = PacketLoss(workspace, hosts), list(hosts) if fault == "cable" else [first, second]
    writers, start = start_writers(served, check_times), time.monotonic()
    for near in [second] if fault == "cable" else served:
        loss.start(near, third, 100)
    wait_for_health(first, "cannot be reached from" if fault == "cable" else "OSD_DOWN")
    check_pauses(writers, start, 7, check_times)
    assert ["on the public network" in line for line in marked_down(first)] == [True] * (fault == "host")
    loss.heal()
    first.wait_until_healthy()


def test_duplicate_address_causes_no_old_read(cluster, hosts):
    client, _, victim = cluster
    client.nacre("rbd", "create", "--size", "64M", "--image-shared", "shared")
    writer, reader = nbd.NBD(), nbd.NBD()
    for host, handle in (client, writer), (victim, reader):
        with host.entered():
            handle.connect_uri("nbd://127.0.0.1/rbd/shared")
    offsets = range(0, 64 << 20, 4 << 20)
    for offset in offsets:
        writer.pwrite(b"old", offset)
        assert reader.pread(3, offset) == b"old"

    twin = hosts.add()
    twin.remove_address()
    twin.add_address(victim.address)
    victim.disconnect()
    for host in cluster[:2]:
        host.ip("neigh", "flush", "all")
    reads = []
    for offset in offsets:
        writer.pwrite(b"new", offset)
        buffer = nbd.Buffer(3)
        reads.append((buffer, reader.aio_pread(buffer, offset)))
    (line,) = marked_down(client)
    assert "has ended" not in line and "it stopped" not in line

    twin.remove_address()
    victim.reconnect()
    for host in cluster:
        host.ip("neigh", "flush", "all")
    for buffer, request in reads:
        while not reader.aio_command_completed(request):
            reader.poll(-1)
        assert buffer.to_bytearray() == b"new"


@pytest.mark.timed
def test_killed_osd_needs_no_lease_to_end(workspace, check_times):
    cluster = NacreHosts(workspace, slow_disks=())
    cluster.start()
    cluster.create_filled_image("vm", 16)
    writer = SingleWriter(cluster.on(cluster.client), cluster.uri("vm"))
    start = time.monotonic()
    cluster.daemons["osd.0"].kill()
    wait_until("the OSD is down", lambda: marked_down(cluster.client))
    writer.wait_for_progress()
    writer.finish()
    print("pause:", writer.longest_pause(start))
    assert writer.longest_pause(start) < 0.5 or not check_times
    cluster.stop()


def test_gateway_serves_again_after_its_address_was_blocked(cluster):
    admin, victim, _ = cluster
    victim.write_image(f"rbd/{victim.name}", b"x" * 4096)
    writer = SingleWriter(victim.run, f"nbd://127.0.0.1/rbd/{victim.name}")
    admin.nacre("osd", "blocklist", "add", victim.address)
    assert writer.process.wait() != 0
    wait_for_health(admin, "its address is on the blocklist")
    admin.nacre("osd", "blocklist", "rm", victim.address)
    wait_until(
        "it serves",
        lambda: victim.run.succeeds("qemu-io", "-fraw", "-cwrite 0 4k", f"nbd://127.0.0.1/rbd/{victim.name}"),
    )
    admin.wait_until_healthy()


def test_health_names_a_client_whose_session_was_blocklisted(cluster):
    admin, victim, _ = cluster
    handle = nbd.NBD()
    with victim.entered():
        handle.connect_uri(f"nbd://127.0.0.1/rbd/{victim.name}")
    handle.pwrite(b"x", 0)
    owner = re.search(r"client\.[0-9a-f]+\b", admin.nacre("rbd", "lock", "ls", victim.name))[0]
    admin.nacre("osd", "blocklist", "add", owner)
    wait_for_health(admin, f"rbd/{victim.name}, whose session was blocklisted")


def test_spare_monitor_takes_the_vote_of_a_host_that_is_out(cluster, hosts):
    admin, victim, _ = cluster
    spare = hosts.add()
    spare.join(admin)
    admin.nacre("config", "set", "mon", "mon_osd_down_out_interval", 1)
    victim.process.kill()
    wait_until("the spare votes", lambda: spare.name in admin.voters())
    assert len(admin.voters()) == 3 and "MON_DOWN" not in admin.nacre("health", "detail")


def test_join_takes_the_port_of_the_first_monitor_or_fails(hosts):
    first, second, third = hosts
    first.up("--mon-listen", f"{first.address}:6790", "--osds", 1)
    second.join(first)
    with third.entered(), socket.create_server((third.address, 6790)):
        third.up("--join", first.invite(), wait=False)
        assert third.process.wait() != 0 and "monitor cannot start" in third.process.output
    third.join(first)
    first.wait_for_quorum(3)
    assert first.nacre("mon", "dump").count(":6790") == 3
    for name in first.voters()[1:]:
        first.nacre("mon", "rm", name)
    wait_for_health(first, "MON_NO_REDUNDANCY")
