"""A dead host is noticed quickly. A stalled host, packet loss and a short outage of the switch are not death."""

import re
import time

import pytest
from harness.ceph import admit_to_hosts
from harness.commands import Command
from harness.disks import Fio
from harness.processes import wait_until

pytestmark = pytest.mark.long

NBD = ("--ioengine=nbd", "--uri=nbd://127.0.0.1/rbd/vm")
DEAD = "no packets from its host"


@pytest.fixture
def cluster(hosts):
    """Three hosts with the image `vm`. The first has the leading monitor."""
    hosts.start()
    hosts[0].nacre("rbd", "create", "--size", "64M", "vm")
    leader = hosts[0].nacre.json("quorum_status")["quorum_leader_name"]
    return sorted(hosts, key=lambda host: not (host.path / f"mon.{leader}").exists())


def start_load(host, *options):
    fio = Fio(host.run, "--rw=randrw", "--bs=4k", "--size=64M", "--verify=crc32c", "--verify_backlog=64", *options)
    wait_until("fio has written", lambda: "rbd_data" in host.nacre("rados", "-p", "rbd", "ls"))
    return fio


def longest_pause(fio):
    job = fio.finish()
    pause = max(job[kind]["lat_ns"]["max"] for kind in ("read", "write")) / 1e9
    print(f"the longest pause: {pause:.2f} s")
    return pause


def marked_down(host):
    return [line for line in host.nacre("log", "last", 1000).splitlines() if "is marked down" in line]


def outlast_startup_leases(check_times):
    """An OSD that has just started assumes that it has granted leases of 5 s."""
    if check_times:
        time.sleep(5)


@pytest.mark.timed
@pytest.mark.parametrize(("role", "loss"), [("leader", "power"), ("leader", "cable"), ("follower", "power")])
def test_dead_host_costs_three_seconds(cluster, check_times, role, loss):
    victim, client = cluster[role != "leader"], cluster[2]
    fio = start_load(client, *NBD)
    outlast_startup_leases(check_times)
    victim.disconnect()
    if loss == "power":
        victim.process.kill()
    (line,) = wait_until("the OSD is down", lambda: marked_down(client))
    assert DEAD in line
    assert longest_pause(fio) <= 3 or not check_times
    victim.reconnect()
    if loss == "power":
        victim.up()
    client.wait_until_healthy()


@pytest.mark.timed
def test_cephs_client_continues_without_its_monitor(cluster, hosts, workspace, check_times):
    conf = admit_to_hosts(cluster[0], workspace, [], {"vms": ("mon", "profile rbd", "osd", "profile rbd")})
    cluster[0].write_image("rbd/vm", b"x" * (64 << 20))
    machine = hosts.add()
    run = Command(workspace, *machine.run.words, env={"CEPH_CONF": conf, "CEPH_ARGS": "--rbd_cache=false"})
    # Mostly single reads: so only the dead OSD has a request of this client.
    engine = ("--ioengine=rbd", "--clientname=vms", "--pool=rbd", "--rbdname=vm")
    fio = Fio(run, *engine, "--rw=randrw", "--rwmixread=90", "--bs=4k")
    wait_until("librbd has the lock", lambda: machine.address in cluster[0].nacre("rbd", "lock", "ls", "vm"))
    monitor = re.search(r"(\S+):(3300|6789)\b", machine.run("ss", "-tn", "state", "established"))[1]
    victim, client, _ = sorted(cluster, key=lambda host: host.address != monitor)
    outlast_startup_leases(check_times)
    victim.disconnect()
    wait_until("the OSD is down", lambda: marked_down(client))
    assert longest_pause(fio) <= 3 or not check_times
    victim.reconnect()


def test_rejecting_firewall_does_not_prove_death(cluster):
    """Otherwise nobody would wait for the leases of the OSD behind it."""
    client, victim, _ = cluster
    fio = start_load(client, *NBD)
    victim.run("nft", "add table inet wall; add chain inet wall input { type filter hook input priority 0; }")
    victim.run("sysctl", "net.ipv4.icmp_ratelimit=0")
    victim.run("nft", "add rule inet wall input iifname eth0 reject")
    (line,) = wait_until("the OSD is down", lambda: marked_down(client))
    victim.run("nft", "delete table inet wall")
    assert " get no " in line or "its port refuses" in line
    fio.finish()


def test_stalled_host_is_not_taken_for_dead(cluster):
    client, victim, _ = cluster
    # These writes close the windows of the stalled process.
    fio = start_load(client, *NBD, "--bs=1M", "--iodepth=32", "--verify=0")
    victim.process.freeze()
    (line,) = wait_until("the OSD is down", lambda: marked_down(client))
    victim.process.resume()
    assert "no heartbeats" in line
    fio.finish()


@pytest.mark.timed
def test_outage_of_the_switch_costs_little_more_than_its_time(cluster, hosts, check_times):
    client = cluster[2]
    fio = start_load(client, *NBD)
    hosts.set_forwarding(False)
    # TCP's own next attempt would be after more than 6 s.
    time.sleep(3.4)
    hosts.set_forwarding(True)
    client.wait_until_healthy()
    assert longest_pause(fio) <= 4.5 or not check_times
    assert not marked_down(client) or not check_times


def test_setting_lets_a_host_be_silent_for_longer(cluster):
    client, victim, _ = cluster
    client.nacre("config", "set", "global", "dead_host_timeout", 10)
    fio = start_load(client, *NBD)
    victim.disconnect()
    time.sleep(3)
    victim.reconnect()
    fio.finish()
    assert not marked_down(client)


@pytest.mark.soak("hosts")
def test_packet_loss_is_not_taken_for_death(cluster):
    victim, _, client = cluster
    fio = start_load(client, *NBD)
    victim.run("nft", "add table inet loss")
    for hook, side in ("input", "iifname"), ("output", "oifname"):
        victim.run("nft", f"add chain inet loss {hook} {{ type filter hook {hook} priority 0; }}")
        victim.run("nft", f"add rule inet loss {hook} {side} eth0 numgen random mod 100 < 5 drop")
    time.sleep(60)
    victim.run("nft", "delete table inet loss")
    fio.finish()
    assert not [line for line in marked_down(client) if DEAD in line or "monitor broke" in line]
