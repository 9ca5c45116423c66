"""Monitors call a webhook. WebhookTests.swift checks the times, and that no message is repeated."""

import gzip

import pytest
from harness.error_advice import follow, printed
from harness.processes import wait_until
from harness.webhook import TOKEN, MailServer, Receiver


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
    call = silent.wait_for("finds only 0 OSDs")
    assert call.text.startswith("Nacre ") and call.headers["X-Priority"] == "5"
    shown += nacre("webhook", "status") + nacre("log", "last", 100, "debug", "*") + cluster.daemons["mon.a"].output
    assert TOKEN not in shown


@pytest.mark.long
@pytest.mark.waits
def test_several_receivers_get_mail_and_heartbeats(own_cluster, workspace):
    nacre = own_cluster(1, osds=0).nacre
    nacre("config", "set", "global", "cluster_name", "Büro")
    mail, careless = MailServer(workspace), MailServer(workspace, login="me@example.org:pw@")
    beat, busy = Receiver(workspace), Receiver(workspace, statuses=(429,), retry_after="3600")
    recipients = "a@example.org, gone@example.org, b@example.org"
    nacre("webhook", "set", "mail", "--to", recipients, "--severity", "outage", "-i", mail.file)
    nacre("webhook", "set", "careless", "--to", "a@example.org", "-i", careless.file)
    nacre("webhook", "set", "beat", "--type", "heartbeat", "-i", beat.file)
    nacre("webhook", "set", "busy", "--type", "slack", "-i", busy.file)

    def receivers():
        found = {each["name"]: each for each in nacre.json("webhook", "status")["receivers"]}
        return all("delivered" in each or "failure" in each for each in found.values()) and found

    found = wait_until("each receiver was called", receivers)
    (message,) = mail.mails
    assert message["Subject"] == "Nacre Büro: Clients of pool 'rbd' hang."
    assert "`nacre disk add DISK`" in message.get_content() and message["Importance"] == "high"
    assert message["Date"].datetime and not message["Message-ID"].defects
    assert {"MAIL FROM:<a@example.org>", "RCPT TO:<b@example.org>"} <= set(mail.commands)
    assert "delivered" in found["mail"] and "refused 1 of the recipients" in found["mail"]["failure"]
    # A password is never sent in the clear.
    assert "STARTTLS" in found["careless"]["failure"] and not any("AUTH" in line for line in careless.commands)
    assert {(call.path, call.text) for call in beat.calls} == {(f"/{TOKEN}", "")}
    assert "retry_after" in found["busy"] and len(busy.calls) == 1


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
