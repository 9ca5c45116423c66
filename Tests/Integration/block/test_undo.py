"""`nacre undo` brings back what commands have removed or overwritten."""

import errno

import pytest
from harness.ceph import admit
from harness.disks import MIB, wait_until_closed
from harness.error_advice import follow, printed
from harness.processes import wait_until

OLD, NEW = b"\x01" * MIB, b"\x02" * MIB


@pytest.fixture
def images(own_images):
    follow(own_images.nacre, printed(own_images.nacre, "undo", "ls"), "config set")
    return own_images


def entries(images):
    return {row["kind"]: row for row in images.nacre.json("undo", "ls")}


def undo(images, kind):
    images.nacre("undo", entries(images)[kind]["id"])


def test_steps_are_undone_in_reverse(images):
    nacre, rbd, cluster = images.nacre, images.rbd, images.cluster
    images.create("disk", "2M", OLD + OLD)
    rbd("snap", "create", "disk@s")
    cluster.write_image("rbd/disk", NEW + NEW)
    rbd("resize", "--allow-shrink", "--size", "1M", "disk")
    rbd("snap", "rollback", "disk@s")
    rbd("snap", "rm", "disk@s")
    rbd("rm", "disk")
    kept = entries(images)
    assert list(kept) == ["shrink", "rollback", "snapshot", "image"]
    assert kept["image"]["name"] == "rbd/disk" and kept["image"]["bytes"] >= 4 * MIB
    assert rbd("ls") == rbd("trash", "ls") == ""

    assert nacre.json("undo", kept["image"]["id"], "--dry-run")["losses"] == [] and rbd("ls") == ""
    follow(nacre, nacre.refused("undo", kept["snapshot"]["id"], status=errno.ENOENT), "undo")
    undo(images, "snapshot")
    assert "contents 'rbd/disk'" in nacre("undo", kept["shrink"]["id"], "--dry-run")
    undo(images, "shrink")
    assert (images.read("disk"), images.read("disk@s")) == (NEW + NEW, OLD + OLD)
    nacre("undo", "forget", kept["rollback"]["id"])
    undo(images, "rollback")
    assert images.read("disk") == OLD + OLD
    nacre.refused("undo", "nothing", status=errno.ENOENT)


def test_pool_comes_back_with_its_clones(images):
    nacre, rbd, cluster = images.nacre, images.rbd, images.cluster
    images.create("base", "1M", OLD)
    rbd("snap", "create", "base@s")
    cluster.create_pool("vms")
    images.clone("base@s", "vms/disk")
    assert cluster.read_image("vms/disk") == OLD
    nacre("pool", "delete", "vms", "vms", "--yes-i-really-really-mean-it")
    assert nacre.lines("pool", "ls") == ["rbd"] and rbd("children", "base@s") == ""
    rbd("snap", "rm", "base@s")
    nacre("undo", "forget", entries(images)["snapshot"]["id"])

    cluster.create_pool("vms")
    assert nacre("rbd", "ls", "vms") == ""
    nacre.refused("undo", entries(images)["pool"]["id"], status=errno.EEXIST)
    nacre("pool", "rename", "vms", "newer")
    undo(images, "pool")
    assert cluster.read_image("vms/disk") == OLD


def test_gateway_frees_quota_and_expired_entries(images):
    nacre, rbd = images.nacre, images.rbd
    images.create("disk", "8M", OLD * 8)
    nacre("pool", "set-quota", "rbd", "max_bytes", "6M")
    wait_until("the quota is reached", lambda: "POOL_FULL" in images.cluster.health_checks())
    rbd("rm", "disk")
    wait_until("the quota has room", lambda: "POOL_FULL" not in images.cluster.health_checks())
    nacre("config", "set", "global", "undo_period", "1")
    images.create("brief", "1M", OLD)
    rbd("rm", "brief")
    wait_until("it has expired", lambda: [row["name"] for row in nacre.json("undo", "ls")] == ["rbd/disk"])


