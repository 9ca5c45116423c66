"""Two sites and a witness."""

import itertools

import pytest
from harness.sites import Sites
from harness.workspace import Workspace

pool_numbers = itertools.count()


@pytest.fixture(scope="module")
def shared_sites():
    """Each test file gets new sites, because the mirror services keep polling the pools of finished tests."""
    with Workspace() as workspace:
        sites = Sites(workspace)
        sites.start()
        yield sites
        sites.hosts.stop()


@pytest.fixture
def sites(shared_sites):
    """Sites that tests share. They may cut the link, but they end no daemon."""
    yield shared_sites
    shared_sites.repair()


@pytest.fixture
def pool():
    """A name for `Sites.pair` that no other test has."""
    return f"mirrored{next(pool_numbers)}"


@pytest.fixture
def own_sites(workspace, hosts):
    """Sites for this test alone."""
    sites = Sites(workspace, hosts)
    sites.start()
    return sites
