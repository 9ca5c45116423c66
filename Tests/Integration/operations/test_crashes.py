"""Daemons that crash leave reports, and the monitors collect them."""

import errno
import json
import re
import signal
import tarfile

import pytest
from harness.ceph import admit
from harness.handover import renew
from harness.processes import wait_until


def crash(cluster, name, number=signal.SIGSEGV):
    daemon = cluster.daemons[name]
    daemon.child.send_signal(number)
    assert daemon.wait() == -number
    assert "nacre has crashed" in daemon.output and "frame nacre+0x" in daemon.output


def test_crash_is_reported_until_it_is_archived(own_cluster):
    cluster = own_cluster()
    crash(cluster, "osd.1")
    cluster.start_again()
    (report,) = wait_until("the monitors have it", lambda: cluster.nacre.json("crash", "ls"))
    assert (report["entity_name"], report["signal"]) == ("osd.1", "SIGSEGV from another process")
    assert report["ceph_version"].split()[-1] in cluster.nacre("--version")
    assert "osd.1 crashed" in cluster.health_checks()["RECENT_CRASH"]["detail"][0]["message"]
    cluster.nacre.refused("crash", "archive", "other", status=errno.ENOENT)
    cluster.nacre("crash", "archive", report["crash_id"])
    assert "RECENT_CRASH" not in cluster.health_checks() and cluster.nacre.json("crash", "ls-new") == []
    assert cluster.nacre("crash", "stat") == "1 crashes recorded\n"


@pytest.mark.long
def test_killed_daemon_is_in_the_log_once(own_cluster):
    cluster = own_cluster(encrypted=True)

    def killed():
        return sorted(
            re.findall(r"(\S+) on \S+ \(process \d+\) ended without a shutdown", cluster.nacre("log", "last", 500))
        )

    cluster.daemons["osd.0"].stop()
    crash(cluster, "osd.1")
    renew(cluster.daemons["nbd"])
    for name in "mon.a", "osd.2", "nbd":
        cluster.daemons[name].kill()
    cluster.start_again()
    wait_until("the log has them", lambda: len(killed()) >= 3 and cluster.nacre.json("crash", "ls"))
    assert killed() == ["mon.a", "nbd", "osd.2"] and len(cluster.nacre.json("crash", "ls")) == 1


@pytest.mark.long
def test_each_daemon_leaves_a_backtrace_without_keys(own_cluster, workspace):
    cluster = own_cluster(encrypted=True)
    ceph = admit(cluster, workspace).ceph
    for name, number in ("mon.a", signal.SIGILL), ("osd.0", signal.SIGABRT), ("nbd", signal.SIGBUS):
        crash(cluster, name, number)
        # The other daemons of the host report a daemon that stays down.
        if name == "mon.a":
            cluster.start_again()
    wait_until("the monitors have all", lambda: len(cluster.nacre.json("crash", "ls")) == 3)
    reports = json.loads(ceph("crash", "ls", "--format", "json"))
    assert {each["entity_name"] for each in reports} == {"mon.a", "osd.0", "nbd"}
    first = reports[0]["crash_id"]
    assert json.loads(ceph("crash", "info", first)) == reports[0]
    assert any(" at " in frame for frame in cluster.nacre.json("crash", "info", first)["backtrace"])

    cluster.nacre("report", "--bundle", "report.tar.gz")
    with tarfile.open(workspace / "report.tar.gz") as archive:
        (listed,) = (archive.extractfile(name).read() for name in archive.getnames() if "crash-ls" in name)
    assert json.loads(listed) == reports
    assert cluster.nacre("auth", "print-key", "client.admin").encode() not in listed
    ceph("crash", "archive-all")
    assert "RECENT_CRASH" not in cluster.health_checks()
    ceph("crash", "prune", 0)
    assert cluster.nacre.json("crash", "ls") == []
