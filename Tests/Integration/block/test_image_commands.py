"""The commands that manage images: names, the trash, namespaces, metadata, limits and groups."""

import errno
import json
import re
import subprocess

import pytest
from harness.commands import Command
from harness.disks import KIB, MIB
from harness.images import connect
from harness.processes import wait_until
from harness.writers import Counter

pytestmark = pytest.mark.soak("clients")


@pytest.fixture
def images(images):
    """Has the image `disk`, which starts with bytes 0x11."""
    images.create("disk", "64M", b"\x11" * 64 * KIB)
    return images


def pool_usage(images):
    return next(pool["stats"]["stored"] for pool in images.nacre.json("df")["pools"] if pool["name"] == images.pool)


def has_line(pattern, text):
    return re.search(pattern, text, re.MULTILINE)


@pytest.mark.parametrize(
    ("command", "status", "text"),
    [
        ("mv disk --dest-pool other --dest x", errno.EINVAL, "across pools"),
        ("trash mv disk --expires-at someday", errno.EINVAL, "date -d"),
        ("snap schedule add --image disk 1h --keep often", errno.EINVAL, "24h,7d,4w"),
        ("snap schedule add 1h --keep 24h", errno.EINVAL, "--image or --group"),
        ("mirror pool status", errno.EINVAL, "rbd mirror pool enable"),
        ("encryption format disk luks2 key", errno.ENOTSUP, "cryptsetup"),
        ("feature enable disk journaling", errno.EINVAL, "journaling"),
        ("config image set disk rbd_qos_iop_limit 5", errno.EINVAL, "nearest is 'rbd_qos_iops_limit'"),
        ("object-map rebuild nothing", errno.ENOENT, "does not exist"),
        ("trash purge --threshold 2", errno.EINVAL, "0 to 1"),
    ],
)
def test_error_says_what_to_do_instead(images, command, status, text):
    images.refused(status, text, *command.split())


def test_renamed_image_keeps_its_old_name_while_a_client_uses_that(images):
    with connect(images.uri("disk")) as handle:
        images.rbd("rename", "disk", "renamed")
        images.refused(errno.EBUSY, f"name of image '{images.pool}/renamed'", "create", "--size", "32M", "disk")
        handle.pwrite(b"\x07" * 64 * KIB, MIB)
        images.check_pattern("renamed", 7, MIB)
        images.refused(errno.EBUSY, "in use by", "trash", "mv", "renamed")
    wait_until("the old name is free", lambda: images.create("disk", "32M"))
    images.check_pattern("disk", 0, MIB)
    images.refused(errno.EEXIST, "already exists", "mv", "renamed", "disk")


def test_trash_keeps_an_image_until_it_expires(images):
    rbd = images.rbd
    images.create("other")
    rbd("trash", "mv", "disk", "--expires-at", "tomorrow")
    assert rbd.lines("ls") == ["other"]
    image_id = rbd.json("trash", "ls")[0]["id"]
    assert rbd("trash", "ls").split() == [image_id, "disk"]
    assert has_line(f"^{image_id}  disk  USER .* protected until ", rbd("trash", "ls", "-l"))
    assert rbd("info", "--image-id", image_id).startswith("rbd image 'disk':")

    images.refused(errno.EPERM, "--force", "trash", "rm", image_id)
    rbd("trash", "purge")
    rbd("trash", "restore", image_id, "--image", "restored")
    images.check_pattern("restored", 0x11)

    rbd("trash", "mv", "other")
    rbd("trash", "purge")
    assert rbd("trash", "ls") == ""


def test_snapshots_of_an_image_in_the_trash_are_removed_by_its_id(images):
    rbd = images.rbd
    images.create("other")
    rbd("snap", "create", "disk@kept")
    rbd("snap", "protect", "disk@kept")
    rbd("trash", "mv", "disk")
    image_id = rbd.json("trash", "ls")[0]["id"]

    images.refused(errno.ENOTEMPTY, "snapshots", "trash", "rm", image_id)
    assert "kept" in rbd("snap", "ls", "--image-id", image_id)
    rbd("snap", "unprotect", "--image-id", image_id, "--snap", "kept")
    rbd("snap", "purge", "--image-id", image_id)
    images.refused(errno.EINVAL, "named twice", "snap", "purge", "other", "--image-id", image_id)
    rbd("trash", "rm", image_id)


def test_trash_is_purged_only_above_the_threshold(images):
    images.rbd("trash", "mv", "disk")
    images.rbd("trash", "purge", "--threshold", 0.9)
    assert [entry["name"] for entry in images.rbd.json("trash", "ls")] == ["disk"]
    wait_until("the pool's data is counted", lambda: pool_usage(images) > 0)
    images.rbd("trash", "purge", "--threshold", 0)
    assert images.rbd("trash", "ls") == ""


