"""Two clusters that mirror to each other, and a witness, in network namespaces."""

import json
import re
import shutil

from .commands import Command
from .disks import assert_same
from .hosts import Hosts
from .processes import wait_until


class Site:
    """A cluster with keys on one host. Its `nacre up` also runs the mirror service."""

    def __init__(self, workspace, host, name):
        self.workspace, self.host, self.name = workspace, host, name
        self.nacre = host.nacre
        self.rbd = self.nacre.extended("rbd")
        self.mirror = self.rbd.extended("mirror")
        self.socket = workspace / f"{name}.socket"

    def up(self, wait=True):
        self.host.up("--mon-listen", self.host.address, "--nbd-socket", self.socket, "--busy-poll", 0, wait=wait)

    def create_pool(self, name):
        self.nacre("osd", "pool", "create", name, 4)
        self.rbd("pool", "init", name)

    def uri(self, image, socket=None):
        return f"nbd+unix:///{image}?socket={socket or self.socket}"

    def start_gateway(self, name):
        """Starts an NBD gateway in its own process. Returns that, and its socket."""
        socket = self.workspace / f"{self.name}-{name}.socket"
        listeners = ("--listen", self.workspace.address(), "--socket", socket, "--metrics-listen", "none")
        gateway = self.nacre.spawn(f"{self.name}-{name}", "nbd", *listeners)
        gateway.wait_for_output("^ready")
        return gateway, socket

    def create(self, image, data, *options):
        (self.workspace / "upload").write_bytes(data)
        self.rbd("import", "--no-progress", *options, "upload", image)

    def write(self, image, offset, data):
        """Writes through the gateway."""
        (self.workspace / "upload").write_bytes(data)
        Command(self.workspace, "qemu-io")("-f", "raw", "-c", f"write -s upload {offset} {len(data)}", self.uri(image))

    def try_write(self, image):
        """Whether the gateway accepts a write to the first sector."""
        return Command(self.workspace, "qemu-io").succeeds("-f", "raw", "-c", "write 0 512", self.uri(image))

    def content(self, image):
        return self.rbd("export", "--no-progress", image, "-", text=False)

    def check(self, image, expected):
        __tracebackhide__ = True
        assert_same(self.content(image), expected)

    def snapshots(self, image):
        return [snapshot["name"] for snapshot in self.rbd.json("snap", "ls", image)]

    def status(self, image):
        return self.mirror.json("image", "status", image)

    def is_primary(self, image):
        return self.rbd.json("info", image)["mirroring"]["primary"]

    def progress(self, image):
        """The fields in the description of a copy; empty unless it has a complete state."""
        kind, _, fields = self.status(image)["description"].partition(", ")
        return json.loads(fields) if kind == "replaying" else {}

    def first_copy_percent(self, image):
        found = re.search(r"COPY_IMAGE (\d+)%", self.status(image)["description"])
        return int(found[1]) if found else 0

    def health(self, check, word):
        """The details of a health check that contain the word."""
        found = self.nacre.json("health", "detail")["checks"].get(check, {"detail": []})
        return [detail["message"] for detail in found["detail"] if word in detail["message"]]

    def received_bytes(self):
        """What has arrived from other hosts."""
        return json.loads(self.host.ip("-j", "-s", "link", "show", "eth0"))[0]["stats64"]["rx"]["bytes"]


class Sites:
    """The sites `a` and `b`, and the host `witness`."""

    def __init__(self, workspace, hosts=None):
        self.workspace = workspace
        self.hosts = hosts or Hosts(workspace)
        first, second, self.witness = self.hosts
        self.a, self.b = Site(workspace, first, "site-a"), Site(workspace, second, "site-b")
        self._switch = Command(workspace, "ip", "-n", self.hosts.switch_namespace)

    def start(self):
        self.a.up(wait=False)
        self.b.up(wait=False)
        self.create_witness()
        self.a.host.wait_until_ready()
        self.b.host.wait_until_ready()

    def create_witness(self):
        """Starts an empty witness with keys. Its token is in the file `witness.token`."""
        host = self.witness
        shutil.rmtree(host.path, ignore_errors=True)
        host.up("--osds", 0, "--mon-listen", host.address)
        (self.workspace / "witness.token").write_text(host.nacre("rbd", "mirror", "witness", "token"))

    def enable(self, pool, mode="image"):
        """Creates a pool at both sites, and enables mirroring there."""
        for site in self.a, self.b:
            site.create_pool(pool)
            site.mirror("pool", "enable", pool, mode, "--site-name", site.name)
            # The default schedule would take snapshots in the middle of a test.
            site.mirror("snapshot", "schedule", "add", "--pool", pool, "52w")

    def exchange_token(self, pool):
        """Makes the sites peers. The token of site a is in the file `POOL.token`."""
        (self.workspace / f"{pool}.token").write_text(self.a.mirror("pool", "peer", "bootstrap", "create", pool))
        self.b.mirror("pool", "peer", "bootstrap", "import", pool, f"{pool}.token")

    def pair(self, pool, mode="image", witness=False):
        self.enable(pool, mode)
        self.exchange_token(pool)
        if witness:
            self.b.mirror("pool", "witness", pool, "witness.token")

    def cut_link(self):
        """Packets between the sites vanish. Both still reach the witness."""
        self._isolate("on")

    def repair(self):
        self._isolate("off")
        for host in self.hosts:
            host.reconnect()

    def _isolate(self, state):
        for site in self.a, self.b:
            self._switch("link", "set", site.host.name, "type", "bridge_slave", "isolated", state)


def wait_for_copy(source, image):
    """Waits until the other site has confirmed the newest snapshot of the mirror, and the earlier ones are removed."""

    def is_copied():
        status = source.status(image)
        return len(status["snapshots"]) == 1 and status["peer_sites"][0]["state"] == "up+replaying"

    wait_until(f"{image} is copied from {source.name}", is_copied)


def send(source, image):
    """Copies the present state of an image."""
    source.mirror("image", "snapshot", image)
    wait_for_copy(source, image)
