"""The advice in errors about monitors, OSDs and hosts leads out."""

import re
import shutil

import pytest
from harness.commands import Command
from harness.erasure import CHUNK, ErasurePool
from harness.error_advice import eventual_refusal, follow, printed, recommended
from harness.images import Images
from harness.osd_disks import corrupt
from harness.processes import wait_until
from harness.repairs import OBJECT, Disk, destroy, stop_osds
from harness.single_host import SingleHost
from harness.workspace import NACRE, SMALL_JOURNAL

pytestmark = pytest.mark.soak("advice")

QUIET = ("--busy-poll", 0)


def store_object(nacre, workspace):
    (workspace / "object").write_text("kept")
    nacre("rados", "-p", "rbd", "put", "object", workspace / "object")


def check_object(nacre):
    assert nacre("rados", "-p", "rbd", "get", "object", "-") == "kept"


def test_advice_works_for_silent_monitors(workspace):
    host = SingleHost(workspace, *QUIET)
    message = host.nacre.refused("status", "--connect-timeout", 1)
    monitor = host.nacre.spawn("mon", *recommended(message, "mon", "--data", "mon", "--listen", host.monitor))
    monitor.wait_for_output("^ready")
    host.nacre("status")
    monitor.stop()
    assert recommended(message, "up") == ["up"]
    host.up()
    host.nacre("status")
    host.process.stop()


def test_advice_works_for_last_monitor(own_cluster, workspace):
    cluster = own_cluster(monitors=1, osds=0, encrypted=False)
    cluster.stop("nbd")
    nacre, address = cluster.nacre, workspace.address()
    add = recommended(nacre.refused("mon", "rm", "a"), "mon add", "b")
    start = recommended(nacre.refused(*add), "mon", cluster.path / "mon.b", cluster.monitors["a"])
    cluster.start_daemon("mon.b", *start, "--listen", address)
    cluster.env["NACRE_MON"] += f",{address}"
    wait_until("the new monitor votes", lambda: nacre.succeeds(*add))
    nacre("mon", "rm", "a")
    cluster.kill("mon.a")
    wait_until("it is alone", lambda: nacre.json("quorum_status")["quorum_names"] == ["b"])


def test_keys_are_introduced(own_cluster, workspace):
    cluster = own_cluster(encrypted=False)
    nacre, keyring = cluster.nacre, workspace / "keyring"
    cluster.stop("nbd", "osd.2")
    nacre("auth", "get-or-create", "client.admin", "mon", "allow r")
    enable = recommended(nacre.refused("auth", "invite"), "auth enable", "--keyring", keyring)
    follow(nacre, nacre.refused(*enable), "auth caps")
    message = printed(nacre, *enable)
    cluster.env["NACRE_KEYRING"] = keyring
    assert "auth enable" not in nacre.attempt("auth", "invite").stderr
    follow(nacre, message, "auth get", cluster.path / "osd.2")
    cluster.start_again("osd.2")

    keyring.chmod(0o644)
    follow(Command(workspace), printed(nacre, "status"), "chmod")
    assert "chmod" not in printed(nacre, "status")

    key = ("client.vms", "mon", "allow r", "-o", "vms.keyring")
    nacre("auth", "get-or-create", *key)
    nacre("auth", "rm", "client.vms")
    status = nacre.extended("status", "--id", "vms", "--keyring", "vms.keyring")
    follow(nacre, status.refused(), "auth get-or-create", *key)
    status()


def test_dead_osd_is_replaced(own_cluster, workspace):
    cluster = own_cluster(encrypted=False)
    nacre = cluster.nacre
    store_object(nacre, workspace)
    start = recommended(nacre.refused("osd", "create"), "osd", cluster.path / "osd.3")
    cluster.start_daemon("osd.3", *start, *SMALL_JOURNAL)
    cluster.wait_until_healthy()
    cluster.stop("osd.0")
    question = recommended(nacre.refused("osd", "destroy", 0), "osd safe-to-destroy")
    follow(nacre, eventual_refusal(nacre, "osd out", *question), "osd out")
    wait_until("the OSD can be destroyed", lambda: nacre.succeeds(*question))
    nacre("osd", "purge", 0)
    check_object(nacre)


