"""Those who look at each host in turn: a user of the dashboard, and Prometheus."""

import itertools
import types

from ..dashboard import PASSWORD, Client
from ..dashboard_routes import perform
from ..web import request

IMAGE = "rbd/by-dashboard"
VIEWS = ("overview", "history", "images", "schedules", "mirror", "s3", "files", "jobs", "backups?target=offsite")
PAGES = ("/", "/api/pool?name=coded-zstd", "/api/image?name=mirrored/nbd", *(f"/api/{view}" for view in VIEWS))


class Visitors:
    def __init__(self, deployment, watch):
        self.deployment, self.watch, self.turns = deployment, watch, itertools.cycle(deployment.systems)
        self.certificate = deployment.workspace / "dashboard.pem"
        dashboard = deployment.nacre.extended("dashboard")
        dashboard("user", "set", "admin", "-i", deployment.upload("password", PASSWORD.encode()))
        dashboard("enable")
        self.certificate.write_text(dashboard("certificate"))

    def visit_next(self):
        system = next(self.turns)
        try:
            if not self._is_away(system):
                self._visit(system)
        except Exception:
            if not self._is_away(system):
                raise

    def make_changes(self):
        """The dashboard runs these commands in the sandbox of the monitor's service."""
        for system in self.deployment.systems:
            client = self._log_in(system)
            perform(client, "image/create", image=IMAGE, size="1M")
            perform(client, "backup/create", image=IMAGE, target="offsite")
            self.deployment.rbd("rm", "--no-progress", IMAGE)

    def _is_away(self, system):
        fault = self.watch.fault
        return fault and fault.is_host_away and fault.system is system

    def _log_in(self, system):
        server = types.SimpleNamespace(host=system.address, port=8443, certificate=self.certificate)
        response = Client(server).attempt_login("admin")
        assert response.status == 200, (system.name, response.body)
        return Client(server, response.json["token"])

    def _visit(self, system):
        client = self._log_in(system)
        for method, page in *(("GET", page) for page in PAGES), ("DELETE", "/api/session"):
            response = client.request(method, page)
            assert response.status == 200, (system.name, page, response.body)
        for port in 9283, 9284, 9285:
            status, text = request(f"http://{system.address}:{port}/metrics")
            assert status == 200, (system.name, port, text)
