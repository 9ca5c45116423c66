"""Network namespaces as hosts."""

import contextlib
import ctypes
import json
import os
import sys
from pathlib import Path

import pytest

from .commands import Command
from .processes import Process, wait_until
from .workspace import NACRE, SMALL_JOURNAL, Workspace


class Host:
    """A host with its own name, loopback and address. `process` is its `nacre up`."""

    def __init__(self, workspace, number, switch):
        self.name = f"host{number}"
        self.address = f"10.77.1.{number}"
        self.path = workspace / self.name
        self.process = None
        self.journal_options = SMALL_JOURNAL
        self._workspace = workspace
        self._switch = switch
        self._namespace = add_namespace(workspace, self.name)
        self.ip = Command(workspace, "ip", "-n", self._namespace)
        self.ip("link", "set", "lo", "up")
        self.plug("br0", self.name, "eth0", self.address)
        self.run = self.run_as(self.name)
        self.program = NACRE

    def plug(self, bridge, port, interface, address):
        """Connects a new interface to a new port of a bridge."""
        self._switch("link", "add", port, "type", "veth", "peer", "name", interface, "netns", self._namespace)
        self._switch("link", "set", port, "master", bridge, "up")
        self.ip("addr", "add", f"{address}/24", "dev", interface)
        self.ip("link", "set", interface, "up")

    def run_as(self, hostname):
        """Runs programs in the network of this host, under this name."""
        rename = ("unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', hostname)
        return Command(self._workspace, "ip", "netns", "exec", self._namespace, *rename)

    @contextlib.contextmanager
    def entered(self):
        """Moves the calling thread into the network of this host. New threads and processes inherit that."""
        with Path("/proc/thread-self/ns/net").open() as own, Path("/run/netns", self._namespace).open() as theirs:
            assert ctypes.CDLL(None).setns(theirs.fileno(), 0) == 0
            try:
                yield
            finally:
                assert ctypes.CDLL(None).setns(own.fileno(), 0) == 0

    @property
    def nacre(self):
        return self.client(self.program)

    def client(self, program):
        """A program, with the configuration and the keyring of this host."""
        files = {"NACRE_CONF": self.path / "cluster.conf", "NACRE_KEYRING": self.path / "keyring"}
        return Command(self._workspace, *self.run.words, program, env=files)

    def up(self, *options, wait=True):
        arguments = ("--data", self.path, *self.journal_options, *options)
        self.process = self.run.spawn(self.name, self.program, "up", *arguments)
        if wait:
            self.wait_until_ready()

    def wait_until_ready(self):
        self.process.wait_for_output("^ready$")

    def restart(self):
        self.process.stop()
        self.up()

    def invite(self):
        return self.nacre.json("auth", "invite")["token"]

    def join(self, other, *options):
        self.up("--join", other.invite(), *options)

    def remove_address(self):
        self.ip("addr", "del", f"{self.address}/24", "dev", "eth0")

    def add_address(self, address):
        self.address = address
        self.ip("addr", "add", f"{address}/24", "dev", "eth0")

    def disconnect(self) -> None:
        """Pulls the cable: packets to the host vanish, and no connection is refused."""
        self._switch("link", "set", self.name, "down")

    def reconnect(self):
        self._switch("link", "set", self.name, "up")

    def write_image(self, image, data):
        """Writes through the gateway of this host."""
        source = self._workspace / "source"
        source.write_bytes(data)
        self.run("nbdcopy", "--flush", source, f"nbd://127.0.0.1/{image}")

    def read_image(self, image):
        return self.run("nbdcopy", f"nbd://127.0.0.1/{image}", "-", text=False)

    def voters(self):
        return self.nacre.json("quorum_status")["quorum_names"]

    def wait_for_quorum(self, size):
        wait_until(f"{size} monitors vote", lambda: len(self.voters()) == size)

    def wait_until_healthy(self):
        wait_until(f"{self.name} sees a healthy cluster", lambda: self.nacre("health") == "HEALTH_OK\n")


class Hosts(list[Host]):
    """Hosts on a bridge. The bridge has its own namespace, so the machine's network does not change."""

    def __init__(self, workspace: Workspace, count: int = 3) -> None:
        if os.geteuid() != 0:
            pytest.fail("network namespaces need root: run this test with sudo")
        self.switch_namespace = add_namespace(workspace, "switch")
        switch = self._switch = Command(workspace, "ip", "-n", self.switch_namespace)
        switch("link", "add", "br0", "up", "type", "bridge")
        super().__init__(Host(workspace, number, switch) for number in range(1, count + 1))
        self._workspace = workspace

    def add(self):
        self.append(Host(self._workspace, len(self) + 1, self._switch))
        return self[-1]

    def set_forwarding(self, is_on):
        """While this is off, the switch drops all packets. The links stay up."""
        self._switch("link", "set", "br0", "up" if is_on else "down")

    def capture_packets(self, file: Path) -> Process:
        """Returns a process that writes all packets between the hosts to the file."""
        script = Path(__file__).with_name("packet_capture.py")
        in_switch = Command(self._workspace, "ip", "netns", "exec", self.switch_namespace)
        capture = in_switch.spawn("capture", sys.executable, script, file)
        capture.wait_for_output("^ready")
        return capture

    def bytes_sent(self) -> int:
        """What all hosts have sent to each other so far."""
        ports = json.loads(self._switch("-json", "-stats", "link", "show", "type", "veth"))
        return sum(port["stats64"]["rx"]["bytes"] for port in ports)

    def add_second_network(self):
        """Gives each host an address in 10.77.2.0/24."""
        self._switch("link", "add", "br1", "up", "type", "bridge")
        for number, host in enumerate(self, 1):
            host.plug("br1", f"{host.name}-back", "eth1", f"10.77.2.{number}")

    def start(self):
        """Makes a healthy cluster with a monitor, an OSD and a gateway on each host."""
        first, second, third = self
        first.up("--mon-listen", first.address, "--osds", 1)
        second.join(first)
        third.join(second)
        third.wait_for_quorum(3)
        first.wait_until_healthy()

    def stop(self):
        for host in reversed(self):
            if host.process and not host.process.was_ended:
                host.process.stop()


def add_namespace(workspace, suffix):
    name = f"{workspace.path.name}-{suffix}"
    netns = Command(workspace, "ip", "netns")
    netns("add", name)
    workspace.callback(netns, "del", name)
    return name