def test_unavailable_pool_is_deleted(own_cluster):
    cluster = own_cluster()
    cluster.nacre("osd", "pool", "create", "lost", 1)
    cluster.nacre("osd", "pool", "application", "enable", "lost", "rbd")
    cluster.wait_until_healthy()
    cluster.stop("osd.1", "osd.2")
    arguments = ("lost", "lost", "--yes-i-really-really-mean-it")
    message = cluster.nacre.refused("osd", "pool", "delete", *arguments)
    follow(cluster.nacre, message, "osd pool delete", *arguments, re.search(r"add (--\S+)", message)[1])
    assert "lost" not in cluster.nacre.lines("osd", "pool", "ls")


@pytest.mark.parametrize("command", ["osd balance", "balancer on"])
def test_advice_works_for_uneven_data(own_cluster, command):
    nacre = own_cluster().nacre
    nacre("balancer", "off")
    nacre("config", "set", "mon", "mon_rebalance_interval", 1)
    nacre("osd", "pool", "set", "rbd", "size", 2)
    follow(nacre, nacre.json("balancer", "status")["optimize_result"], command)
    wait_until("the data is even", lambda: nacre.json("balancer", "status")["no_optimization_needed"])


def test_advice_works_for_older_version_on_another_osd(own_cluster, workspace):
    cluster = own_cluster()
    nacre = cluster.nacre
    nacre("osd", "pool", "delete", "rbd", "rbd", "--yes-i-really-really-mean-it")
    cluster.create_pool("rbd", groups=1)

    def group():
        return nacre.json("pg", "ls")["pg_stats"][0]

    store_object(nacre, workspace)
    stop_osds(cluster, 2)
    nacre("rados", "-p", "rbd", "truncate", "object", 1)
    nacre("osd", "set", "norecover")
    cluster.start_again()
    wait_until("osd.2 has the log", lambda: group()["state"] == "active+recovering+degraded")
    destroy(cluster, 0, 1)
    for osd in 0, 1:
        cluster.start_osd(osd)
    nacre("osd", "unset", "norecover")
    nacre("osd", "primary-affinity", 2, 0)
    wait_until("another OSD leads", lambda: "unfound" in group()["state"] and cluster.primary("rbd", "object") != 2)

    def revert_until(text):
        def attempt():
            result = nacre.attempt("pg", "mark-unfound-lost", group()["pgid"], "revert")
            return re.search(f".*{text}.*", result.stdout + result.stderr)

        return wait_until(f"the revert says '{text}'", attempt)[0]

    message = revert_until("newest older version")
    assert "osd.2" in follow(nacre, message, "pg list-unfound")
    for osd in cluster.osds:
        follow(nacre, message, "osd primary-affinity", osd, int(osd == 2))
    revert_until("were reverted")
    check_object(nacre)


def test_advice_works_for_stop_with_a_damaged_shard(own_cluster, workspace):
    cluster = own_cluster(osds=4)
    nacre = cluster.nacre
    nacre("config", "set", "osd", "osd_scrub_auto_repair", "false")
    pool = ErasurePool(nacre, "coded", m=2, groups=1)
    disk = Disk.create(Images(cluster, pool.name, workspace), size=OBJECT)
    pool.fold()
    good, bad, *_ = pool.keepers(disk.object_at(0))
    stop_osds(cluster, bad)
    corrupt(cluster, bad, disk.content, CHUNK)
    cluster.start_again()
    assert pool.deep_scrub()
    follow(nacre, eventual_refusal(nacre, "pg repair", "osd", "ok-to-stop", good), "pg repair")
    wait_until("the OSD may stop", lambda: nacre.succeeds("osd", "ok-to-stop", good))
    stop_osds(cluster, good)
    disk.check()


def test_advice_works_for_class_directory_of_another_user(own_cluster, workspace):
    cluster, directory = own_cluster(osds=0), workspace / "classes"
    directory.mkdir()
    directory.chmod(0o777)
    shutil.chown(directory, "nobody")
    message = cluster.nacre.refused("osd", "--data", cluster.path / "osd.0", *SMALL_JOURNAL, "--class-dir", directory)
    for command in "chown root", "chmod go-w":
        follow(Command(workspace), message, command, directory)
    cluster.add_osd("--class-dir", directory)


def test_advice_works_for_ended_osd_of_a_host(workspace):
    host = SingleHost(workspace, *QUIET)
    host.up("--osds", 4)
    store_object(host.nacre, workspace)
    host.process.stop()
    (workspace / "data/osd.3/block").write_bytes(b"")
    host.up()
    purge = recommended(host.process.output, "osd purge", 3)
    follow(host.nacre, eventual_refusal(host.nacre, "osd out", *purge), "osd out")
    wait_until("the OSD is removed", lambda: host.nacre.succeeds(*purge))
    host.process.stop()
    host.up()
    assert "osd purge" not in host.process.output
    check_object(host.nacre)
    host.process.stop()


