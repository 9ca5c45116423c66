"""Monitors call a webhook. WebhookTests.swift checks the times, and that no message is repeated."""

import gzip

import pytest
from harness.error_advice import follow, printed
from harness.processes import wait_until
from harness.webhook import TOKEN, Receiver


@pytest.mark.long
@pytest.mark.waits
def test_calls_are_repeated_and_the_url_stays_secret(own_cluster, workspace):
    cluster = own_cluster(1, osds=0)
    nacre, receiver = cluster.nacre, Receiver(workspace, statuses=(307, 200), login="me:pw@")
    follow(nacre, nacre.error("webhook", "test", status=2), "webhook set", receiver.file)
    wait_until("the message has arrived", lambda: "delivered" in nacre.json("webhook", "status"))
    first, second = receiver.calls[:2]
    assert first == second
    assert (first.path, first.headers["Authorization"]) == (f"/{TOKEN}", "Basic bWU6cHc=")
    assert (first.json["event"], first.json["status"]) == ("health", "HEALTH_WARN")
    assert "TOO_FEW_OSDS" in [check["code"] for check in first.json["checks"]]

    # This call still waits when the monitor is stopped.
    silent = Receiver(workspace, statuses=(None,))
    shown = printed(nacre, "webhook", "set", "--type", "ntfy", "-i", silent.file)
    call = silent.wait_for("TOO_FEW_OSDS")
    assert call.text.startswith("Nacre ") and call.headers["X-Priority"] == "4"
    shown += nacre("webhook", "status") + nacre("log", "last", 100, "debug", "*") + cluster.daemons["mon.a"].output
    assert TOKEN not in shown


@pytest.mark.soak("dashboard")
def test_failed_osd_and_lost_quorum_are_reported(own_cluster, workspace):
    cluster, receiver = own_cluster(3), Receiver(workspace)
    cluster.nacre("webhook", "set", "-i", receiver.file)
    receiver.wait_for("HEALTH_OK")
    cluster.nacre("report", "--bundle", "bundle.tar.gz")
    assert TOKEN.encode() not in gzip.decompress((workspace / "bundle.tar.gz").read_bytes())

    leader = cluster.nacre.json("quorum_status")["quorum_leader_name"]
    second, last = sorted(set(cluster.monitors) - {leader})
    cluster.kill(f"mon.{leader}", "osd.1")
    assert "MON_DOWN" in receiver.wait_for("osd.1 is down").text
    cluster.kill(f"mon.{second}")
    assert receiver.wait_for("quorum_lost").json["monitor"] == last
    receiver.calls.clear()
    cluster.start_again()
    receiver.wait_for("quorum_restored")
    receiver.wait_for("HEALTH_OK")
