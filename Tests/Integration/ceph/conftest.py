import pytest
from harness.tools import Tools


@pytest.fixture
def tools(cluster, pool, ceph):
    """Both tools and both protocols, in a new pool of the shared cluster."""
    with ceph.connect() as connection, connection.open_ioctx(pool) as ioctx:
        yield Tools(cluster, ceph, pool, ioctx)
