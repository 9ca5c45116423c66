"""Striped images, and migrations of images to other pools and layouts."""

import errno
import re

import pytest
from harness.commands import Command, delete_pool
from harness.connections import Connection
from harness.disks import KIB, MIB, Fio, NBDClient, assert_same, qemu_io, random_bytes, wait_until_open
from harness.processes import wait_until
from harness.writers import Writer

STRIPING = ("--object-size", "1M", "--stripe-unit", "64K", "--stripe-count", 5)
FEATURE_MIGRATING = 512


@pytest.fixture
def target_pool(cluster, pool):
    name = f"{pool}-target"
    cluster.create_pool(name, groups=16)
    yield name
    delete_pool(cluster.nacre, name)


@pytest.fixture
def striped(cluster, pool, workspace):
    """Makes the image `striped` with the snapshot `a`. Returns the contents of the snapshot and of the image."""
    then = random_bytes(30 * MIB) + bytes(20 * MIB)
    (workspace / "data").write_bytes(then)
    cluster.rbd("import", "--no-progress", *STRIPING, workspace / "data", f"{pool}/striped")
    assert_same(cluster.content(f"{pool}/striped"), then)
    cluster.rbd("snap", "create", f"{pool}/striped@a")
    changes = ("-c", "write -P 0x11 3M 300k", "-c", "write -P 0x22 41M 8k", "-c", "discard 7M 5M")
    qemu_io(workspace)(*changes, cluster.uri(f"{pool}/striped"))
    return then, cluster.content(f"{pool}/striped")


def striping(cluster, image):
    info = cluster.rbd.json("info", image)
    return info["stripe_unit"], info["stripe_count"]


def migration_state(cluster, image):
    return (cluster.rbd.json("status", image).get("migration") or {}).get("state")


def migrate(cluster, source, target, *options):
    cluster.rbd("migration", "prepare", source, *([target] if target != source else []), *options)
    cluster.rbd("migration", "execute", "--no-progress", target)
    cluster.rbd("migration", "commit", "--no-progress", target)


@pytest.mark.long
def test_striped_image_is_exported_copied_and_cloned(cluster, pool, workspace, striped):
    then, now = striped
    rbd = cluster.rbd
    assert striping(cluster, f"{pool}/striped") == (64 * KIB, 5)
    assert "striping" in rbd.json("info", f"{pool}/striped")["features"]

    rbd("export", "--no-progress", "--export-format", 2, f"{pool}/striped", workspace / "history")
    rbd("import", "--no-progress", workspace / "history", f"{pool}/again")
    rbd("cp", "--no-progress", f"{pool}/striped", f"{pool}/plain", "--object-size", "4M", "--stripe-count", 1)
    rbd("clone", f"{pool}/striped@a", f"{pool}/clone", "--stripe-unit", "4K", "--stripe-count", 3)
    for image, content in (("again", now), ("again@a", then), ("plain", now), ("clone", then)):
        assert_same(cluster.content(f"{pool}/{image}"), content)
    assert striping(cluster, f"{pool}/again") == (64 * KIB, 5)


def test_ceph_merges_the_diffs_of_a_striped_image(cluster, pool, workspace, striped):
    cluster.rbd("export-diff", f"{pool}/striped@a", workspace / "first")
    cluster.rbd("export-diff", "--from-snap", "a", f"{pool}/striped", workspace / "second")
    Command(workspace, "/usr/bin/rbd")("merge-diff", "--no-progress", "first", "second", "merged")
    cluster.create_image(f"{pool}/merged", "1M")
    cluster.rbd("import-diff", "--no-progress", workspace / "merged", f"{pool}/merged")
    assert_same(cluster.content(f"{pool}/merged"), striped[1])


