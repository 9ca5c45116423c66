import pytest
from harness.files import FileSystem


@pytest.fixture
def files(own_cluster, workspace):
    """A file system with two servers, in a cluster that needs keys."""
    cluster = own_cluster()
    cluster.stop("nbd")
    cluster.enable_auth()
    return FileSystem(cluster, workspace, servers=("a", "b"))
