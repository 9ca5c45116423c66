"""Debian's Ceph programs and libraries, as clients of a cluster."""

import contextlib
from pathlib import Path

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


class RealCeph(CephClients):
    """Ceph's programs, as clients of a real Ceph. It creates a pool for images, unless told otherwise."""

    def __init__(self, conf, workspace, has_pool=True):
        self.conf = workspace / "real-ceph.conf"
        self.conf.write_text(Path(conf).read_text() + "admin_socket =\npid_file =\nlog_to_stderr = false\n")
        self.run = Command(workspace, env={"CEPH_CONF": self.conf})
        self.rbd, self.rados, self.ceph = (self.run.extended(name) for name in ("rbd", "rados", "ceph"))
        if has_pool:
            self.pool = workspace.path.name
            self.ceph("osd", "pool", "create", self.pool, 8)
            self.rbd("pool", "init", self.pool)


def admit(cluster, workspace):
    """Opens the cluster to Ceph's clients, and returns them."""
    cluster.nacre("config", "set", "global", "ceph_clients", "true")
    clients = CephClients(cluster, workspace)
    wait_until("rados is admitted", lambda: clients.run.succeeds("timeout", 10, "rados", "lspools"))
    return clients


def admit_to_hosts(host, workspace, pools, keys):
    """Opens a cluster of hosts to Ceph's clients, and returns their file. `keys` has the capabilities by name."""
    host.nacre("config", "set", "global", "ceph_clients", "true")
    for pool in pools:
        host.nacre("osd", "pool", "create", pool, 8)
        host.nacre("rbd", "pool", "init", pool)
    for name, caps in keys.items():
        host.nacre("auth", "get-or-create", f"client.{name}", *caps, "-o", workspace / f"{name}.keyring")
    conf = workspace / "ceph.conf"
    settings = ["admin_socket =", "log_file =", f"keyring = {workspace / '$id.keyring'}"]
    conf.write_text(host.nacre("config", "generate-minimal-conf") + "\n".join(settings) + "\n")
    probe = ("timeout", 10, "rados", "-c", conf, "--id", next(iter(keys)), "lspools")
    wait_until("rados is admitted", lambda: host.run.succeeds(*probe))
    return conf