@pytest.mark.long
def test_image_migrates_under_load(cluster, pool, target_pool, workspace):
    rbd = cluster.rbd

    def migrate_under_load(source, target, *options):
        job = ("--ioengine=nbd", f"--uri={cluster.uri(source)}", "--rw=randwrite", "--bs=16k", "--iodepth=8")
        checks = ("--verify=crc32c", "--verify_fatal=1", "--verify_backlog=64")
        fio = Fio(Command(workspace), *job, *checks, "--offset=64M", "--size=32M", "--rate=2m")
        wait_until_open(rbd, source)
        writer = Writer(workspace, cluster.uri(source))
        writer.wait_for_progress()

        rbd("migration", "prepare", source, target, *options)
        assert migration_state(cluster, target) == "prepared"
        # The new name works from now on, next to the old one.
        qemu_io(workspace)("-r", "-c", "read -P 0x77 0 1M", cluster.uri(target))
        assert "migration" in rbd.refused("resize", "--size", "1G", source, status=errno.EBUSY)
        assert "execute" in rbd.refused("migration", "commit", "--no-progress", target, status=errno.EINVAL)
        writer.wait_for_progress()
        rbd("migration", "execute", "--no-progress", target)
        writer.wait_for_progress()
        rbd("migration", "commit", "--no-progress", target)
        writer.wait_for_progress()

        fio.finish()
        writer.finish()
        content = Command(workspace, "nbdcopy")(cluster.uri(target), "-", text=False)
        assert_same(content[writer.start :][: Writer.LENGTH], writer.expected)
        assert "does not exist" in rbd.refused("info", source, status=errno.ENOENT)
        rbd("info", f"{target}@before")
        assert rbd("image-meta", "get", target, "who") == "me\n"

    old, new, back = f"{pool}/old", f"{target_pool}/new", f"{pool}/back"
    qemu_io(workspace)("-c", "write -P 0x77 0 1M", cluster.create_image(old, "128M"))
    rbd("snap", "create", f"{old}@before")
    rbd("image-meta", "set", old, "who", "me")

    migrate_under_load(old, new, "--object-size", "1M", "--stripe-unit", "16K", "--stripe-count", 7)
    assert striping(cluster, new) == (16 * KIB, 7) and rbd.json("info", new)["order"] == 20
    migrate_under_load(new, back, "--stripe-count", 1)
    assert rbd("ls", target_pool) == ""
    assert not [name for name in cluster.nacre.lines("rados", "ls", "-p", target_pool) if name.startswith("rbd_data")]


@pytest.mark.long
def test_migration_changes_the_layout_under_the_same_name(cluster, pool, striped):
    image = f"{pool}/striped"
    migrate(cluster, image, image, "--object-size", "64K", "--stripe-unit", "4K", "--stripe-count", 2)
    assert_same(cluster.content(image), striped[1])
    assert striping(cluster, f"{image}@a") == (4 * KIB, 2)


@pytest.mark.long
def test_aborted_migration_leaves_the_source_and_a_usable_backup(cluster, pool, target_pool, workspace, striped):
    then, now = striped
    rbd = cluster.rbd
    source, target, restored = f"{pool}/source", f"{target_pool}/never", f"{pool}/restored"
    # The source has itself been migrated.
    migrate(cluster, f"{pool}/striped", source, "--stripe-count", 1)

    rbd("migration", "prepare", source, target)
    assert_same(cluster.content(target), now)
    assert_same(cluster.content(f"{target}@a"), then)
    rbd("migration", "execute", "--no-progress", target)

    # Ceph would wait for the rest of an image that says that it is migrating.
    rbd("export", "--no-progress", "--export-format", 2, target, workspace / "backup")
    backup = (workspace / "backup").read_bytes()
    features = backup.index(b"T" + (8).to_bytes(8, "little")) + 9
    assert int.from_bytes(backup[features : features + 8], "little") & FEATURE_MIGRATING == 0

    rbd("migration", "abort", "--no-progress", target)
    assert_same(cluster.content(source), now)
    assert migration_state(cluster, source) is None
    assert rbd("ls", target_pool) == ""

    rbd("import", "--no-progress", "--export-format", 2, workspace / "backup", restored)
    assert [snapshot["name"] for snapshot in rbd.json("snap", "ls", restored, "--all")] == ["a"]
    assert_same(cluster.content(restored), now)
    rbd("snap", "rm", "--no-progress", f"{restored}@a")
    rbd("rm", "--no-progress", restored)


def test_backup_with_a_migration_snapshot_is_imported(cluster, pool, workspace):
    """Earlier releases exported the internal snapshot of a migration."""
    cluster.create_image(f"{pool}/disk", "8M")
    cluster.rbd("snap", "create", "--no-progress", f"{pool}/disk@-moving.1")
    backup = cluster.rbd("export", "--no-progress", "--export-format", 2, f"{pool}/disk", "-", text=False)
    assert b"-moving.1" in backup
    (workspace / "backup").write_bytes(backup.replace(b"-moving.1", b".moving.1"))
    cluster.rbd("import", "--no-progress", "--export-format", 2, workspace / "backup", f"{pool}/earlier")
    cluster.rbd("rm", "--no-progress", f"{pool}/earlier")


