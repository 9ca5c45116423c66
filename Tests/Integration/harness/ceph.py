"""Debian's Ceph programs and libraries, as clients of a cluster."""

import contextlib

import rados

from .commands import Command
from .processes import TIMEOUT, wait_until


class CephClients:
    """`run` starts any program that uses librados; `rbd`, `rados` and `ceph` are Ceph's own."""

    def __init__(self, cluster, workspace, keyring=None):
        self.conf = workspace / "ceph.conf"
        settings = ["admin_socket =", "log_file =", "log_to_stderr = false"]
        if keyring := keyring or cluster.keyring:
            settings.append(f"keyring = {keyring}")
        self.conf.write_text(cluster.nacre("config", "generate-minimal-conf") + "\n".join(settings) + "\n")
        self.run = Command(workspace, env={"CEPH_CONF": self.conf})
        self.rbd, self.rados, self.ceph = (self.run.extended(name) for name in ("rbd", "rados", "ceph"))
        self.qemu_io = self.run.extended("qemu-io", "-f", "raw")

    def content(self, image):
        return self.rbd("export", "--no-progress", image, "-", text=False)

    @contextlib.contextmanager
    def connect(self):
        """A connection of librados. Without a cache, each request of librbd is one request to an OSD."""
        connection = rados.Rados(conffile=str(self.conf), rados_id="admin", conf={"rbd_cache": "false"})
        connection.connect(TIMEOUT)
        try:
            yield connection
        finally:
            connection.shutdown()


def admit(cluster, workspace):
    """Opens the cluster to Ceph's clients, and returns them."""
    cluster.nacre("config", "set", "global", "ceph_clients", "true")
    clients = CephClients(cluster, workspace)
    wait_until("rados is admitted", lambda: clients.run.succeeds("timeout", 10, "rados", "lspools"))
    return clients
