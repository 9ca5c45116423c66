"""A file system with its metadata servers, and Ceph's clients for it."""

import contextlib
import itertools
import json
import os
import re
import sys

import rados

from .ceph import CephClients
from .commands import Command
from .processes import wait_until

numbers = itertools.count()

# The daemons announce addresses on loopback, so the guest must send those to the emulator.
SHARE_LOOPBACK = """
ip addr del 127.0.0.1/8 dev lo
echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet
ip route add 127.0.0.1/32 via 10.0.2.2
"""


class FileSystem:
    """A new file system in a cluster. `fs` runs `nacre fs`."""

    is_nacre = True
    shortest_timeout = 5

    def __init__(self, cluster, workspace, servers=("a",), name="files"):
        self.cluster, self.workspace, self.name = cluster, workspace, name
        self.fs = cluster.nacre.extended("fs")
        for server in servers:
            self.start_server(server)
        self.fs("volume", "create", name)
        self.clients = CephClients(cluster, workspace)
        wait_until("rados is admitted", lambda: self.clients.run.succeeds("timeout", 10, "rados", "lspools"))
        if servers:
            self.active()

    def start_server(self, name):
        self.cluster.start_daemon(f"mds.{name}", "mds", "--name", name)

    def servers(self):
        return self.fs.json("status", self.name)["mdsmap"]

    def active(self, other_than=None, rank=0):
        """Waits for the server of a rank, and returns the name of its daemon."""

        def find():
            servers = self.servers()
            names = [f"mds.{each['name']}" for each in servers if each["state"] == "active" and each["rank"] == rank]
            return next((name for name in names if name != other_than), None)

        return wait_until("a server is active", find)

    def fail_over(self, rank=0):
        """Kills the server of a rank, and starts it again as a standby."""
        name = self.active(rank=rank)
        self.cluster.kill(name)
        self.active(other_than=name, rank=rank)
        self.cluster.start_again(name)

    def authorize(self, user, *grants):
        """Creates a key, and returns what the command has printed besides."""
        result = self.fs.attempt("authorize", self.name, f"client.{user}", *grants, "-o", f"{user}.keyring")
        assert result.returncode == 0, result.stderr
        return result.stdout + result.stderr

    def create_key(self, user, *capabilities):
        self.cluster.nacre("auth", "get-or-create", f"client.{user}", *capabilities, "-o", f"{user}.keyring")

    def shorten_timeout(self):
        self.fs("set", self.name, "session_timeout", self.shortest_timeout)

    def sessions(self):
        return self.fs.json("client", "ls", self.name)

    def session_of(self, user):
        return next(each["id"] for each in self.sessions() if each["client_metadata"]["entity_id"] == user)

    def evict(self, user):
        self.fs("client", "evict", self.name, self.session_of(user))

    def add_rank(self):
        """Starts a third server, and waits for rank 1."""
        self.start_server("c")
        self.fs("set", self.name, "max_mds", 2)
        self.active(rank=1)

    def create_tree(self, path, size=0, mode=0o755, rank=0):
        """Creates a directory that can have a quota and snapshots."""
        name = os.path.basename(path)
        self.fs("subvolume", "create", self.name, name, "--path", path, "--size", size, "--mode", f"{mode:o}")
        assert self.fs.json("subvolume", "info", self.name, name)["rank"] == rank

    def path_of(self, subvolume):
        return self.fs("subvolume", "getpath", self.name, subvolume).strip()

    def clone(self, source, snapshot, target, *options):
        self.fs("subvolume", "snapshot", "clone", self.name, source, snapshot, target, *options)
        status = self.fs.extended("clone", "status", self.name, target)
        wait_until("it is copied", lambda: status.json()["status"]["state"] == "complete")

    @contextlib.contextmanager
    def manager(self, user):
        """A function that sends a command of `fs` as drivers do. It returns the output or the error."""
        conf = {"keyring": str(self.workspace / f"{user}.keyring")}
        with rados.Rados(conffile=str(self.clients.conf), rados_id=user, conf=conf) as connection:

            def call(words, status=0, **arguments):
                command = {"prefix": f"fs {words}", "format": "json", "vol_name": self.name, **arguments}
                code, output, message = connection.mgr_command(json.dumps(command), b"")
                assert code == -status, message
                return message if status else output.decode()

            yield call

    def boot(self, system, script, *users, **options):
        """Starts a guest. Its file /settings has MONITOR, IS_NACRE, and each user's key under that name in capitals."""
        monitor = re.search(r"127\.0\.0\.1:\d+", self.clients.conf.read_text())[0]
        self._write_settings(system, monitor, users)
        return system.boot(Command(self.workspace), "guest", SHARE_LOOPBACK + script, **options)

    def _write_settings(self, system, monitor, users):
        keys = [f"{user.upper()}={self.cluster.nacre('auth', 'get-key', f'client.{user}')}" for user in users]
        settings = [f"MONITOR={monitor}", f"IS_NACRE={str(self.is_nacre).lower()}", *keys]
        (system.files / "settings").write_text("\n".join([*settings, ""]))

    def _key_options(self, user):
        return ("--id", user, "--keyring", self.workspace / f"{user}.keyring") if user else ()

    def mount(self, root="/", user=None, buffers=False):
        """Mounts it with ceph-fuse until the test ends. Returns the directory, and the process.

        It has the options of the manual. With `buffers`, it caches data, as ceph-fuse does by default.
        """
        path = self.workspace / f"mnt{next(numbers)}"
        path.mkdir()
        options = (
            "-f",
            "--client_fs",
            self.name,
            "-r",
            root,
            *self._key_options(user),
            "--fuse_disable_pagecache=true",
            f"--client_oc={str(buffers).lower()}",
        )
        process = self.clients.run.spawn(path.name, "ceph-fuse", *options, path)
        self.workspace.callback(Command(self.workspace, "umount", "--lazy", "--force").attempt, path)
        process.wait_for_output("starting fuse")
        wait_until("it is mounted", lambda: os.path.ismount(path))
        return path, process

    @contextlib.contextmanager
    def library(self, root="/", user=None):
        """A mount of libcephfs in this process."""
        import cephfs  # The smoke tests run without it.

        conf = {"keyring": str(self.workspace / f"{user}.keyring")} if user else {}
        client = cephfs.LibCephFS(conffile=str(self.clients.conf), auth_id=user or "admin", conf=conf)
        try:
            client.mount(root.encode(), self.name.encode())
            yield client
        finally:
            client.shutdown()

    def objects(self, *options):
        return self.clients.rados.lines("-p", f"cephfs.{self.name}.data", *options, "ls")

    def python(self, name, script, *arguments):
        return self.workspace.spawn(name, sys.executable, "-u", "-c", script, *arguments)

    def check(self):
        assert self.fs.json("check", self.name, "--data-objects")["found"] == 0
