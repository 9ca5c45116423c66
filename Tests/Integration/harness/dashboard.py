"""The dashboard of a cluster, and clients of its API."""

import contextlib
import dataclasses
import functools
import http.client
import json
import ssl
import time
import urllib.parse

from .commands import Command
from .processes import TIMEOUT, wait_until

PASSWORD = "correct horse"


@dataclasses.dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self):
        return json.loads(self.body)


class Client:
    """Opens a connection for each request, and verifies the certificate. `source` is its own address."""

    def __init__(self, dashboard, token=None, source=""):
        self.dashboard, self.token, self.source = dashboard, token, source

    def connect(self):
        context = ssl.create_default_context(cafile=self.dashboard.certificate)
        return http.client.HTTPSConnection(
            self.dashboard.host, self.dashboard.port, timeout=TIMEOUT, context=context, source_address=(self.source, 0)
        )

    def request(self, method, path, body=None, headers=None):
        """A body other than bytes is sent as JSON."""
        standard = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        if body is not None:
            standard["Content-Type"] = "application/json"
            body = body if isinstance(body, bytes) else json.dumps(body).encode()
        with contextlib.closing(self.connect()) as connection:
            connection.request(method, path, body, standard | (headers or {}))
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def get(self, path, /, **query):
        """Requires success, and returns the JSON."""
        response = self.request("GET", f"{path}?{urllib.parse.urlencode(query)}" if query else path)
        assert response.status == 200, response.body
        return response.json

    def is_served(self):
        try:
            return self.request("GET", "/").status == 200
        except OSError:
            return False

    def session_status(self, **headers):
        return self.request("GET", "/api/session", headers=headers).status

    def attempt_login(self, name, password=PASSWORD):
        return self.request("POST", "/api/session", {"name": name, "password": password})


def ended(client, job):
    wait_until("the job ends", lambda: client.get("/api/job", id=job["id"], wait=5)["state"] != "running")
    return client.get("/api/job", id=job["id"])


def attempt(client, route, /, **fields):
    """Returns the ended job, or the refusal. Each has `error` if the change has failed."""
    response = client.request("POST", f"/api/{route}", fields)
    return ended(client, response.json) if response.status == 202 else response.json


def change(client, route, /, **fields):
    job = attempt(client, route, **fields)
    assert job.get("state") == "done", job
    return job


class Dashboard:
    """Enables keys and the dashboard, at a free port of loopback. The user `admin` has all rights."""

    def __init__(self, cluster):
        cluster.enable_auth()
        self.cluster, self.command = cluster, cluster.nacre.extended("dashboard")
        self.host, port = cluster.workspace.address().rsplit(":", 1)
        self.port = int(port)
        self.certificate = cluster.path / "dashboard.pem"
        self.anonymous = Client(self)
        self.set_password("admin")
        self.enable("--port", self.port)

    @property
    def url(self):
        return f"https://{self.host}:{self.port}"

    @functools.cached_property
    def admin(self):
        return self.login("admin")

    def enable(self, *options):
        report = self.command.json("enable", *options)
        self.certificate.write_text(self.command("certificate"))
        return report

    def use_aged_certificate(self, names="IP:127.0.0.1"):
        """Installs a certificate that looks generated, and has two days left."""
        workspace = self.cluster.workspace
        (workspace / "aged.index").write_text("")
        (workspace / "aged.conf").write_text(
            "[test]\ndatabase=aged.index\nrand_serial=yes\ncopy_extensions=copy\n"
            "policy=names\n[names]\ncommonName=supplied\n"
        )
        openssl, start = Command(workspace, "openssl"), f"{time.gmtime().tm_year - 2}0101000000Z"
        key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384", "-nodes", "-keyout", "aged.key")
        openssl("req", *key, "-subj", "/CN=Nacre dashboard", "-addext", f"subjectAltName={names}", "-out", "aged.csr")
        sign = openssl.extended("ca", "-batch", "-config", "aged.conf", "-name", "test", "-selfsign")
        files = ("-keyfile", "aged.key", "-in", "aged.csr", "-outdir", ".", "-out", "aged.pem")
        sign(*files, "-md", "sha256", "-startdate", start, "-days", 2)
        return self.enable("--certificate", "aged.pem", "--private-key", "aged.key")

    def set_password(self, name, *entity, password=PASSWORD):
        file = self.cluster.path / "password"
        file.write_text(password + "\n")
        self.command("user", "set", name, *entity, "-i", file)

    def add_user(self, name, **capabilities):
        """Creates the key client.NAME with capabilities such as `mon="allow r"`, and logs in."""
        words = [word for service, grants in capabilities.items() if grants for word in (service, grants)]
        self.cluster.nacre("auth", "get-or-create", f"client.{name}", *words)
        self.set_password(name)
        return self.login(name)

    def is_listening(self):
        return self.anonymous.is_served()

    def login(self, name, password=PASSWORD):
        """Also waits for a monitor that has just started."""
        wait_until("the dashboard listens", self.is_listening)
        response = self.anonymous.attempt_login(name, password)
        assert response.status == 200, response.body
        return Client(self, response.json["token"])
