"""A file system with its metadata servers, and Ceph's clients for it."""

import contextlib
import itertools
import os
import sys

from .ceph import CephClients
from .commands import Command
from .processes import wait_until

numbers = itertools.count()


class FileSystem:
    """A new file system in a cluster. `fs` runs `nacre fs`."""

    def __init__(self, cluster, workspace, servers=("a",), name="files"):
        self.cluster, self.workspace, self.name = cluster, workspace, name
        self.fs = cluster.nacre.extended("fs")
        for server in servers:
            cluster.start_daemon(f"mds.{server}", "mds", "--name", server)
        self.fs("volume", "create", name)
        self.clients = CephClients(cluster, workspace)
        wait_until("rados is admitted", lambda: self.clients.run.succeeds("timeout", 10, "rados", "lspools"))
        if servers:
            self.active()

    def active(self, other_than=None, rank=0):
        """Waits for the server of a rank, and returns the name of its daemon."""

        def find():
            servers = self.fs.json("status", self.name)["mdsmap"]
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

    def _key_options(self, user):
        return ("--id", user, "--keyring", self.workspace / f"{user}.keyring") if user else ()

    def mount(self, root="/", user=None):
        """Mounts it with ceph-fuse until the test ends. Returns the directory, and the process."""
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