def test_purge_schedule_is_added_to_one_pool_or_to_all(own_images):
    schedule = own_images.nacre.extended("rbd", "trash", "purge", "schedule")
    schedule("add", "--pool", "rbd", "1d", "03:00")
    assert schedule.lines("ls", "--pool", "rbd") == ["every 1d starting at 03:00:00+00:00"]
    assert has_line("^rbd ", schedule("status"))
    schedule("rm", "--pool", "rbd", "1d", "03:00")
    assert "no such schedule" in schedule.error("rm", "--pool", "rbd", status=errno.ENOENT)

    schedule("add", "1d")
    assert "every 1d" in schedule("ls", "--pool", "rbd")
    schedule("rm", "--pool", "rbd", "1d")


def test_pool_has_at_most_one_snapshot_schedule(own_images):
    own_images.create("disk")
    schedule = own_images.nacre.extended("rbd", "snap", "schedule")
    schedule("add", "--pool", "rbd", "1h", "--keep", "24h,7d,4w")
    assert schedule("ls").split() == ["FOR", "EVERY", "KEEP", "rbd", "1h", "24h,7d,4w"]
    status = schedule.json("status")[0]
    assert (status["schedule"]["keep"], status["problem"]) == ("24h,7d,4w", "")

    assert "remove that first" in schedule.error("add", "--pool", "rbd", "2h", "--keep", "24h", status=errno.EEXIST)
    assert "no schedule of its own" in schedule.error("rm", "--image", "disk", status=errno.ENOENT)
    schedule("rm", "--pool", "rbd")
    assert schedule("ls") == ""


def test_namespace_has_its_own_images(images):
    rbd, rados, namespace = images.rbd, images.rados, f"{images.pool}/lab"
    images.refused(errno.ENOENT, "does not exist", "create", "--size", "32M", f"{namespace}/disk")
    images.refused(errno.ENOENT, "does not exist", "cp", "disk", f"{namespace}/disk")
    rbd("namespace", "create", namespace)
    images.refused(errno.EEXIST, "already exists", "namespace", "create", namespace)

    rbd("create", "--size", "32M", f"{namespace}/disk")
    images.io("lab/disk", "write -P 0x22 0 64k")
    images.check_pattern("lab/disk", 0x22)
    images.check_pattern("disk", 0x11)
    assert rbd("namespace", "ls").split() == ["NAME", "lab"]
    assert rbd.lines("ls", namespace) == ["disk"]
    assert f"{namespace}/disk" in images.nbdinfo("--list", images.cluster.uri(""))
    assert rados("ls").count("rbd_id.disk") == 1
    assert "rbd_id.disk" in rados.lines("-N", "lab", "ls")
    assert "lab\trbd_id.disk" in rados.lines("ls", "--all")

    images.refused(errno.EBUSY, "1 images", "namespace", "rm", namespace)
    rbd("rm", f"{namespace}/disk")
    rbd("namespace", "rm", namespace)
    images.refused(errno.ENOENT, "does not exist", "ls", namespace)


def test_metadata_is_stored_and_watchers_are_notified(images):
    rbd = images.rbd
    watcher = rbd.spawn("watch", "watch", "disk", stdin=subprocess.PIPE)
    watcher.wait_for_output("^press enter")
    rbd("image-meta", "set", "disk", "owner", "Anna K.")
    watcher.wait_for_output("^disk received notification: ")
    watcher.child.stdin.close()
    assert watcher.wait() == 0

    assert rbd("image-meta", "get", "disk", "owner") == "Anna K.\n"
    assert rbd.json("image-meta", "list", "disk") == {"owner": "Anna K."}
    rbd("image-meta", "remove", "disk", "owner")
    images.refused(errno.ENOENT, "owner", "image-meta", "get", "disk", "owner")


def test_metadata_is_copied_exported_and_cloned(images):
    rbd = images.rbd
    rbd("snap", "create", "disk@one")
    rbd("image-meta", "set", "disk", "a <b>", 'x & "y"')
    images.clone("disk@one", "cloned")
    rbd("cp", "disk", "copied")
    rbd("export", "--export-format", 2, "copied", "backup")
    rbd("import", "--export-format", 2, "backup", "imported")
    for name in ("cloned", "copied", "imported"):
        assert rbd("image-meta", "get", name, "a <b>") == 'x & "y"\n'
        rbd("rm", name)


def test_snapshots_are_renamed_limited_and_counted(images):
    rbd = images.rbd
    rbd("snap", "create", "disk@one")
    rbd("snap", "rename", "disk@one", "disk@first")
    assert images.snapshots("disk") == ["first"]
    rbd("snap", "limit", "set", "disk", "--limit", 1)
    images.refused(errno.EDQUOT, "may have 1", "snap", "create", "disk@two")
    assert rbd.lines("pool", "stats") == ["Total Images: 1", "Total Snapshots: 1", "Provisioned Size: 64 MiB"]
    rbd("snap", "limit", "clear", "disk")
    rbd("snap", "create", "disk@two")


