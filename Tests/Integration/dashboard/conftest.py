import pytest
from harness.cluster import Cluster
from harness.dashboard import Dashboard
from harness.workspace import Workspace


@pytest.fixture(scope="module")
def dashboard():
    """The dashboard of a cluster that the tests of one file share."""
    with Workspace() as workspace:
        cluster = Cluster(workspace, monitors=1, is_encrypted=False)
        cluster.start()
        yield Dashboard(cluster)
        cluster.stop()
