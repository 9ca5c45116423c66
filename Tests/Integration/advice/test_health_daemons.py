"""The advice about monitors, gateways and the places of OSDs leads out."""

import uuid

import pytest
from harness.dashboard import Dashboard
from harness.disks import assert_same, wait_until_closed
from harness.health_advice import KEPT, Advice, check_image, renew_pool, store_image
from harness.nvme import Controller, host_nqn, retrying
from harness.processes import wait_until
from harness.webhook import Receiver

pytestmark = pytest.mark.soak("advice")


def start(own_cluster, monitors):
    cluster = own_cluster(monitors, encrypted=False, osd_options=("--busy-poll", 0))
    renew_pool(cluster.nacre)
    store_image(cluster.nacre)
    return cluster


def test_advice_works_for_monitors(own_cluster, workspace):
    cluster = start(own_cluster, 3)
    nacre = cluster.nacre

    def start_new(daemon, name):
        place = ("--data", daemon, "--listen", address := workspace.address(), "--join", cluster.monitors["a"])
        cluster.start_daemon(daemon, "mon", "--name", name, *place)
        wait_until("the others know it", lambda: address in nacre("mon", "dump"))

    cluster.kill("mon.c")
    advice = Advice(nacre, "MON_DOWN")
    advice.run("mon rm", name=advice.find(r"mon\.(\w+) at"))
    advice.wait_for_end()

    advice = Advice(nacre, "MON_EVEN")
    start_new("mon.d", "d")
    wait_until("it has all epochs", lambda: nacre.succeeds(*advice.words("mon add", name="d")))
    advice.wait_for_end()

    cluster.kill("mon.b")
    down = Advice(nacre, "MON_DOWN", "mon.b")
    start_new("mon.copy", "b")
    copy = Advice(nacre, "MON_COPY")
    copy.run("mon add")
    copy.wait_for_end()
    down.wait_for_end()

    nacre("mon", "rm", "d")
    Advice(nacre, "MON_EVEN").run("mon rm", name="b")
    cluster.wait_until_healthy()
    check_image(nacre)


@pytest.mark.parametrize("monitors", [1, 3])
def test_advice_works_for_number_of_groups(own_cluster, monitors):
    """Automatic pg_num needs several monitors."""
    cluster = start(own_cluster, monitors)
    nacre, pool = cluster.nacre, cluster.nacre.extended("osd", "pool")
    nacre("config", "set", "mon", "mon_rebalance_interval", 1)
    for check, count in ("POOL_TOO_MANY_PGS", 2), ("POOL_TOO_FEW_PGS", 8):
        pool("set", "rbd", "pg_autoscale_mode", "warn")
        pool("set", "rbd", "pg_num_max", count)
        advice = Advice(nacre, check)
        number = {"number": advice.find(r"should have (\d+)")} if monitors == 1 else {}
        advice.run("osd pool set", pool=advice.find("pool '(.+)'"), **number)
        advice.wait_for_end()
        wait_until("the pool has that many", lambda count=count: len(nacre.json("pg", "ls")["pg_stats"]) == count)
        cluster.wait_until_healthy()
        check_image(nacre)


def test_advice_works_for_gateways(own_cluster, workspace):
    cluster = start(own_cluster, 1)
    nacre, keyring = cluster.nacre, workspace / "gateway.keyring"
    cluster.stop("nbd")
    cluster.enable_auth()
    nacre("config", "set", "mon", "mon_gateway_grace", 20)
    nacre("auth", "get-or-create", "client.gateway", "mon", "profile rbd", "osd", "profile rbd", "-o", keyring)
    cluster.start_gateway("nbd", "--id", "gateway", "--keyring", keyring)
    wait_until("it has reported", lambda: cluster.gateways["nbd"] in nacre("gateway", "ls"))
    nacre("auth", "rotate", "client.gateway")
    cluster.restart("mon.a")
    advice = Advice(nacre, "GATEWAY_REFUSED")
    advice.run("auth get", entity=advice.find(r"the key of (\S+)"), keyring=keyring)
    advice.wait_for_end()
    assert_same(cluster.read_image("rbd/kept"), KEPT)

    cluster.kill("nbd")
    advice = Advice(nacre, "GATEWAY_DOWN")
    advice.run("gateway rm", name=advice.find(r"gateway (\S+) at"))
    cluster.wait_until_healthy()
    check_image(nacre)


