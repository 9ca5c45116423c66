"""Commands name the clients that they cut off, and health names them afterwards."""

import errno

import pytest
from harness.connections import Connection
from harness.processes import wait_until

pytestmark = pytest.mark.long


@pytest.fixture
def site(own_cluster, workspace):
    """A cluster, and a client of `rbd/disk` through a gateway whose key allows only that pool."""
    cluster = own_cluster()
    cluster.enable_auth()
    cluster.create_pool("fast")
    cluster.create_image("disk", "8M")
    keyring = workspace / "narrow.keyring"
    rights = ("mon", "profile rbd", "osd", "profile rbd pool=rbd")
    keyring.write_text(cluster.nacre("auth", "get-or-create", "client.narrow", *rights))
    cluster.start_gateway("narrow", "--id", "narrow", "--keyring", keyring)
    client = Connection(workspace, cluster.gateways["narrow"], "disk", "127.0.0.2")
    assert client.write(1) == "ok"
    return cluster, client


def wait_until_health_names_the_client(cluster):
    def lines():
        return cluster.nacre("health", "detail").splitlines()

    wait_until("health names the client", lambda: any("127.0.0.2" in each and "cut off" in each for each in lines()))


@pytest.mark.parametrize("target", [("fast/disk",), ("--data-pool", "fast")])
def test_commit_is_refused_until_the_key_allows_the_new_place(site, target):
    cluster, client = site
    assert "client.narrow" in cluster.rbd.attempt("migration", "prepare", "disk", *target).stderr
    cluster.rbd("migration", "execute", "--no-progress", "disk")
    for command in ("migration", "commit"), ("task", "add", "migration", "commit"):
        message = cluster.rbd.error(*command, "disk", status=errno.EPERM)
        assert "127.0.0.2" in message and "client.narrow" in message
    assert client.write(2) == "ok"
    cluster.nacre("auth", "caps", "client.narrow", "mon", "profile rbd", "osd", "profile rbd")
    cluster.rbd("migration", "commit", "--no-progress", "disk")
    assert [client.read(), client.write(3)] == [2, "ok"]


def test_forced_commit_cuts_the_client_off(site):
    cluster, client = site
    cluster.rbd("migration", "prepare", "disk", "fast/disk")
    cluster.rbd("migration", "execute", "--no-progress", "disk")
    result = cluster.rbd.attempt("migration", "commit", "--no-progress", "--force", "disk")
    assert result.returncode == 0 and "127.0.0.2" in result.stderr
    wait_until_health_names_the_client(cluster)
    assert client.write(2) == "EPERM"


def test_renaming_a_pool_names_the_keys_in_use_that_lose_it(site):
    cluster, client = site

    def rename(old, new):
        result = cluster.nacre.attempt("osd", "pool", "rename", old, new)
        assert result.returncode == 0
        return result.stdout + result.stderr

    assert "warning" not in rename("fast", "faster")
    assert "client.narrow loses access to pool 'vms'" in rename("rbd", "vms")
    wait_until_health_names_the_client(cluster)
    assert "warning" not in rename("vms", "rbd")
    wait_until("health is quiet", lambda: "cut off" not in cluster.nacre("health", "detail"))
    assert client.write(2) == "ok"