def test_oldest_entry_is_given_up_for_a_nearly_full_osd(start_pool):
    cluster, images = start_pool("replicated", capacity="512M")
    nacre, rbd = images.nacre, images.rbd
    nacre("config", "set", "global", "undo_period", "1d")
    for name, size in ("mine", 1), ("oldest", 96), ("younger", 1):
        images.create(name, f"{size}M", OLD * size)
    rbd("trash", "mv", "mine")
    rbd("rm", "oldest")
    rbd("rm", "younger")
    images.create("live", "512M")
    offsets = iter(range(0, 512, 8))

    def is_given_up():
        if max(osd["utilization"] for osd in nacre.json("osd", "df")["nodes"]) < 85:
            images.io("live", f"write -P 3 {next(offsets)}M 8M")
        return "undo gives up image 'pool/oldest'" in nacre("log", "last")

    wait_until("the log names the entry", is_given_up)
    wait_until("it is freed", lambda: [row["name"] for row in nacre.json("undo", "ls")] == ["pool/younger"])
    assert "mine" in rbd("trash", "ls")


def test_ceph_uses_its_trash_and_works_beside_kept_things(images, workspace):
    ceph, rbd = admit(images.cluster, workspace), images.rbd
    images.create("disk", "1M", OLD)
    images.create("gone", "1M")
    rbd("rm", "gone")
    rbd("snap", "limit", "set", "--limit", 1, "disk")
    rbd("snap", "create", "disk@s")
    rbd("snap", "rm", "disk@s")
    assert ceph.rbd("snap", "ls", "disk") == ceph.rbd("trash", "ls") == ""
    ceph.rbd("snap", "create", "disk@s")
    ceph.rbd("snap", "purge", "disk")
    ceph.rbd("rm", "disk")
    ceph.rbd("trash", "purge")
    rows = images.nacre.json("undo", "ls")
    assert [row["name"] for row in rows] == ["rbd/gone", "rbd/disk@s", "rbd/disk"]
    assert rows[2]["expires"] - rows[2]["created"] == 86400
    for row in reversed(rows):
        images.nacre("undo", row["id"])
    assert ceph.content("rbd/disk@s") == OLD

    rbd("snap", "rm", "disk@s")
    ceph.rbd("--rbd-move-to-trash-on-remove=false", "rm", "disk")
    assert entries(images) == {} and images.data_objects() == []


def test_pool_brings_back_the_pools_that_its_images_need(images):
    nacre, rbd, cluster = images.nacre, images.rbd, images.cluster
    pools = ["vms", "gold", "data", "other"]
    for pool in pools:
        cluster.create_pool(pool, 1)
    rbd("create", "gold/template", "--size", "1M")
    rbd("create", "vms/split", "--size", "1M", "--data-pool", "data")
    for image in "gold/template", "vms/split":
        cluster.write_image(image, OLD)
        wait_until_closed(rbd, image)
    rbd("snap", "create", "gold/template@s")
    rbd("clone", "gold/template@s", "vms/clone")
    for pool in pools:
        nacre("osd", "pool", "delete", pool, pool, "--yes-i-really-really-mean-it")
    ids = {row["name"]: row["id"] for row in nacre.json("undo", "ls")}

    cluster.create_pool("gold", 1)
    message = nacre.error("undo", ids["vms"], status=errno.EEXIST)
    refusal = nacre.error("undo", "forget", ids["gold"], status=errno.EBUSY)
    assert "vms" in refusal
    nacre("osd", "pool", "rename", "gold", "newer")
    follow(nacre, message, "undo")
    assert cluster.content("vms/clone") == cluster.content("vms/split") == OLD
    nacre.error("undo", ids["vms"], status=errno.ENOENT)
    nacre("undo", "forget", ids["other"])
    assert nacre.json("undo", "ls") == []
