"""HTTPS, logins and sessions."""

import contextlib
import errno
import http.client
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.certificates import Authority
from harness.dashboard import PASSWORD, Client
from harness.garbage import send_garbage
from harness.processes import TIMEOUT

soak = pytest.mark.soak("dashboard")


def test_other_sites_cannot_use_a_session(dashboard):
    browser = dashboard.anonymous
    cookie, *attributes = browser.attempt_login("admin").headers["Set-Cookie"].split("; ")
    assert cookie.startswith("__Host-")
    assert {"Secure", "HttpOnly", "SameSite=Strict"} <= set(attributes)
    own = {"Cookie": f"other=1; {cookie}", "Origin": dashboard.url}
    for headers, status in [
        ({"Cookie": cookie}, 403),
        (own | {"Origin": "https://other.example"}, 403),
        (own | {"Origin": f"https://{dashboard.host}:7480"}, 403),
        (own | {"Origin": dashboard.url.replace("https", "http")}, 403),
        (own | {"Origin": "null"}, 403),
        (own | {"Sec-Fetch-Site": "same-site"}, 403),
        (own | {"Host": "other.example", "Origin": "https://other.example"}, 421),
    ]:
        assert browser.request("DELETE", "/api/session", headers=headers).status == status, headers
    assert browser.request("GET", "/", headers={"Host": "localhost:443", "Origin": "https://localhost"}).status == 200
    form = {"Content-Type": "text/plain"}
    assert browser.request("POST", "/api/session", {"name": "admin", "password": PASSWORD}, form).status == 415

    link = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
    page = browser.request("GET", "/", headers=link)
    assert page.status == 200
    assert {"default-src 'none'", "frame-ancestors 'none'"} <= set(page.headers["Content-Security-Policy"].split("; "))
    assert browser.session_status(Cookie=cookie, **link) == 403

    assert browser.session_status(Cookie=cookie) == 200
    assert browser.request("DELETE", "/api/session", headers=own).status == 200
    assert browser.session_status(Cookie=cookie) == 401


def test_session_ends_with_its_password_and_its_key(dashboard):
    anna = dashboard.add_user("anna", mon="allow r")
    dashboard.cluster.nacre("auth", "caps", "client.anna", "mon", "allow rw")
    assert anna.session_status() == 200
    dashboard.set_password("anna", password="ein Schlüssel")
    assert anna.session_status() == 401
    assert dashboard.anonymous.attempt_login("anna").status == 401
    anna = dashboard.login("anna", "ein Schlüssel")
    dashboard.cluster.nacre("auth", "rm", "client.anna")
    assert anna.session_status() == 401


@pytest.mark.long
def test_parallel_failed_logins_are_throttled(dashboard):
    dashboard.add_user("ben", mon="allow r")
    stranger = Client(dashboard, source="127.0.0.2")
    with ThreadPoolExecutor(10) as threads:
        responses = list(threads.map(lambda _: stranger.attempt_login("ben", "wrong"), range(10)))
    assert sorted(response.status for response in responses) == [401] * 5 + [429] * 5
    assert all(int(response.headers["Retry-After"]) > 0 for response in responses if response.status == 429)
    assert stranger.attempt_login("nobody").body in [response.body for response in responses]
    dashboard.login("ben")


def exchange(dashboard, data):
    """Sends bytes within TLS, and reads until the server closes the connection."""
    with contextlib.closing(dashboard.anonymous.connect()) as connection:
        connection.send(data)
        return b"".join(iter(lambda: connection.sock.recv(65536), b""))


@soak
def test_unusual_requests_get_valid_answers(dashboard):
    start = b"GET / HTTP/1.1\r\nHost: localhost\r\n"
    assert exchange(dashboard, (start + b"\r\n") * 99 + start + b"Connection: close\r\n\r\n").count(b" 200 OK") == 100
    assert exchange(dashboard, b"HEAD / HTTP/1.0\r\nHost: localhost\r\n\r\n").endswith(b"\r\n\r\n")
    for data, status in [
        (start + b"\r\nnonsense\r\n\r\n", b"200"),
        (start + b"Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n", b"200"),
        (start + b"Host: second\r\nConnection: close\r\n\r\n", b"400"),
        (start + b"Transfer-Encoding: chunked\r\n\r\nnonsense\r\n", b"400"),
        (start + b"A: b\r\n" * 200 + b"\r\n", b"400"),
        (b"GET / HTTP/1.0\r\n\r\n", b"400"),
        (b"nonsense\r\n\r\n", b"400"),
    ]:
        assert exchange(dashboard, data).split()[1] == status, data
    assert dashboard.anonymous.request("POST", "/api/session", b" " * 100_000).status == 413

    with contextlib.closing(http.client.HTTPConnection(dashboard.host, dashboard.port, timeout=TIMEOUT)) as plain:
        for path, status in ("/", 307), ("/api/session", 400):
            plain.request("GET", path, headers={"Authorization": f"Bearer {dashboard.admin.token}"})
            response = plain.getresponse()
            assert (response.status, response.headers["Location"]) == (status, dashboard.url + "/")
            response.read()

    send_garbage(dashboard.port)
    dashboard.login("admin")


@soak
def test_idle_connections_are_limited_and_closed(dashboard):
    address, client = (dashboard.host, dashboard.port), Client(dashboard, source="127.0.0.3")
    with contextlib.ExitStack() as stack:
        idle = [stack.enter_context(socket.create_connection(address, 300, (client.source, 0))) for _ in range(128)]
        with pytest.raises((ConnectionError, ssl.SSLError)):
            client.session_status()
        assert dashboard.is_listening()
        assert all(connection.recv(1) == b"" for connection in idle)
    assert client.session_status() == 401


@soak
def test_bad_input_changes_nothing(dashboard, workspace):
    authority = Authority(workspace)
    certificate, key = authority.pki / "server-cert.pem", authority.pki / "server-key.pem"
    authority.openssl("pkey", "-in", key, "-aes128", "-passout", "pass:secret", "-out", "encrypted")
    authority.openssl("x509", "-in", certificate, "-signkey", key, "-days", -1, "-out", "expired")
    names = ("-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost")
    authority.openssl("req", "-x509", "-newkey", "ed25519", "-nodes", *names, "-keyout", "ed.key", "-out", "ed.pem")
    before = dashboard.command("status")
    for options, words in [
        (("--port", 0), "1 to 65535"),
        (("--hostname", "a,DNS:b"), "give a DNS name"),
        (("--private-key", key), "needs --certificate"),
        (("--certificate", certificate, "--hostname", "a"), "leave out"),
        (("--certificate", workspace / "ed.pem", "--private-key", workspace / "ed.key"), "use RSA"),
        (("--certificate", authority.pki / "ca-cert.pem"), "subjectAltName"),
        (("--certificate", key), "has no certificate"),
        (("--certificate", certificate), "no unencrypted key"),
        (("--certificate", certificate, "--private-key", workspace / "encrypted"), "no unencrypted key"),
        (("--certificate", certificate, "--private-key", authority.pki / "client-key.pem"), "mismatch"),
        (("--certificate", workspace / "expired", "--private-key", key), "certificate"),
    ]:
        assert words in dashboard.command.error("enable", *options, status=errno.EINVAL)
    for password in "", "short", "two\nlines here", "x" * 257:
        (workspace / "password").write_text(password)
        assert "8 to 256" in dashboard.command.error("user", "set", "admin", "-i", workspace / "password")
    assert dashboard.command("status") == before