def test_host_is_replaced(hosts, workspace):
    first, second, third = hosts
    first.up("--mon-listen", first.address, "--osds", 1, *QUIET)
    nacre = first.nacre
    nacre("osd", "pool", "set", "rbd", "size", 2)
    second.join(first, *QUIET)
    store_object(nacre, workspace)
    remove = nacre.extended("host", "rm", second.name)
    nacre("osd", "crush", "move", "osd.1", "root=default", "host=elsewhere")
    follow(nacre, remove.refused(), "osd crush move")
    drain = recommended(remove.refused(), "host drain")
    invitation = follow(nacre, nacre.refused(*drain), "auth invite")
    third.process = third.run.spawn(third.name, NACRE, *recommended(invitation, "up", third.path), *SMALL_JOURNAL)
    third.wait_until_ready()
    first.wait_for_quorum(3)
    follow(nacre, printed(nacre, *drain), f"host drain {second.name} --undo")
    assert nacre.json("osd", "stat")["num_in_osds"] == 3
    exposed = nacre("auth", "get-or-create-key", "client.vms", "mon", "allow r")
    message = printed(nacre, *recommended(printed(nacre, *drain), "host rm"))
    second.process.kill()
    assert second.name not in wait_until("the host has its new key", lambda: nacre("host", "ls"))
    follow(nacre, message, "auth rotate", "vms.keyring")
    assert exposed.strip() not in (workspace / "vms.keyring").read_text()
    nacre("status", "--id", "vms", "--keyring", "vms.keyring")
    check_object(nacre)


def test_advice_works_for_lost_and_unwanted_monitor(hosts):
    first, second, third = hosts
    first.up("--mon-listen", first.address, "--osds", 0, *QUIET)
    for host in second, third:
        host.join(first, "--osds", 0, *QUIET)
    first.wait_for_quorum(3)
    third.process.stop()
    shutil.rmtree(third.path / "mon.host3")
    third.up()
    follow(first.nacre, third.process.output, "mon rm")
    third.restart()
    first.wait_for_quorum(3)

    third.process.stop()
    follow(first.nacre, third.run.refused(NACRE, "up", "--data", third.path, "--no-mon"), "mon rm")
    shutil.rmtree(third.path / "mon.host3")
    third.up("--no-mon")
    assert third.name not in third.voters()


def test_advice_works_for_older_copy_of_a_disk_on_another_host(hosts, workspace):
    first, second, _ = hosts
    first.up("--mon-listen", first.address, *QUIET)
    second.join(first, "--osds", 0, "--no-mon", *QUIET)
    nacre = first.nacre

    def start(host, directory):
        return host.nacre.spawn("osd", "osd", "--data", directory, "--listen", f"{host.address}:7000", *SMALL_JOURNAL)

    def run_once(host, directory):
        osd = start(host, directory)
        osd.wait_for_output("^ready osd.3")
        store_object(nacre, workspace)
        osd.stop()

    run_once(first, "newest")
    Command(workspace, "cp", "-a")("newest", "older")
    run_once(first, "newest")
    message = start(second, "older").wait_for_output("this disk is an older copy.*")[0]
    lost = recommended(message, "osd lost", 3)
    assert "gives up every write" in nacre.refused(*lost)
    nacre(*lost, "--yes-i-really-mean-it")
    run_once(second, "older")
    check_object(nacre)


def test_advice_of_the_diagnosis_works(own_cluster, workspace):
    cluster = own_cluster()
    nacre = cluster.nacre

    def follow_diagnosis(command):
        follow(nacre, wait_until(command, lambda: f"`nacre {command}" in (text := nacre("status")) and text), command)

    store_object(nacre, workspace)
    for stop, advice in ("osd pause", "osd unpause"), ("cluster stop", "cluster start"), ("osd out 2", "osd in"):
        nacre(*stop.split())
        follow_diagnosis(advice)
        wait_until("the cluster is healthy", lambda: nacre("health").startswith("HEALTH_OK"))
    nacre("osd", "set", "norecover")
    cluster.stop("osd.2")
    store_object(nacre, workspace)
    cluster.start_again("osd.2")
    follow_diagnosis("osd unset")
    wait_until("the cluster is healthy", lambda: nacre("health").startswith("HEALTH_OK"))