def test_identity_finds_a_migrated_image_after_its_old_pool_is_deleted(cluster, pool, workspace):
    nbdinfo = Command(workspace, "nbdinfo")
    old_pool = f"{pool}-old"
    cluster.create_pool(old_pool)
    identity = re.search(r'identity ([^"]*)', nbdinfo("--json", cluster.create_image(f"{old_pool}/known", "8M")))[1]
    migrate(cluster, f"{old_pool}/known", f"{pool}/known")
    cluster.nacre("osd", "pool", "delete", old_pool, old_pool, "--yes-i-really-really-mean-it")
    uri = cluster.uri(f"@{identity}")
    wait_until("the image is found", lambda: nbdinfo.attempt("--size", uri).stdout == f"{8 * MIB}\n")


def test_snapshot_is_not_taken_for_the_one_that_had_its_number(cluster, pool, target_pool, workspace):
    old, new = f"{pool}/a", f"{target_pool}/a"
    uri = cluster.create_image(old, "4M")
    for byte in (1, 2, 3):
        qemu_io(workspace)("-c", f"write -P {byte} 0 4k", uri)
        cluster.rbd("snap", "create", f"{old}@{byte}")
    cluster.rbd("snap", "rm", f"{old}@1")
    number = cluster.rbd.json("snap", "ls", old)[0]["id"]
    first = NBDClient(workspace, cluster.uri(f"{old}@2"))
    migrate(cluster, old, new)
    assert cluster.rbd.json("snap", "ls", new)[1]["id"] == number
    second = NBDClient(workspace, cluster.uri(f"{new}@3"))
    assert (first.read(), second.read()) == (2, 3)
    first.disconnect()
    second.disconnect()


def test_migration_keeps_reserved_space_and_holes(cluster, pool, target_pool, workspace):
    image, target = f"{pool}/thick", f"{target_pool}/thick"
    cluster.rbd("create", "--size", "16M", "--thick-provision", "--no-progress", image)
    cluster.rbd("snap", "create", f"{image}@whole")
    cluster.rbd("resize", "--size", "32M", image)
    changes = ("write -P 1 0 1M", "discard 64k 128k", "discard 8M 4M", "write -P 0 20M 1M")
    qemu_io(workspace)(*(word for change in changes for word in ("-c", change)), cluster.uri(image))

    def state(name):
        return [(cluster.rbd.json("diff", each), cluster.content(each)) for each in (name, f"{name}@whole")]

    before = state(image)
    assert [sum(extent["length"] for extent in extents) for extents, _ in before] == [13 * MIB - 128 * KIB, 16 * MIB]
    migrate(cluster, image, target)
    assert state(target) == before


def test_open_snapshot_is_followed_although_another_has_its_name(cluster, pool, target_pool, workspace):
    image = f"{pool}/vm"
    cluster.create_image(image, "1M")
    cluster.write_image(image, b"a" * 4096)
    cluster.rbd("snap", "create", f"{image}@daily")
    reader = Connection(workspace, cluster.gateways["nbd"], f"{image}@daily")
    cluster.write_image(image, b"b" * 4096)
    cluster.rbd("snap", "rename", f"{image}@daily", f"{image}@yesterday")
    cluster.rbd("snap", "create", f"{image}@daily")
    migrate(cluster, image, f"{target_pool}/vm")
    assert reader.read() == ord("a")
    reader.disconnect()


def test_backup_schedule_follows_a_migration_to_another_name(images, workspace, add_target):
    old, new = f"{images.pool}/old", f"{images.pool}/new"
    images.create("old", "1M")
    (workspace / "backups").mkdir()
    target = add_target(workspace / "backups")
    target.backup("schedule", "add", "52w", "--image", old, "--to", target.name, "--keep", 1)
    migrate(images.cluster, old, new)
    images.create("old", "1M")
    assert new in target.backup("schedule", "status")
    target.backup("schedule", "rm", "--image", new)