def test_advice_works_for_copies_on_one_machine(hosts):
    first, *others = hosts
    nacre, options = first.nacre, ("--osds", 3, "--busy-poll", 0)
    first.up("--mon-listen", first.address, *options)
    renew_pool(nacre, 8)
    nacre("osd", "erasure-code-profile", "set", "small", "k=2", "m=1")
    nacre("osd", "pool", "create", "coded", 4, 4, "erasure", "small")
    store_image(nacre, "rbd/kept", "--data-pool", "coded")
    for host in others:
        host.join(first, *options)

    advice = Advice(nacre, "POOL_SHARDS_SHARE_HOST")
    advice.run("osd crush rule create-erasure", rule="spread", profile="small")
    advice.run("osd pool set", pool=advice.find("pool '(.+)'"), rule="spread")
    first.wait_until_healthy()
    for group in nacre.json("pg", "ls", "--pool", "coded")["pg_stats"]:
        assert sorted(osd // 3 for osd in group["up"]) == [0, 1, 2]

    nacre("osd", "crush", "move", "osd.0", "host=shelf", "root=default")
    advice = Advice(nacre, "OSD_SHARED_MACHINE")
    advice.run("osd crush move", n=advice.find(r"osd\.(\d+) of host shelf"), name=first.name)
    first.wait_until_healthy()
    check_image(nacre)


def test_advice_works_for_nvme_hosts_without_gateway(own_cluster, workspace):
    cluster = own_cluster()
    cluster.start_gateway("nvme", "--nvme-listen", workspace.address())
    cluster.create_pool("rbd")
    cluster.create_image("disk")
    cluster.rbd("snap", "create", "disk@s")
    cluster.rbd("attachment", "add", "--nvme", "nqn.2020-01.org.example:a", "disk@s")
    assert "NVME_NO_GATEWAY" not in cluster.health_checks()
    cluster.stop("nvme")
    advice = Advice(cluster.nacre, "NVME_NO_GATEWAY")
    host = advice.find(r"(nqn\S+) has")
    advice.run("nvme prune", host=host)
    assert "NVME_NO_GATEWAY" in cluster.health_checks()
    cluster.rbd("snap", "rm", "disk@s")
    advice.run("nvme prune", host=host)
    assert "NVME_NO_GATEWAY" not in cluster.health_checks()


def test_advice_works_for_nvme_host_without_the_key_that_all_gateways_require(own_cluster, workspace):
    cluster, host = own_cluster(), "nqn.2020-01.org.example:a"
    # The public address makes it require TLS. Nothing connects there.
    cluster.start_gateway("nvme", "--nvme-listen", workspace.address(), "--nvme-public-addr", "192.0.2.1")
    cluster.create_pool("rbd")
    cluster.create_image("disk")
    cluster.nacre("nvme", "key", "create", host)
    cluster.rbd("attachment", "add", "--nvme", host, "disk")
    cluster.nacre("nvme", "key", "rm", host, "--yes-i-really-mean-it")
    wait_until("health warns", lambda: "no key, but all gateways require TLS" in cluster.nacre("health", "detail"))
    cluster.nacre("nvme", "key", "create", host, "--yes-i-really-mean-it")
    assert "NVME_NO_GATEWAY" not in cluster.health_checks()


def test_advice_works_for_two_machines_with_one_nqn(own_cluster, workspace):
    cluster, address, host = own_cluster(), workspace.address(), host_nqn(1)
    cluster.start_gateway("nvme", "--nvme-listen", address)
    cluster.create_pool("rbd")
    cluster.create_image("disk")
    subsystem = cluster.rbd.json("attachment", "add", "--nvme", host, "disk")["nvme"]["disks"][0]["subsystem"]
    ids = [uuid.UUID(int=number) for number in (1, 2)]
    machines = [Controller(workspace, address, subsystem, host, host_id=each) for each in ids]
    for machine in machines * 2 + machines[:1]:
        retrying(lambda machine=machine: machine.write(0, bytes(4096)))
    advice = Advice(cluster.nacre, "NVME_HOST_SHARED", "rbd/disk")
    assert "two machines may have one NQN" in cluster.nacre("log", "last")
    advice.run("rbd attachment add", nqn=host, id=ids[1], image="disk")
    advice.wait_for_end()


def test_advice_works_for_interrupted_rollback(own_cluster, workspace):
    cluster = own_cluster()
    nacre = cluster.nacre
    nacre("osd", "pool", "create", "single", 8, "--size", 1, "--yes-i-really-mean-it")
    store_image(nacre, "rbd/kept", "--data-pool", "single")
    cluster.rbd("snap", "create", "kept@good")
    cluster.write_image("kept", bytes(4096))
    wait_until_closed(cluster.rbd, "kept")
    cluster.stop("osd.0")
    command = cluster.rbd.spawn("rollback", "snap", "rollback", "kept@good")
    wait_until("it has begun", lambda: "rollback" in cluster.rbd.json("info", "kept"))
    command.kill()
    cluster.start_again()
    for text in (
        *(cluster.rbd(each, "kept") for each in ("info", "status")),
        cluster.rbd.error("migration", "prepare", "kept", "moved"),
        *(
            cluster.rbd.error("snap", *each)
            for each in (("create", "kept@new"), ("rm", "kept@good"), ("purge", "kept"))
        ),
    ):
        assert "rbd snap rollback rbd/kept@good" in text
    advice = Advice(nacre, "ROLLBACK_INTERRUPTED", timeout=180)
    advice.run("rbd snap rollback")
    check_image(nacre)
    advice.wait_for_end()


def test_advice_works_for_refusing_webhook(own_cluster, workspace):
    nacre, working = own_cluster(1, osds=0).nacre, Receiver(workspace)
    nacre("webhook", "set", "-i", Receiver(workspace, statuses=(404,)).file)
    advice = Advice(nacre, "WEBHOOK_FAILING")
    assert "HTTP status 404" in advice.run("webhook status")
    advice.run("webhook set", file=working.file)
    working.wait_for("HEALTH_")
    advice.wait_for_end()


def test_advice_works_for_expiring_certificate(own_cluster):
    dashboard = Dashboard(own_cluster(1, osds=0))
    dashboard.use_aged_certificate()
    advice = Advice(dashboard.cluster.nacre, "DASHBOARD_CERTIFICATE")
    advice.run("dashboard renew")
    advice.wait_for_end()
