"""Configuration files are read as Ceph reads them, and pools that are needed stay."""

import errno

import pytest
from harness.commands import Command
from harness.workspace import NACRE

FILES = [
    "[client.admin]\nrbd default pool = POOL\n[client]\nrbd default pool = none\n",
    "[client.other]\nrbd default pool = none\n[client]\nrbd_default_pool = 'POOL' ; ours\n",
    '[global]\r\nrbd default pool = none\r\n[global]\r\nrbd default pool = "POOL"\r\n',
    "[client]\nrbd default data pool = POOL\nrbd default pool = \\\n${rbd_default_data_pool}\n",
]


@pytest.mark.parametrize("text", FILES)
def test_the_default_pool_is_that_of_ceph_conf(cluster, workspace, pool, text):
    cluster.rbd("create", "--size", "1M", f"{pool}/disk")
    text = cluster.nacre("config", "generate-minimal-conf") + text.replace("POOL", pool)
    conf = workspace / "c.conf"
    conf.write_bytes(text.encode())
    assert Command(workspace, "ceph-conf")("-c", conf, "--show-config-value", "rbd_default_pool").strip() == pool
    for saved in (text.encode(), text.encode("utf-8-sig"), text.encode("utf-16")):
        conf.write_bytes(saved)
        assert Command(workspace, NACRE, "rbd").lines("-c", conf, "ls") == ["disk"]


def test_the_file_can_send_removed_images_to_the_trash(cluster, workspace, pool):
    cluster.rbd("create", "--size", "1M", f"{pool}/disk")
    conf = workspace / "c.conf"
    conf.write_text(cluster.nacre("config", "generate-minimal-conf") + "rbd move to trash on remove = true\n")
    cluster.rbd("-c", conf, "rm", f"{pool}/disk")
    assert [entry["name"] for entry in cluster.rbd.json("trash", "ls", pool)] == ["disk"]


def test_no_client_deletes_a_pool_that_a_clone_needs(cluster, ceph, pool):
    cluster.nacre("pool", "create", "templates", "8")
    cluster.rbd("create", "--size", "1M", "templates/t")
    cluster.rbd("snap", "create", "templates/t@s")
    cluster.rbd("clone", "templates/t@s", f"{pool}/vm")
    words = ("osd", "pool", "delete", "templates", "templates", "--yes-i-really-really-mean-it")
    for program in (cluster.nacre, ceph.ceph):
        assert f"{pool}/vm" in program.refused(*words, status=errno.EBUSY)
    cluster.rbd("flatten", f"{pool}/vm")
    cluster.rbd("create", "--size", "1M", "templates/moving")
    cluster.rbd("migration", "prepare", "templates/moving", f"{pool}/moved")
    assert "migration" in ceph.ceph.refused(*words, status=errno.EBUSY)
    for step in ("execute", "commit"):
        cluster.rbd("migration", step, f"{pool}/moved")
    ceph.ceph(*words)
