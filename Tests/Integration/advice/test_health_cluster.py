"""The advice about pools, OSDs and clients leads out. The tests share a cluster, and leave it healthy."""

import re
import signal

import pytest
from harness.cluster import Cluster
from harness.connections import Connection
from harness.disks import KIB, MIB, assert_same, random_bytes
from harness.health_advice import KEPT, Advice, check_image, renew_pool, store_image
from harness.images import Images
from harness.osd_disks import corrupt
from harness.processes import wait_until
from harness.repairs import Filler
from harness.workspace import Workspace

pytestmark = pytest.mark.soak("advice")


@pytest.fixture(scope="module")
def cluster():
    with Workspace() as workspace:
        cluster = Cluster(
            workspace, monitors=1, is_encrypted=False, osd_options=("--busy-poll", 0, "--capacity", "128M")
        )
        cluster.start()
        renew_pool(cluster.nacre)
        store_image(cluster.nacre)
        yield cluster
        cluster.stop()


@pytest.fixture
def nacre(cluster):
    yield cluster.nacre
    cluster.wait_until_healthy()
    check_image(cluster.nacre)


def connect(cluster, workspace, export, source="127.0.0.1"):
    return Connection(workspace, cluster.gateways["nbd"], export, source)


def test_advice_works_for_flags_of_a_group(nacre):
    nacre("osd", "set-group", "noout", "osd.1")
    advice = Advice(nacre, "OSD_FLAGS")
    advice.run("osd unset-group noout")
    advice.wait_for_end()


@pytest.mark.parametrize("who", ["global", "client"])
def test_advice_works_for_short_day(nacre, who):
    nacre("config", "set", who, "s3_lifecycle_day_seconds", 10)
    advice = Advice(nacre, "S3_SHORT_DAY")
    advice.run("config rm", who=advice.find(r"seconds for (\S+)"))
    advice.wait_for_end()


def test_advice_works_for_rule_that_finds_too_few_osds(nacre):
    nacre("osd", "out", 1)
    advice = Advice(nacre, "POOL_UNPLACEABLE")
    advice.run("osd in", osd=1)
    advice.wait_for_end()


def test_advice_works_for_min_size_one(nacre):
    nacre("osd", "pool", "set", "rbd", "min_size", 1)
    advice = Advice(nacre, "POOL_MIN_SIZE_ONE")
    advice.run("osd pool set", pool=advice.find("pool '(.+)'"))
    advice.wait_for_end()


def test_advice_works_for_single_copy(nacre):
    nacre("osd", "pool", "set", "rbd", "size", 1, "--yes-i-really-mean-it")
    advice = Advice(nacre, "POOL_NO_REDUNDANCY")
    advice.run("osd pool set", pool=advice.find("pool '(.+)'"))
    advice.wait_for_end()


@pytest.mark.parametrize(("check", "quota"), [("POOL_NEAR_FULL", "1100K"), ("POOL_FULL", "500K")])
def test_advice_works_for_quota(nacre, pool, check, quota):
    store_image(nacre, f"{pool}/disk")
    nacre("osd", "pool", "set-quota", pool, "max_bytes", quota)
    advice = Advice(nacre, check)
    advice.run("osd pool set-quota", pool=advice.find("pool '(.+)'"), limit="max_bytes", value="1G")
    advice.wait_for_end()
    store_image(nacre, f"{pool}/more")
    check_image(nacre, f"{pool}/disk")


def test_advice_works_for_pause(cluster, nacre, workspace):
    cluster.create_image("rbd/paused")
    client = connect(cluster, workspace, "paused")
    assert client.write(1) == "ok"
    nacre("osd", "pause")
    request = client.start_write(2)
    advice = Advice(nacre, "CLIENT_REQUESTS_WAIT")
    advice.run("osd unpause")
    assert [client.finish(request), client.read()] == ["ok", 2]
    advice.wait_for_end()


def test_advice_works_for_displaced_client(cluster, nacre, workspace):
    cluster.create_image("rbd/moved")
    old, new = (connect(cluster, workspace, "moved", source) for source in ("127.0.0.2", "127.0.0.3"))
    assert [old.write(1), new.write(2), old.write(3)] == ["ok", "ok", "EPERM"]
    advice = Advice(nacre, "CLIENT_DISPLACED", "from 127.0.0.2")
    assert "127.0.0.3" in advice.run("rbd status", image=advice.find(r" to (\S+), through"))
    old.disconnect()
    advice.wait_for_end()
    assert new.read() == 2


def test_advice_works_for_crash(cluster, nacre):
    cluster.daemons["nbd"].child.send_signal(signal.SIGABRT)
    cluster.daemons["nbd"].wait()
    cluster.start_again()
    advice = Advice(nacre, "RECENT_CRASH")
    crash = advice.run("crash ls").splitlines()[-1].split()[0]
    assert "SIGABRT" in advice.run("crash info", id=crash)
    advice.run("crash archive-all")
    advice.wait_for_end()
    assert crash in nacre("crash", "ls")


