"""An OSD returns while a client writes."""

import re
import time

import pytest
from harness.commands import Command
from harness.disks import MIB, random_bytes
from harness.processes import wait_until

pytestmark = pytest.mark.soak("failures")

DEGRADED = r"\d/\d+ objects degraded \([0-9.]+ %\)"
RATES = r"(?m)^ *recovery: [0-9.]+ ?[KMG]?i?B/s, [0-9.]+ objects/s"


def write_quarter(file, quarter):
    """Fills a quarter of a file of 1 GiB."""
    with file.open("r+b") as output:
        output.truncate(1024 * MIB)
        output.seek(quarter * 256 * MIB)
        for part in range(16):
            output.write(random_bytes(16 * MIB, f"{quarter} {part}"))


def shows_recovery(nacre):
    if not re.search(RATES, nacre("status")):
        return False
    groups = nacre.json("status")["pgmap"]
    positive = ("recovering_bytes_per_sec", "recovering_objects_per_sec", "degraded_objects", "degraded_ratio")
    return all(groups.get(name, 0) > 0 for name in positive) and groups["degraded_total"] > groups["degraded_objects"]


def assert_replicas_match(cluster):
    def stamps():
        groups = cluster.nacre.json("pg", "ls")["pg_stats"]
        return {group["pgid"]: group["stat_sum"]["last_deep_scrub_stamp"] for group in groups}

    start = int(time.time())
    for group in stamps():
        cluster.nacre("pg", "deep-scrub", group)
    wait_until("all groups are scrubbed", lambda: min(stamps().values()) >= start, timeout=360)
    assert cluster.health_checks() == {}


@pytest.mark.timeout(1200)
def test_status_shows_the_recovery_and_all_replicas_match_afterwards(own_cluster, workspace):
    cluster, run, data = own_cluster(), Command(workspace), workspace / "data"
    nacre, uri = cluster.nacre, cluster.create_image("rbd/disk", "1G")
    data.touch()
    write_quarter(data, 0)
    run("nbdcopy", data, uri)
    cluster.wait_until_healthy()

    cluster.kill("osd.2")
    wait_until("objects are degraded", lambda: re.search(DEGRADED, nacre("status")))
    write_quarter(data, 1)
    run("nbdcopy", data, uri)
    status = nacre("status")
    assert re.search(DEGRADED, status) and "recovery:" not in status

    # The load slows the recovery, so that it can be observed.
    job = ("--thread", "--name=load", "--ioengine=nbd", f"--uri={uri}", "--rw=randwrite", "--bs=4k", "--iodepth=8")
    limits = ("--offset=768m", "--size=256m", "--time_based", "--runtime=1h")
    fio = workspace.spawn("fio", "fio", *job, *limits, "--eta=always", "--eta-newline=500ms")
    fio.wait_for_output("w=[1-9]")
    cluster.start_again()
    wait_until("the status shows the recovery", lambda: shows_recovery(nacre))
    assert fio.is_running
    fio.kill()

    cluster.wait_until_healthy()
    assert not re.search("degraded|recovery:", nacre("status"))
    run("nbdcopy", uri, "copy")
    run("cmp", "-n", 768 * MIB, "copy", data)
    assert_replicas_match(cluster)
