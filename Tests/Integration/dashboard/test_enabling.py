"""The commands that enable the dashboard, and its certificates."""

import errno
import hashlib
import socket
import ssl

import pytest
from harness.certificates import Authority
from harness.dashboard import PASSWORD, Dashboard
from harness.manual import Page, Shells
from harness.processes import wait_until

pytestmark = pytest.mark.soak("dashboard")


def test_certificates_are_replaced_while_sessions_stay(own_cluster, workspace):
    dashboard, authority = Dashboard(own_cluster(1, osds=1)), Authority(workspace)
    admin, generated = dashboard.admin, dashboard.certificate.read_text()
    fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(generated)).hexdigest()
    assert dashboard.enable()["certificate"]["fingerprint"] == fingerprint

    assert "--hostname" in admin.request("GET", "/", headers={"Host": "nacre.example"}).json["error"]
    dashboard.enable("--hostname", "Nacre.example")
    dashboard.enable("--hostname", "fd00::1")
    assert admin.session_status(Host="nacre.example") == 200

    combined = workspace / "combined.pem"
    parts = ("server-key", "server-cert", "ca-cert")
    combined.write_text("".join((authority.pki / f"{part}.pem").read_text() for part in parts))
    dashboard.enable("--certificate", combined)
    assert "PRIVATE" not in dashboard.certificate.read_text()
    assert not dashboard.enable()["certificate"]["generated"]
    dashboard.certificate.write_text((authority.pki / "ca-cert.pem").read_text())
    assert (admin.session_status(), admin.session_status(Host="nacre.example")) == (200, 421)

    assert "DASHBOARD_CERTIFICATE" not in dashboard.cluster.health_checks()
    assert "--generate" in dashboard.command.error("enable", "--hostname", "nacre.example")
    assert dashboard.enable("--generate")["certificate"]["generated"]

    # A generated certificate near its end is renewed, with its names.
    old = dashboard.use_aged_certificate("IP:fd00::1,DNS:old.example")["certificate"]
    assert "not in the certificate" in dashboard.command("status")
    new = dashboard.enable()["certificate"]
    assert new["expires"] > old["expires"]
    assert set(old["names"]) <= set(new["names"])
    assert admin.session_status(Host="old.example") == 200
    assert "old.example" not in dashboard.enable("--generate")["certificate"]["names"]


def test_dashboard_listens_only_while_it_is_enabled(own_cluster, workspace):
    cluster = own_cluster(1, osds=1, encrypted=False)
    assert "`nacre auth enable`" in cluster.nacre.error("dashboard", "enable", status=errno.EPERM)
    assert "`nacre dashboard enable`" in cluster.nacre.error("dashboard", "certificate", status=errno.ENOENT)
    dashboard = Dashboard(cluster)
    admin = dashboard.admin
    port = int(workspace.address().rsplit(":", 1)[1])
    with socket.create_server((dashboard.host, port)):
        assert "keeps its address" in dashboard.command.error("enable", "--port", port)
        assert admin.session_status() == 200
        dashboard.command("disable")
        assert not dashboard.is_listening()
        assert "no monitor answers" in dashboard.command.error("enable", "--port", port)
    dashboard.port = port
    wait_until("the monitor takes the port", dashboard.is_listening)
    assert admin.session_status() == 401
    cluster.restart("mon.a")
    admin = dashboard.login("admin")
    dashboard.command("user", "rm", "admin")
    assert admin.session_status() == 401
    assert "`nacre dashboard user set admin`" in dashboard.command("status")
    dashboard.set_password("admin")
    dashboard.login("admin")


def test_cluster_on_loopback_opens_to_a_desk(hosts):
    host, desk, _ = hosts
    host.up()
    host.nacre("auth", "enable", "--keyring", host.path / "keyring")
    fetch = ("curl", "--noproxy", "*", "--fail", "--insecure", f"https://{host.address}:8443")
    assert "--listen all" in host.nacre("dashboard", "enable")
    assert not desk.run.succeeds(*fetch)
    assert f"https://{host.name}:8443" in host.nacre("dashboard", "enable", "--listen", "all")
    wait_until("the desk reaches the page", lambda: desk.run.succeeds(*fetch))


def test_dashboard_serves_on_every_host_and_without_a_quorum(hosts, workspace):
    hosts.start()
    # Its monitor has no vote.
    hosts.add().join(hosts[0])
    first, shells = hosts[0], Shells()
    first.nacre("osd", "pool", "create", "vms", 8)
    first.nacre("rbd", "pool", "init", "vms")
    shells.add("", first.run, first.nacre.env | {"no_proxy": "*"})
    (workspace / "login.json").write_text(f'{{"name": "ben", "password": "{PASSWORD}"}}')
    for block in Page("operate/dashboard.md").blocks("", "Users"):
        for line in block:
            shells[""](f"echo {PASSWORD} | {line}")

    assert {host.name for host in hosts} <= set(first.nacre.json("dashboard", "status")["certificate"]["names"])

    def script(host):
        values = {"10.0.0.1": host.address, "vm1": host.name, "deploy": host.name}
        return Page("operate/dashboard.md", values).blocks("The API")[0]

    for host in hosts:
        shells[""]("\n".join(["set -e", *script(host)]))
    wait_until("the images exist", lambda: first.nacre.lines("rbd", "ls", "vms") == [host.name for host in hosts])

    for host in hosts:
        host.process.kill()
    first.up(wait=False)
    login = f"curl --fail --cacert nacre.pem --json @login.json https://{first.address}:8443/api/session"
    wait_until("a lone monitor accepts logins", lambda: shells[""].succeeds(login))
    first.process.kill()