def test_advice_works_for_late_scrubs(nacre):
    nacre("osd", "set", "nodeep-scrub")
    nacre("config", "set", "osd", "osd_deep_scrub_interval", 10)
    advice = Advice(nacre, "PG_NOT_DEEP_SCRUBBED", "4 pgs", timeout=200)
    for group in re.findall(r"pg (\S+) was not", advice.text):
        advice.run("pg deep-scrub", pgid=group)
    wait_until("no PG is late", lambda: advice.check not in nacre("health", "detail"))
    nacre("config", "rm", "osd", "osd_deep_scrub_interval")
    nacre("osd", "unset", "nodeep-scrub")


def test_advice_works_for_many_repairs(cluster, nacre):
    cluster.stop("osd.1")
    for offset in range(0, MIB, 64 * KIB):
        corrupt(cluster, 1, KEPT, offset)
    cluster.start_again()
    cluster.wait_until_healthy()
    for group in nacre.json("pg", "ls")["pg_stats"]:
        nacre("pg", "repair", group["pgid"])
    advice = Advice(nacre, "OSD_TOO_MANY_REPAIRS")
    advice.run("osd clear-repairs", id=advice.find(r"(osd\.\d+)"))
    advice.wait_for_end()


def test_advice_works_for_slow_writes(cluster, nacre):
    name = f"osd.{(cluster.primary('rbd', 'slow') + 1) % 3}"
    nacre("config", "set", "osd", "osd_op_complaint_time", 2)
    nacre("osd", "set", "nodown")
    cluster.kill(name)
    writer = nacre.spawn("rados", "rados", "-p", "rbd", "create", "slow")
    advice = Advice(nacre, "SLOW_OPS", f"the disk of {name}")
    assert set("012") - {name[-1]} <= set(re.findall(r"(?m)^\s*(?:osd\.)?(\d)\s", advice.run("osd perf")))
    nacre("osd", "unset", "nodown")
    cluster.start_again()
    assert writer.wait() == 0
    advice.wait_for_end()
    nacre("config", "rm", "osd", "osd_op_complaint_time")


def test_advice_works_for_unfound_object(cluster, nacre, workspace):
    """osd.0 learns of a write, but the others stop before it gets the data."""
    data = random_bytes(64 * KIB, "unfound")
    cluster.create_image("rbd/unfound", "64K")
    nacre("osd", "pool", "set", "rbd", "min_size", 1)
    nacre("osd", "set", "norecover")
    cluster.stop("osd.0")
    cluster.write_image("rbd/unfound", data)
    cluster.start_again()

    def has_peered():
        return all(len(pg["acting"]) == 3 and "active" in pg["state"] for pg in nacre.json("pg", "ls")["pg_stats"])

    wait_until("osd.0 has the logs", has_peered)
    cluster.stop("osd.1", "osd.2")
    nacre("osd", "unset", "norecover")
    unfound = Advice(nacre, "OBJECT_UNFOUND")
    reader = workspace.spawn("reader", "nbdcopy", cluster.uri("rbd/unfound"), "copy")
    waiting = Advice(nacre, "CLIENT_REQUESTS_WAIT")
    for advice in unfound, waiting:
        assert "osd.2" in advice.run("pg list-unfound")
    cluster.start_again()
    nacre("osd", "pool", "set", "rbd", "min_size", 2)
    unfound.wait_for_end()
    waiting.wait_for_end()
    assert reader.wait() == 0
    assert_same((workspace / "copy").read_bytes(), data)


def test_advice_works_for_failed_snapshots(cluster, nacre):
    cluster.rbd("snap", "create", "kept@manual")
    cluster.rbd("snap", "limit", "set", "kept", "--limit", 1)
    cluster.rbd("snap", "schedule", "add", "--image", "kept", "1m", "--keep", 1)
    advice = Advice(nacre, "SNAP_SCHEDULE_FAILED", timeout=300)
    assert "limit" in advice.run("rbd snap schedule status")
    cluster.rbd("snap", "limit", "clear", "kept")
    advice.wait_for_end()
    cluster.rbd("snap", "schedule", "rm", "--image", "kept")
    check_image(nacre, "kept@manual")


def test_advice_works_for_flags(nacre):
    for flag in "noout", "nodown", "norebalance", "nobackfill", "norecover", "noscrub", "nodeep-scrub", "pause":
        nacre("osd", "set", flag)
    nacre("osd", "pool", "set", "noautoscale")
    advice = Advice(nacre, "OSDMAP_FLAGS")
    for flag in advice.find(r"(\S+) flag\(s\) set").split(","):
        advice.run("osd unset", flag=flag)
    advice.wait_for_end()


def test_advice_works_for_writes_without_space(cluster, nacre, workspace):
    cluster.create_image("rbd/patient")
    client = connect(cluster, workspace, "patient@@wait-for-space")
    assert client.write(1) == "ok"
    Filler(Images(cluster, "rbd", workspace)).fill()
    failing = Advice(nacre, "CLIENT_REQUESTS_FAIL")
    requests = [client.start_write(2, offset * MIB, MIB) for offset in range(1, 9)]
    waiting = Advice(nacre, "CLIENT_AWAITS_SPACE")
    assert "rbd" in failing.run("df") and "rbd" in waiting.run("df")
    wait_until("the filler is removed", lambda: cluster.rbd.succeeds("rm", "filler"))
    assert {client.finish(request) for request in requests} == {"ok"}
    failing.wait_for_end()
    waiting.wait_for_end()
    assert [client.read(), client.read(8 * MIB)] == [1, 2]
