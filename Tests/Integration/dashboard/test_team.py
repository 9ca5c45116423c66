"""Passwords, tokens, proxies, load balancers and renewals."""

import errno
import socket

import pytest
from harness.certificates import Authority
from harness.dashboard import PASSWORD, Client, Dashboard, change
from harness.processes import TIMEOUT, wait_until

pytestmark = pytest.mark.soak("dashboard")


def test_own_password_needs_the_old_one_and_ends_other_sessions(dashboard):
    first, second = dashboard.add_user("anna", mon="allow r"), dashboard.login("anna")

    def attempt(old, new):
        return first.request("POST", "/api/password", {"password": old, "new_password": new})

    assert [attempt("wrong", "long enough").status, attempt(PASSWORD, "short").status] == [403, 409]
    renewed = Client(dashboard, attempt(PASSWORD, "long enough").json["token"])
    assert [each.session_status() for each in (first, second, renewed)] == [401, 401, 200]
    assert dashboard.anonymous.attempt_login("anna").status == 401
    dashboard.cluster.restart("mon.a", kill=True)
    assert dashboard.login("anna", "long enough").get("/api/session")["entity"] == "client.anna"


@pytest.mark.core
def test_token_has_the_rights_of_its_key_and_ends_with_it(dashboard):
    nacre, token = dashboard.cluster.nacre, dashboard.command.extended("token")
    nacre("auth", "get-or-create", "client.ci", "mon", "profile rbd", "osd", "profile rbd pool=rbd")
    script = Client(dashboard, token("create", "ci").strip())
    assert "already" in token.error("create", "ci", status=errno.EEXIST)
    dashboard.cluster.restart("mon.a", kill=True)
    wait_until("the dashboard has a quorum", lambda: script.request("GET", "/health").status == 200, ignored=(OSError,))
    assert change(script, "image/create", image="rbd/made", size="1M")["user"] == "token:ci"
    assert script.request("POST", "/api/osd/out", {"id": 0}).status == 403
    assert script.request("POST", "/api/token/create", {"name": "more", "password": PASSWORD}).status == 403
    assert script.token not in token("ls") + nacre("log", "last", 100, "debug", "*")
    nacre("auth", "rotate", "client.ci")
    assert (script.session_status(), token.json("ls")) == (401, [])

    brief = Client(dashboard, token.json("create", "ci", "--expires", "3s")["token"])
    assert brief.session_status() == 200
    wait_until("the token expires", lambda: brief.session_status() == 401)


def test_own_token_ends_with_its_user(dashboard):
    dashboard.set_password("temp", "client.admin")
    answer = dashboard.login("temp").request("POST", "/api/token/create", {"name": "x", "password": PASSWORD}).json
    script = Client(dashboard, answer["token"])
    assert (answer["name"], script.session_status()) == ("temp/x", 200)
    assert dashboard.admin.get("/api/tokens") == {"tokens": []}
    dashboard.command("user", "rm", "temp")
    dashboard.set_password("temp", "client.admin")
    assert script.session_status() == 401


def test_only_a_trusted_proxy_names_the_desk(dashboard):
    dashboard.add_user("ben", mon="allow r")
    dashboard.enable("--trusted-proxy", "127.0.0.2")
    assert dashboard.enable()["trusted_proxies"] == ["127.0.0.2"]

    def attempt(desk, password=PASSWORD, source="127.0.0.2"):
        login, headers = {"name": "ben", "password": password}, {"X-Forwarded-For": f"192.0.2.99, {desk}"}
        return Client(dashboard, source=source).request("POST", "/api/session", login, headers).status

    monitor = dashboard.cluster.daemons["mon.a"]
    wait_until("the proxy is trusted", lambda: attempt("192.0.2.1") == 200 and "from 192.0.2.1" in monitor.output)
    assert [attempt("192.0.2.2", "wrong") for _ in range(6)] == [401] * 5 + [429]
    assert (attempt("192.0.2.1"), attempt("192.0.2.1", source="127.0.0.3")) == (200, 429)
    assert "trusted_proxies" not in dashboard.enable("--trusted-proxy", "none")


def test_health_url_follows_the_quorum(own_cluster):
    dashboard = Dashboard(own_cluster(3, osds=0))

    def plain_status():
        with socket.create_connection((dashboard.host, dashboard.port), TIMEOUT) as connection:
            connection.sendall(b"OPTIONS / HTTP/1.0\r\n\r\n")
            return int(connection.recv(100).split()[1])

    assert (dashboard.anonymous.request("GET", "/health").status, plain_status()) == (200, 200)
    serving = next(name for name, each in dashboard.cluster.daemons.items() if "the dashboard is at" in each.output)
    dashboard.cluster.kill(*{"mon.a", "mon.b", "mon.c"} - {serving})
    wait_until("the host is taken out", lambda: plain_status() == 503)
    assert dashboard.anonymous.request("HEAD", "/health").status == 503


def test_renewal_changes_only_the_certificate(own_cluster, workspace):
    dashboard, pki = Dashboard(own_cluster(1, osds=0)), Authority(workspace).pki
    dashboard.command("disable")
    server, root = ((pki / f"{name}-cert.pem").read_text() for name in ("server", "ca"))
    (workspace / "chain.pem").write_text(root + server)
    renew = dashboard.command.extended("renew", "--private-key", pki / "server-key.pem", "--certificate")
    assert "lacks an issuer" in renew.attempt(pki / "server-cert.pem").stderr
    assert "lacks an issuer" not in renew.attempt("chain.pem").stderr
    assert not dashboard.command.json("status")["enabled"] and not dashboard.is_listening()
    assert dashboard.command("certificate").strip() == (server + root).strip()
    assert "--certificate" in dashboard.command.error("renew", status=errno.EINVAL)
    dashboard.enable()
    assert dashboard.is_listening()