def test_commands_for_object_maps_are_accepted(images):
    images.rbd("object-map", "check", "disk")
    images.rbd("feature", "disable", "disk", "object-map", "fast-diff")


def test_thick_image_uses_its_whole_size(images):
    images.rbd("create", "--size", "10M", "--object-size", "1M", "--thick-provision", "thick")
    assert images.used_size("thick") == 10 * MIB
    images.rbd("object-map", "check", "thick")


def test_forced_removal_of_a_snapshot_flattens_its_clones(images):
    rbd = images.rbd
    images.io("disk", "write -P 1 0 4M")
    for name in ("one", "two"):
        rbd("snap", "create", f"disk@{name}")
        images.clone(f"disk@{name}", name)
    rbd("snap", "protect", "disk@one")

    rbd("snap", "rm", "disk@two")
    assert images.snapshots("disk") == ["one"]
    table = rbd("snap", "ls", "--all", "disk")
    assert has_line("NAMESPACE$", table) and has_line(r"trash \(two\)$", table)
    snapshots = rbd.json("snap", "ls", "--all", "disk")
    (removed,) = (each["id"] for each in snapshots if each["namespace"].get("original_name") == "two")
    images.refused(errno.EBUSY, "kept for its clones", "snap", "rm", "--snap-id", removed, "disk")
    images.refused(errno.EBUSY, "protected", "snap", "rm", "disk@one")

    rbd("snap", "rm", "--force", "disk@one")
    rbd("snap", "rm", "--force", "--snap-id", removed, "disk")
    assert images.snapshots("disk", "--all") == []
    for name in ("one", "two"):
        images.check_pattern(name, 1, length=4 * MIB)
        assert "parent" not in rbd.json("info", name)


def test_qos_limits_apply_to_all_connections_together(images, workspace):
    """A busy machine only lowers the rates, so these limits hold without `--check-times`."""
    config = images.rbd.extended("config")

    def assert_limited(direction, limit):
        target = ("--name=qos", "--thread", "--ioengine=nbd", f"--uri={images.uri('disk')}", "--size=32M")
        job = (f"--rw=rand{direction}", "--bs=4k", "--iodepth=8", "--numjobs=2", "--time_based", "--runtime=3")
        Command(workspace, "fio")(*target, *job, "--group_reporting", "--output-format=json", "--output=result")
        text = (workspace / "result").read_text()
        result = json.loads(text[text.index("{") :])["jobs"][0][direction]
        # Without a limit, there are thousands of requests per second. RateGateTests checks the precision.
        assert 0 < result["total_ios"] * 1000 / result["runtime"] <= 1.5 * limit

    config("pool", "set", images.pool, "rbd_qos_iops_limit", 40)
    assert_limited("write", 40)
    config("image", "set", "disk", "rbd_qos_iops_limit", 100)
    assert_limited("read", 100)
    assert has_line("^rbd_qos_iops_limit +100 +image", config("image", "list", "disk"))
    config("image", "set", "disk", "rbd_qos_iops_limit", 0)
    config("image", "set", "disk", "rbd_qos_write_bps_limit", "256K")
    assert_limited("write", 64)
    config("image", "remove", "disk", "rbd_qos_write_bps_limit")
    config("pool", "remove", images.pool, "rbd_qos_iops_limit")


def test_group_snapshot_is_consistent_across_its_images(images, workspace):
    rbd, pool, members = images.rbd, images.pool, ("disk", "other")
    images.create("other")
    rbd("group", "create", "pair")
    for name in members:
        rbd("group", "image", "add", "pair", name)
    assert rbd.lines("group", "image", "ls", "pair") == [f"{pool}/disk", f"{pool}/other"]
    images.refused(errno.EMLINK, "in a group", "rm", "other")

    def number(spec):
        with connect(images.uri(spec)) as handle:
            return Counter.number(handle.pread(512, 0))

    with connect(images.uri("disk")) as first, connect(images.uri("other")) as second:
        counter = Counter(workspace, (first, 0), (second, 0))
        for index in range(5):
            counter.wait_for_progress(2)
            rbd("group", "snap", "create", f"pair@round-{index}")
        counter.finish()
    columns = [[number(f"{name}@{snapshot}") for snapshot in images.snapshots(name, "--all")] for name in members]
    pairs = list(zip(*columns, strict=True))
    assert len(set(pairs)) == 5 and all(first in (second, second + 1) for first, second in pairs), pairs
    assert rbd("snap", "ls", "disk") == ""
    assert has_line(rf"group \({pool}/pair@round-0\)$", rbd("snap", "ls", "--all", "disk"))

    rbd("group", "snap", "rename", "pair@round-0", "start")
    rbd("group", "snap", "rollback", "pair@start")
    assert (number("disk"), number("other")) == pairs[0]
    assert has_line("^start +complete$", rbd("group", "snap", "ls", "pair"))
    rbd("group", "rm", "pair")
    for name in members:
        rbd("rm", name)
    assert rbd("ls") == ""
