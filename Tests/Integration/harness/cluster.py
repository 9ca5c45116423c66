"""A cluster of separate processes on loopback."""

import string
import tempfile
import time
from pathlib import Path

from .commands import Command
from .processes import kill_all, wait_until
from .workspace import NACRE, SMALL_JOURNAL

OSDS = range(3)


class Cluster:
    """Monitors, three OSDs and a gateway. `daemons` has their processes by name: `mon.a`, `osd.0`, `nbd`."""

    def __init__(self, workspace, monitors, is_encrypted):
        self.workspace = workspace
        self.path = Path(tempfile.mkdtemp(prefix="cluster-", dir=workspace.path))
        self.is_encrypted = is_encrypted
        self.monitors = {name: workspace.address() for name in string.ascii_lowercase[:monitors]}
        self.gateways = {}
        self.daemons = {}
        self.keyring = None
        self.env = {"NACRE_MON": ",".join(self.monitors.values())}
        self.nacre = Command(workspace, NACRE, env=self.env)
        self.rbd = self.nacre.extended("rbd")

    def start(self):
        first, *others = self.monitors
        self.start_monitor(first)
        for name in others:
            self.start_monitor(name, "--join", self.monitors[first])
        if others:
            wait_until("all monitors vote", lambda: self.nacre.succeeds("mon", "add", *others))
        # One at a time, so that the OSDs get the numbers of their directories.
        for number in OSDS:
            self.start_osd(number)
        if self.is_encrypted:
            self.enable_auth()
            # Connections that exist stay as they are.
            for number in OSDS:
                self.daemons[f"osd.{number}"].stop()
                self.start_osd(number)
        self.start_gateway()

    def start_from(self, archive):
        """Starts the cluster whose directory is in the archive."""
        self.workspace.attempt("tar", "-C", self.path, "-xf", archive).check_returncode()
        self.start_monitor()
        self.start_osds()
        self.start_gateway()

    def start_daemon(self, name, *arguments, wait=True):
        daemon = self.daemons[name] = self.nacre.spawn(name, *arguments)
        if wait:
            daemon.wait_for_output("^ready")
        return daemon

    def start_monitor(self, name="a", *options):
        place = ("--data", self.path / f"mon.{name}", "--listen", self.monitors[name])
        return self.start_daemon(f"mon.{name}", "mon", "--name", name, *place, *options)

    def start_osd(self, number, wait=True):
        name = f"osd.{number}"
        encryption = ("--encryption", "always") if self.is_encrypted else ()
        return self.start_daemon(name, "osd", "--data", self.path / name, *SMALL_JOURNAL, *encryption, wait=wait)

    def start_osds(self, wait=True):
        """Starts the OSDs of an existing cluster together."""
        osds = [self.start_osd(number, wait=False) for number in OSDS]
        for osd in osds if wait else []:
            osd.wait_for_output("^ready")

    def start_gateway(self, name="nbd", *options):
        """Starts an NBD gateway. One of the same name gets the same address again."""
        if name not in self.gateways:
            self.gateways[name] = self.workspace.address()
        return self.start_daemon(name, "nbd", "--listen", self.gateways[name], *options)

    def _remaining(self):
        return [daemon for daemon in self.daemons.values() if not daemon.was_ended]

    def stop(self):
        """Stops gateways, OSDs and monitors in this order. Fails if one has crashed, or does not stop cleanly."""
        for daemon in sorted(self._remaining(), key=lambda d: (d.name.startswith("mon."), d.name.startswith("osd."))):
            daemon.stop()

    def kill(self):
        kill_all(self._remaining())

    def stall(self, name, start_request):
        """Suspends a daemon while a request starts, for less time than a lease lasts. Returns the request."""
        self.daemons[name].suspend()
        request = start_request()
        time.sleep(1.5)
        self.daemons[name].resume()
        return request

    def enable_auth(self):
        """From now on clients need keys. The commands of this object use the administrator's."""
        if self.keyring is None:
            self.nacre("auth", "enable", "--keyring", self.path / "admin.keyring")
            self.keyring = self.env["NACRE_KEYRING"] = self.path / "admin.keyring"

    def create_pool(self, name, groups=8):
        self.nacre("osd", "pool", "create", name, groups)
        self.rbd("pool", "init", name)

    def uri(self, image, gateway="nbd"):
        return f"nbd://{self.gateways[gateway]}/{image}"

    def create_image(self, image, size="64M"):
        """Creates `pool/name`, and returns its URI."""
        self.rbd("create", "--size", size, image)
        return self.uri(image)

    def content(self, image):
        return self.rbd("export", "--no-progress", image, "-", text=False)

    def health_checks(self):
        return self.nacre.json("health", "detail")["checks"]

    def wait_until_healthy(self):
        wait_until("the cluster is healthy", lambda: self.nacre.json("health")["status"] == "HEALTH_OK")

    def osds_up(self):
        return self.nacre.json("osd", "stat")["num_up_osds"]

    def primary(self, pool, name):
        """The number of the OSD that is the primary of an object."""
        return self.nacre.json("osd", "map", pool, name)["acting_primary"]
