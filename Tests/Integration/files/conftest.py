import pytest
from harness.ceph_files import CephFileSystem
from harness.files import FileSystem


class HostFileSystem(FileSystem):
    """A file system on three hosts that run `nacre up`. Only guests can mount it."""

    def __init__(self, hosts, workspace):
        hosts.start()
        self.hosts, self.cluster, self.workspace, self.name = hosts, hosts[0], workspace, "files"
        self.fs = self.cluster.nacre.extended("fs")
        self.monitor = self.fs("volume", "create", self.name).split("mount -t ceph ")[1].split(":/ ")[0]
        self.active()

    def start_server(self, name):
        """Each host runs one already."""

    def fail_over(self, rank=0):
        """Kills all daemons on the host of a rank, and starts them again."""
        name = self.active(rank=rank)
        host = next(host for host in self.hosts if f"mds.{host.name}" == name)
        host.process.kill()
        host.up()
        self.cluster.wait_until_healthy()

    def boot(self, system, script, *users, **options):
        self._write_settings(system, self.monitor, users)
        return system.boot(self.cluster.run, "guest", script, **options)


@pytest.fixture
def files(own_cluster, workspace, pytestconfig):
    """A file system with two servers, in a cluster that needs keys. In the suite against-ceph, that is Ceph."""
    if conf := pytestconfig.getoption("real_ceph"):
        files = CephFileSystem(conf, workspace)
        yield files
        files.remove()
    else:
        cluster = own_cluster()
        cluster.stop("nbd")
        cluster.enable_auth()
        yield FileSystem(cluster, workspace, servers=("a", "b"))


@pytest.fixture
def host_files(workspace, pytestconfig, request):
    """Like `files`, but on Nacre a failover also kills a monitor and an OSD."""
    if pytestconfig.getoption("real_ceph"):
        return request.getfixturevalue("files")
    return HostFileSystem(request.getfixturevalue("hosts"), workspace)
