"""A file system in the real Ceph of the suite files-on-ceph, as the control for tests of files."""

from .ceph import RealCeph
from .files import FileSystem
from .processes import kill_all


class CephServers:
    """Ceph's metadata servers, with as much of `Cluster` as tests of files need. `nacre` runs `ceph`."""

    def __init__(self, clients):
        self.run, self.nacre, self.daemons = clients.run, clients.ceph, {}

    def start_again(self, *names):
        for name in names or [name for name, daemon in self.daemons.items() if daemon.was_ended]:
            self.daemons[name] = self.run.spawn(name, "ceph-mds", "-d", "-n", name)

    def kill(self, *names):
        """The default is all metadata servers. The monitor and the OSD keep running, because all tests share them."""
        names = names or list(self.daemons)
        kill_all([self.daemons[name] for name in names])
        for name in names:
            self.nacre("mds", "fail", name.removeprefix("mds."))

    stop = kill


class CephFileSystem(FileSystem):
    """Only one can exist at a time."""

    is_nacre = False
    shortest_timeout = 30

    def __init__(self, conf, workspace):
        self.workspace, self.name = workspace, "files"
        self.clients = RealCeph(conf, workspace, has_pool=False)
        self.cluster, self.ceph = CephServers(self.clients), self.clients.ceph
        self.fs = self.ceph.extended("fs")
        self.former_keys = self._keys()
        for server in "ab":
            self.start_server(server)
        pools = [f"cephfs.{self.name}.{kind}" for kind in ("meta", "data")]
        for pool in pools:
            self.ceph("osd", "pool", "create", pool, 4)
        self.fs("new", self.name, *pools)
        self.active()

    def _keys(self):
        return {each["entity"] for each in self.ceph.json("auth", "ls")["auth_dump"]}

    def remove(self):
        self.fs("volume", "rm", self.name, "--yes-i-really-mean-it")
        self.cluster.kill()
        for key in self._keys() - self.former_keys:
            self.ceph("auth", "rm", key)

    def start_server(self, name):
        self.cluster.start_again(f"mds.{name}")

    def servers(self):
        servers = self.fs.json("get", self.name)["mdsmap"]["info"].values()
        return [each | {"state": each["state"].removeprefix("up:")} for each in servers]

    def sessions(self):
        """Without those of the manager."""
        sessions = self.ceph.json("tell", f"mds.{self.name}:0", "client", "ls")
        return [each for each in sessions if each["client_metadata"].get("entity_id") != "x"]

    def evict(self, user):
        self.ceph("tell", f"mds.{self.name}:0", "client", "evict", f"id={self.session_of(user)}")

    def create_tree(self, path, size=0, mode=0o755, rank=0):
        with self.library() as client:
            client.mkdirs(path, mode)
            client.setxattr(path, "ceph.quota.max_bytes", b"%d" % size, 0)
            client.setxattr(path, "ceph.dir.pin", b"%d" % rank, 0)

    def check(self):
        assert self.ceph.json("tell", f"mds.{self.name}:0", "damage", "ls") == []
