"""Network namespaces as hosts."""

import os

import pytest

from .commands import Command
from .processes import wait_until
from .workspace import NACRE, SMALL_JOURNAL


class Host:
    """A host with its own name, loopback and address. `process` is its `nacre up`."""

    def __init__(self, workspace, number, switch):
        self.name = f"host{number}"
        self.address = f"10.77.1.{number}"
        self.path = workspace / self.name
        self.process = None
        self._switch = switch
        namespace = add_namespace(workspace, self.name)
        switch("link", "add", self.name, "type", "veth", "peer", "name", "eth0", "netns", namespace)
        switch("link", "set", self.name, "master", "br0", "up")
        ip = Command(workspace, "ip", "-n", namespace)
        ip("addr", "add", f"{self.address}/24", "dev", "eth0")
        for link in ("lo", "eth0"):
            ip("link", "set", link, "up")
        rename = ("unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', self.name)
        self.run = Command(workspace, "ip", "netns", "exec", namespace, *rename)
        files = {"NACRE_CONF": self.path / "cluster.conf", "NACRE_KEYRING": self.path / "keyring"}
        self.nacre = Command(workspace, *self.run.words, NACRE, env=files)

    def up(self, *options):
        self.process = self.run.spawn(self.name, NACRE, "up", "--data", self.path, *SMALL_JOURNAL, *options)
        self.process.wait_for_output("^ready$")

    def restart(self):
        self.process.stop()
        self.up()

    def join(self, other):
        self.up("--join", other.nacre.json("auth", "invite")["token"])

    def disconnect(self):
        """Pulls the cable: packets to the host vanish, and no connection is refused."""
        self._switch("link", "set", self.name, "down")

    def reconnect(self):
        self._switch("link", "set", self.name, "up")

    def voters(self):
        return self.nacre.json("quorum_status")["quorum_names"]

    def wait_for_quorum(self, size):
        wait_until(f"{size} monitors vote", lambda: len(self.voters()) == size)

    def wait_until_healthy(self):
        wait_until(f"{self.name} sees a healthy cluster", lambda: self.nacre("health") == "HEALTH_OK\n")


class Hosts(list):
    """Three hosts on a bridge. The bridge has its own namespace, so the machine's network does not change."""

    def __init__(self, workspace):
        if os.geteuid() != 0:
            pytest.fail("network namespaces need root: run this test with sudo")
        switch = Command(workspace, "ip", "-n", add_namespace(workspace, "switch"))
        switch("link", "add", "br0", "up", "type", "bridge")
        super().__init__(Host(workspace, number, switch) for number in (1, 2, 3))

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
