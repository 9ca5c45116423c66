"""Fixtures for tests of images."""

import pytest
from harness.backups import Target
from harness.commands import delete_pool
from harness.erasure import ErasurePool
from harness.images import Images
from harness.repairs import wait_until_clean
from harness.workspace import Workspace


@pytest.fixture
def images(cluster, pool, workspace):
    """The images of a new pool in the shared cluster."""
    return Images(cluster, pool, workspace)


@pytest.fixture
def own_images(own_cluster, workspace):
    """The images of the pool `rbd` in a cluster for this test alone."""
    return Images(own_cluster(), "rbd", workspace)


@pytest.fixture
def start_pool(own_cluster, workspace):
    """A function that starts a cluster of three OSDs with one pool. It returns the cluster and the pool's images."""

    def start(kind, groups=8, capacity="256M"):
        cluster = own_cluster(osds=3, osd_options=("--capacity", capacity))
        cluster.nacre("osd", "pool", "delete", "rbd", "rbd", "--yes-i-really-really-mean-it")
        if kind == "erasure":
            ErasurePool(cluster.nacre, "pool", groups=groups)
        else:
            cluster.create_pool("pool", groups)
        wait_until_clean(cluster)
        return cluster, Images(cluster, "pool", workspace)

    return start


@pytest.fixture(scope="module")
def module_images(cluster, request):
    """The images of a pool that the tests of one file share. They do not change what others use."""
    pool = request.path.stem
    cluster.create_pool(pool)
    with Workspace() as workspace:
        yield Images(cluster, pool, workspace)
    delete_pool(cluster.nacre, pool)


@pytest.fixture
def second_pool(cluster, pool):
    """The name of another new pool. It is deleted before `pool`."""
    name = f"{pool}-second"
    cluster.create_pool(name)
    yield name
    delete_pool(cluster.nacre, name)


@pytest.fixture
def add_target(images):
    """A function that adds a backup target to the shared cluster, for this test."""
    targets = []

    def add(location, *options):
        targets.append(Target(images, location, *options))
        return targets[-1]

    yield add
    for target in targets:
        target.backup.attempt("target", "rm", target.name, "--yes-i-really-mean-it")
