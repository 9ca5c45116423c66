import pytest
from harness.ceph_files import CephFileSystem
from harness.files import FileSystem


@pytest.fixture
def files(own_cluster, workspace, pytestconfig):
    """A file system with two servers, in a cluster that needs keys. In `tools/against-ceph`, that is Ceph."""
    if conf := pytestconfig.getoption("real_ceph"):
        files = CephFileSystem(conf, workspace)
        yield files
        files.remove()
    else:
        cluster = own_cluster()
        cluster.stop("nbd")
        cluster.enable_auth()
        yield FileSystem(cluster, workspace, servers=("a", "b"))
