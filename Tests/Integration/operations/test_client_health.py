"""Health shows what clients get, and names the cause."""

import pytest
from botocore.exceptions import BotoCoreError
from harness import truth
from harness.connections import Connection
from harness.images import Images
from harness.processes import wait_until
from harness.s3 import S3Gateway


def details(nacre, check):
    found = nacre.json("health", "detail")["checks"].get(check, {"detail": []})
    return "\n".join(detail["message"] for detail in found["detail"])


def start_with_two_networks(hosts):
    first, second, third = hosts
    hosts.add_second_network()
    network = ("--cluster-network", "10.77.2.0/24")
    first.up("--mon-listen", first.address, "--osds", 1, *network)
    second.join(first, *network)
    third.join(second, *network)
    third.wait_for_quorum(3)
    first.wait_until_healthy()


def is_on_three_hosts(nacre):
    pgs = nacre.json("pg", "dump")["pg_stats"]
    return all(pg["state"] == "active+clean" and len(pg["acting"]) == 3 for pg in pgs)


def drop(host, rule):
    host.run("nft", "add table inet fault; add chain inet fault input { type filter hook input priority 0; }")
    host.run("nft", f"add rule inet fault input {rule} drop")


def repair(host):
    host.run("nft", "delete table inet fault")


@pytest.mark.long
@pytest.mark.waits
def test_closed_public_port_is_named_and_machines_continue(hosts):
    first, _, third = hosts
    start_with_two_networks(hosts)
    first.nacre("rbd", "create", "--size", "16M", "--object-size", "256K", "vm")
    drop(third, "iif eth0 tcp dport 6800-7568")
    writer = first.run.spawn("writer", "qemu-io", "-f", "raw", "-c", "write 0 16M", "nbd://127.0.0.1/rbd/vm")
    wait_until(
        "OSDs notice it",
        lambda: "osd.2 at 10.77.1.3:6800 (public network)" in details(first.nacre, "OSD_NETWORK_FAULT"),
    )
    # The OSD hands its PGs to other primaries.
    assert writer.wait() == 0 and "wrote 16777216/16777216" in writer.output
    repair(third)
    first.wait_until_healthy()


@pytest.mark.long
@pytest.mark.waits
def test_loss_of_large_packets_and_of_the_cluster_network_is_named(hosts):
    first, _, third = hosts
    start_with_two_networks(hosts)
    wait_until("peering has ended", lambda: is_on_three_hosts(first.nacre))
    drop(third, "iif eth1 meta length gt 1200")
    found = wait_until("idle OSDs notice it", lambda: details(first.nacre, "OSD_NETWORK_FAULT"))
    # Some heartbeats fill a packet, so the OSD is marked down.
    assert found.startswith("osd.2") and "MTU" in found and "OSD_DOWN" in first.nacre("health", "detail")
    repair(third)
    first.wait_until_healthy()
    drop(third, "iif eth1")
    wait_until("the network is named", lambda: "cluster network (10.77.2.3:6800)" in details(first.nacre, "OSD_DOWN"))
    repair(third)
    first.wait_until_healthy()


@pytest.mark.long
@pytest.mark.waits
def test_rule_of_the_harness_notices_a_wait_under_a_muted_check(own_cluster, workspace, monkeypatch):
    cluster = own_cluster()
    Images(cluster, "rbd", workspace).create("disk")
    client = Connection(workspace, cluster.gateways["nbd"], "disk")
    assert client.write(1) == "ok"
    cluster.nacre("osd", "pause")
    request = client.start_write(2)
    wait_until("health says so", lambda: "nacre osd unpause" in details(cluster.nacre, "CLIENT_REQUESTS_WAIT"))
    for check in cluster.health_checks():
        cluster.nacre("health", "mute", check, "--sticky")
    monkeypatch.setitem(truth.WAIT_LIMITS, True, 1)
    watched = truth.Request(cluster.gateways["nbd"])
    with pytest.raises(AssertionError, match="under HEALTH_OK"), watched.awaited(is_write=True):
        wait_until("the rule is broken", lambda: watched.violation)
    cluster.nacre("osd", "unpause")
    assert client.finish(request) == "ok"
    wait_until("health is quiet", lambda: not details(cluster.nacre, "CLIENT_REQUESTS_WAIT"))


@pytest.mark.long
@pytest.mark.waits
def test_s3_gateway_is_listed_and_missed(own_cluster, workspace):
    cluster = own_cluster()
    cluster.nacre("config", "set", "mon", "mon_gateway_grace", 20)
    gateway = S3Gateway(cluster)
    wait_until("status lists it", lambda: "s3: 1 running" in cluster.nacre("status"))
    wait_until("it has a record", lambda: gateway.url in cluster.nacre("gateway", "ls"))
    wait_until("its job is listed", lambda: "sweep" in cluster.nacre("service", "ls"))
    gateway.process.freeze()
    wait_until("it is missed", lambda: gateway.url in details(cluster.nacre, "GATEWAY_DOWN"))
    gateway.process.resume()
    cluster.wait_until_healthy()


@pytest.mark.long
def test_internal_error_of_s3_is_shown(own_cluster):
    cluster = own_cluster()
    client = S3Gateway(cluster).client()
    client.create_bucket(Bucket="box")
    client.put_object(Bucket="box", Key="a", Body=bytes(2 << 20))
    for name in cluster.nacre.lines("rados", "-p", "s3.data", "ls"):
        cluster.nacre("rados", "-p", "s3.data", "rm", name)
    with pytest.raises(BotoCoreError):
        client.get_object(Bucket="box", Key="a")["Body"].read()
    wait_until("health shows it", lambda: "is gone" in details(cluster.nacre, "CLIENT_REQUESTS_FAIL"))


def test_pool_with_one_copy_warns(own_cluster):
    cluster = own_cluster()
    cluster.nacre("osd", "pool", "set", "rbd", "size", 1, "--yes-i-really-mean-it")
    assert "'rbd'" in details(cluster.nacre, "POOL_NO_REDUNDANCY")
    cluster.nacre("osd", "pool", "set", "rbd", "size", 3)
    cluster.wait_until_healthy()
