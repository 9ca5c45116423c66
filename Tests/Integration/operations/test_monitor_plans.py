"""The monitors' commands show their plans, refuse what cannot be mended, and log what they destroy."""

import errno
import json

import pytest
from harness.files import FileSystem

DELETE = ("osd", "pool", "delete", "gone", "gone", "--yes-i-really-really-mean-it")


def newest_line(nacre):
    return nacre.json("log", "last", 1, "info", "audit")[0]["message"]


def test_pool_is_deleted_by_its_plan_and_not_while_it_is_attached(own_cluster):
    cluster = own_cluster()
    nacre = cluster.nacre
    cluster.create_pool("gone")
    first = nacre.json(*DELETE, "--dry-run")
    assert f"Plan {first['digest']}: osd pool delete\n" in nacre(*DELETE, "--dry-run")
    nacre("osd", "pool", "rename", "gone", "kept")
    cluster.create_pool("gone")
    nacre.error(*DELETE, "--plan", first["digest"], status=errno.ESTALE)

    cluster.create_image("gone/x")
    cluster.rbd("attachment", "add", "gone/x", "sleeper")
    for options in (), ("--dry-run",):
        assert "attached to 'sleeper'" in nacre.error(*DELETE, *options, status=errno.EBUSY)
    plan = nacre.json(*DELETE, "--without-check", "--dry-run")
    nacre(*DELETE, "--without-check", f"--plan={plan['digest']}")
    assert nacre.lines("osd", "pool", "ls") == ["rbd", "kept"]
    assert "host='127.0.0.1'" in newest_line(nacre) and newest_line(nacre).endswith(plan["digest"])
    assert "--dry-run" in nacre.refused("osd", "pool", "ls", "--dry-run")

    epoch, old = nacre.json("osd", "stat")["epoch"], nacre("osd", "getcrushmap", text=False)
    nacre("osd", "crush", "reweight", "osd.0", 2)
    assert nacre("osd", "getcrushmap", epoch, text=False) == old != nacre("osd", "getcrushmap", text=False)


@pytest.mark.long
def test_voters_keep_their_keys_and_every_monitor_knows_the_host(own_cluster):
    cluster = own_cluster(3, osds=0)
    cluster.enable_auth()
    nacre = cluster.nacre
    assert "`nacre mon rm mon.c`" in nacre.error("auth", "rm", "mon.c", status=errno.EPERM)
    for name, address in cluster.monitors.items():
        nacre("--mon", address, "config-key", "set", name, "value")
        assert "host='127.0.0.1' entity='client.admin'" in newest_line(nacre)
    nacre("mon", "rm", "mon.c")
    nacre("auth", "rm", "mon.c")


@pytest.mark.long
def test_metadata_server_plans_its_part(own_cluster, workspace):
    cluster = own_cluster()
    cluster.stop("nbd")
    cluster.enable_auth()
    files = FileSystem(cluster, workspace, servers=("a",))
    subvolume, mail = files.fs.extended("subvolume"), ("files", "mail")
    subvolume("create", *mail)
    assert subvolume.json("authorize", *mail, "web", "--dry-run")["targets"][0]["name"] == "client.web"
    subvolume("authorize", *mail, "web")
    assert json.loads(subvolume("resize", *mail, 1 << 30))[1] == {"bytes_quota": 1 << 30}
    subvolume("snapshot", "create", *mail, "s")
    subvolume("snapshot", "rm", *mail, "s")
    assert "loses snapshot 's'" in newest_line(cluster.nacre)

    plan = subvolume.json("rm", *mail, "--dry-run")
    assert plan["stops"] == ["client.web loses its grant."]
    subvolume.error("rm", *mail, "--plan", "0", status=errno.ESTALE)
    cluster.nacre("auth", "get", "client.web")
    subvolume("rm", *mail, "--plan", plan["digest"])
    assert newest_line(cluster.nacre).endswith(plan["digest"])
    cluster.nacre.error("auth", "get", "client.web", status=errno.ENOENT)
    assert subvolume.json("rm", *mail, "--force", "--dry-run")["losses"] == []
