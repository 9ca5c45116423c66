"""A cluster of separate processes on loopback."""

import shutil
import string
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from .archives import extract_cluster
from .commands import Command
from .processes import TIMEOUT, Process, Result, kill_all, wait_until
from .truth import register_gateway
from .workspace import NACRE, SMALL_JOURNAL, Workspace

OSDS = range(3)


def start_stage(name: str) -> int:
    """Monitors start first, then OSDs, then gateways."""
    return 0 if name.startswith("mon.") else 1 if name.startswith("osd.") else 2


class Cluster:
    """Monitors, OSDs and a gateway. `daemons` has their processes by name: `mon.a`, `osd.0`, `nbd`."""

    # Seconds in which a daemon must be ready, and must exit after SIGTERM.
    start_timeout = stop_timeout = TIMEOUT

    def __init__(
        self,
        workspace: Workspace,
        monitors: int,
        is_encrypted: bool,
        osds: int | None = None,
        osd_options: Sequence[object] = (),
    ) -> None:
        self.workspace = workspace
        self.path = Path(tempfile.mkdtemp(prefix="cluster-", dir=workspace.path))
        self.is_encrypted = is_encrypted
        self.monitors = {name: workspace.address() for name in string.ascii_lowercase[:monitors]}
        self.osds = list(OSDS if osds is None else range(osds))
        self.osd_options = osd_options
        self.gateways: dict[str, str] = {}
        self.daemons: dict[str, Process] = {}
        self._arguments: dict[str, Sequence[object]] = {}
        self.keyring: Path | None = None
        self.env: dict[str, object] = {"NACRE_MON": ",".join(self.monitors.values())}
        self.nacre = Command(workspace, NACRE, env=self.env)
        self.rbd = self.nacre.extended("rbd")

    def start(self) -> None:
        first, *others = self.monitors
        self.start_monitor(first)
        for name in others:
            self.start_monitor(name, "--join", self.monitors[first])
        if others:
            wait_until("all monitors vote", lambda: self.nacre.succeeds("mon", "add", *others))
        # One at a time, so that the OSDs get the numbers of their directories.
        for number in self.osds:
            self.start_osd(number)
        if self.is_encrypted:
            self.enable_auth()
            # Connections that exist stay as they are.
            for number in self.osds:
                self.restart(f"osd.{number}")
        self.start_gateway()

    def start_from(self, archive: Path) -> None:
        """Starts the cluster whose directory is in the archive."""
        extract_cluster(self.workspace, archive, "-C", self.path)
        self._start_stored()

    def make_template(self) -> Path:
        """Creates the monitor and the OSDs, stops them, and returns a sparse copy of their directories."""
        self.start_monitor()
        for number in self.osds:
            self.start_osd(number)
        self.wait_until_healthy()
        self.stop()
        template = self.path.with_suffix(".template")
        Command(self.workspace, "cp", "-a", "--sparse=always")(self.path, template)
        shutil.rmtree(self.path)
        return template

    def start_from_template(self, template: Path) -> None:
        """This saves writing the journals. All clusters of one template have the same id."""
        Command(self.workspace, "cp", "-aT")(template, self.path)
        self._start_stored()

    def _start_stored(self) -> None:
        self.start_monitor()
        self.start_osds()
        self.start_gateway()

    def start_again(self, *names: str) -> None:
        """Starts daemons that were stopped or killed, with their last arguments. The default is all of them."""
        names = names or tuple(name for name, daemon in self.daemons.items() if daemon.was_ended)
        for stage in sorted({start_stage(name) for name in names}):
            together = [name for name in names if start_stage(name) == stage]
            for daemon in [self.start_daemon(name, *self._arguments[name], wait=False) for name in together]:
                daemon.wait_for_output("^ready", self.start_timeout)

    def restart(self, name: str, kill: bool = False) -> Process:
        """Ends a daemon with SIGTERM or SIGKILL, and starts it with the same arguments."""
        if kill:
            self.kill(name)
        else:
            self.stop(name)
        self.start_again(name)
        return self.daemons[name]

    def start_daemon(self, name: str, *arguments: object, wait: bool = True) -> Process:
        self._arguments[name] = arguments
        daemon = self.daemons[name] = self.nacre.spawn(name, *arguments)
        if wait:
            daemon.wait_for_output("^ready", self.start_timeout)
        return daemon

    def start_monitor(self, name: str = "a", *options: object) -> Process:
        location = ("--data", self.path / f"mon.{name}", "--listen", self.monitors[name])
        return self.start_daemon(f"mon.{name}", "mon", "--name", name, *location, *options)

    def start_osd(self, number: int, *options: object, wait: bool = True) -> Process:
        name = f"osd.{number}"
        encryption = ("--encryption", "always") if self.is_encrypted else ()
        options = (*SMALL_JOURNAL, *encryption, *self.osd_options, *options)
        return self.start_daemon(name, "osd", "--data", self.path / name, *options, wait=wait)

    def add_osd(self, *options: object) -> Process:
        self.osds.append(len(self.osds))
        return self.start_osd(self.osds[-1], *options)

    def start_osds(self, wait: bool = True) -> None:
        """Starts the OSDs of an existing cluster together."""
        osds = [self.start_osd(number, wait=False) for number in self.osds]
        for osd in osds if wait else []:
            osd.wait_for_output("^ready", self.start_timeout)

    def start_gateway(self, name: str = "nbd", *options: object) -> Process:
        """Starts an NBD gateway. One of the same name gets the same address again."""
        if name not in self.gateways:
            self.gateways[name] = self.workspace.address()
            register_gateway(self, name, self.gateways[name])
        return self.start_daemon(name, "nbd", "--listen", self.gateways[name], *options)

    def _selected(self, names: Sequence[str]) -> list[Process]:
        """The daemons with these names, or all that were not ended."""
        return [self.daemons[name] for name in names] or [each for each in self.daemons.values() if not each.was_ended]

    def stop(self, *names: str) -> None:
        """Stops gateways, OSDs and monitors in this order. Fails if one has crashed, or does not stop cleanly."""
        for daemon in sorted(self._selected(names), key=lambda daemon: -start_stage(daemon.name)):
            daemon.stop(self.stop_timeout)

    def kill(self, *names: str) -> None:
        kill_all(self._selected(names))

    def stall(self, name: str, start_request: Callable[[], Result]) -> Result:
        """Suspends a daemon while a request starts, for less time than a lease lasts. Returns the request."""
        self.daemons[name].suspend()
        request = start_request()
        time.sleep(1.5)
        self.daemons[name].resume()
        return request

    def enable_auth(self) -> None:
        """From now on clients need keys. The commands of this object use the administrator's."""
        if self.keyring is None:
            self.nacre("auth", "enable", "--keyring", self.path / "admin.keyring")
            self.keyring = self.env["NACRE_KEYRING"] = self.path / "admin.keyring"

    def create_pool(self, name: str, groups: int = 8) -> None:
        self.nacre("osd", "pool", "create", name, groups)
        self.rbd("pool", "init", name)

    def uri(self, image: str, gateway: str = "nbd") -> str:
        return f"nbd://{self.gateways[gateway]}/{image}"

    def create_image(self, image: str, size: str = "64M") -> str:
        """Creates `pool/name`, and returns its URI."""
        self.rbd("create", "--size", size, image)
        return self.uri(image)

    def content(self, image: str) -> bytes:
        return self.rbd("export", "--no-progress", image, "-", text=False)

    def write_image(self, image: str, data: bytes) -> None:
        """Writes through the gateway."""
        source = self.workspace / "source"
        source.write_bytes(data)
        Command(self.workspace, "nbdcopy")(source, self.uri(image))
        source.unlink()

    def read_image(self, image: str) -> bytes:
        """Reads through the gateway."""
        return Command(self.workspace, "nbdcopy")(self.uri(image), "-", text=False)

    def health_checks(self) -> dict[str, Any]:
        return self.nacre.json("health", "detail")["checks"]

    def wait_until_healthy(self) -> None:
        wait_until("the cluster is healthy", lambda: self.nacre.json("health")["status"] == "HEALTH_OK")

    def osds_up(self) -> int:
        return self.nacre.json("osd", "stat")["num_up_osds"]

    def primary(self, pool: str, name: str) -> int:
        """The number of the OSD that is the primary of an object."""
        return self.nacre.json("osd", "map", pool, name)["acting_primary"]
