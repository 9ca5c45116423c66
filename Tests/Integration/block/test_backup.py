"""`nacre backup` with a directory as the target."""

import errno
import os
import random
import secrets
import signal
import subprocess
import sys
import time

import pytest
from harness.backups import Target, without_cluster
from harness.commands import Command
from harness.disks import KIB, MIB, assert_same, random_bytes
from harness.images import connect
from harness.processes import wait_until
from harness.workspace import TOP

BLOCK = 2 * MIB


@pytest.fixture
def target(add_target, workspace):
    return add_target(workspace / "share")


def content(images, name):
    return images.cluster.content(f"{images.pool}/{name}")


def hidden_snapshots(images, name):
    header = "rbd_header." + images.rbd.json("info", name)["id"]
    return sum(key.startswith("snapshot_") for key in images.rados.lines("listomapkeys", header))


class History:
    """Makes backups, and remembers what each must restore."""

    def __init__(self, target):
        self.target, self.contents = target, {}

    def back_up(self, image, name):
        """Returns how many blocks were stored."""
        before = len(self.target.files("blocks"))
        self.contents[image.split("@")[0], name] = content(self.target.images, image)
        self.target.create(image, name)
        return len(self.target.files("blocks")) - before

    def check(self):
        for (image, name), expected in self.contents.items():
            assert_same(self.target.content(image, name), expected)


def stall_at(path):
    """Makes every reader of a file hang. Returns a function that ends this."""
    stored = path.read_bytes()
    path.unlink()
    os.mkfifo(path)

    def repair():
        path.unlink()
        path.write_bytes(stored)

    return repair


@pytest.mark.long
def test_only_changes_travel_and_backups_go_in_any_order(images, target):
    images.create("db", "21M", random_bytes(7 * MIB))
    history = History(target)
    assert history.back_up("db", "first") == 4
    images.io("db", "write -P 1 1M 4k", "write -P 2 20M 1M")
    assert history.back_up("db", "second") == 2
    images.io("db", "discard 2M 2M", "write -P 0 12M 2M", "write -P 3 0 4k")
    assert history.back_up("db", "third") == 1
    assert history.back_up("db", "fourth") == 0
    assert images.snapshots("db") == [] and hidden_snapshots(images, "db") == 1
    assert "4 of 4" in target.backup("verify", target.name)
    # In the end, four blocks and one patch are left.
    for name, blocks in [("second", 6), ("fourth", 6), ("first", 5)]:
        target.remove("db", name)
        del history.contents["db", name]
        history.check()
        assert len(target.files("blocks")) == blocks
    assert hidden_snapshots(images, "db") == 0
    assert history.back_up("db", "fifth") == 4
    assert target.names("db") == ["third", "fifth"]
    history.check()


def test_scattered_changes_send_little_more_than_their_size(images, target, workspace):
    images.create("db", "300M", random_bytes(4 * MIB) * 32)
    history = History(target)
    history.back_up("db", "first")
    rng = random.Random(1)
    for name in ("second", "third"):
        before = set(target.files("*"))
        images.io("db", *(f"write -P {rng.randrange(1, 256)} {n * 4096} 4k" for n in rng.sample(range(32768), 164)))
        history.back_up("db", name)
        assert sum(path.stat().st_size for path in set(target.files("*")) - before) < MIB
    history.check()
    script = Command(workspace, "/usr/bin/python3", TOP / "docs/examples/restore_backup.py")
    script(target.location, target.spec("db"), "third", "plain")
    assert_same((workspace / "plain").read_bytes(), history.contents["db", "third"])


def test_resizes_rollbacks_and_snapshots(images, target):
    images.create("db", "12M", random_bytes(12 * MIB))
    images.rbd("snap", "create", "db@old")
    history = History(target)
    history.back_up("db", "whole")
    images.rbd("resize", "--allow-shrink", "--size", "3M", "db")
    images.rbd("resize", "--size", "12M", "db")
    assert history.back_up("db", "down-and-up") == 1
    images.rbd("resize", "--allow-shrink", "--size", "1M", "db")
    assert history.back_up("db", "down") == 1
    images.rbd("resize", "--size", "15M", "db")
    images.io("db", "write -P 7 14M 1M")
    assert history.back_up("db", "up") == 2
    wait_until("the image is closed", lambda: images.rbd.succeeds("snap", "rollback", "db@old"))
    assert history.back_up("db", "rolled-back") == 6
    images.io("db", "write -P 8 0 4k")
    assert history.back_up("db@old", "snapshot") == 0
    assert history.back_up("db", "compared") == 1
    history.check()


@pytest.mark.parametrize("kind", [("--by-blocks",), ()])
def test_clone_has_its_parents_data(images, target, kind):
    images.create("base", "12M", random_bytes(10 * MIB))
    images.rbd("snap", "create", "base@s")
    images.rbd("clone", *kind, "base@s", "vm")
    history = History(target)
    assert history.back_up("vm", "first") == 5
    images.io("vm", "write -P 1 5M 4k")
    assert history.back_up("vm", "written") == 1
    images.rbd("resize", "--allow-shrink", "--size", "7M", "vm")
    images.rbd("resize", "--size", "12M", "vm")
    assert history.back_up("vm", "cut") == 1
    images.rbd("flatten", "vm")
    assert history.back_up("vm", "flat") == 0
    history.check()


@pytest.mark.long
def test_new_cluster_restores_layout_holes_and_metadata(images, second_pool, add_target, own_images, workspace):
    (workspace / "key").write_text(secrets.token_hex(32) + "\n")
    target = add_target(workspace / "share", "--key-file", "key")
    layout = ("--object-size", "1M", "--stripe-unit", "64K", "--stripe-count", 4, "--data-pool", second_pool)
    images.rbd("create", "--size", "9M", *layout, "--image-shared", "db")
    images.io("db", "write -P 65 0 256k", "write -P 66 8M 4k")
    images.rbd("image-meta", "set", "db", "ownerName", "Zoë\nB")
    target.create("db", "first")
    assert not any(b"AAAA" in path.read_bytes() or b"ownerName" in path.read_bytes() for path in target.files("*"))
    before = sorted(target.location.rglob("*"))

    new = Target(own_images, target.location, "--key-file", "key", "--read-only")
    restore = ("restore", new.name, target.spec("db"))
    assert images.pool in new.backup.error(*restore, status=errno.ENOENT)
    own_images.cluster.create_pool(images.pool)
    assert "--data-pool" in new.backup.error(*restore, status=errno.ENOENT)
    own_images.cluster.create_pool(second_pool)
    new.backup(*restore)
    spec = target.spec("db")
    assert_same(own_images.cluster.content(spec), content(images, "db"))
    fields = ("size", "order", "stripe_unit", "stripe_count", "features", "data_pool")
    old_info, new_info = (each.rbd.json("info", spec) for each in (images, own_images))
    assert [new_info[field] for field in fields] == [old_info[field] for field in fields]
    assert own_images.rbd.json("image-meta", "list", spec) == {"ownerName": "Zoë\nB"}
    assert sum(int(extent["length"]) for extent in own_images.rbd.json("diff", spec)) <= 320 * KIB
    assert "already exists" in new.backup.error(*restore, status=errno.EEXIST)
    assert "read-only" in new.backup.error("create", spec, "--to", new.name, status=errno.EROFS)
    assert "read-only" in new.backup.error("rm", new.name, spec, "--at", "first", status=errno.EROFS)
    assert sorted(target.location.rglob("*")) == before
    images.rbd("rm", "db")


@pytest.mark.parametrize("key", [(), ("key",)])
def test_disk_comes_back_without_a_cluster_and_without_nacre(images, add_target, workspace, key):
    (workspace / "key").write_text(secrets.token_hex(32) + "\n")
    (workspace / "other").write_text(secrets.token_hex(32) + "\n")
    key_option = ("--key-file", *key) if key else ()
    target = add_target(workspace / "share", *key_option)
    images.create("db", "33M", random_bytes(3 * MIB))
    target.create("db", "first")
    images.io("db", "write -P 1 32M 4k")
    target.create("db", "second")
    expected, backup = content(images, "db"), without_cluster(workspace)
    export = ("export", target.location, target.spec("db"), "disk")
    assert "key" in backup.error(*export, "--key-file", "other", status=errno.EACCES)
    assert not key or "--key-file" in backup.error(*export, status=errno.EACCES)
    backup(*export, *key_option)
    assert_same((workspace / "disk").read_bytes(), expected)
    assert (workspace / "disk").stat().st_blocks * 512 < 4 * MIB
    backup.error(*export, *key_option, status=errno.EEXIST)
    script = Command(workspace, "/usr/bin/python3", TOP / "docs/examples/restore_backup.py")
    script(target.location, target.spec("db"), "second", "plain", *key)
    assert_same((workspace / "plain").read_bytes(), expected)


def test_interrupted_restore_is_not_usable_and_continues(images, target):
    count = 140
    with connect(images.create("db", f"{2 * count}M")) as disk:
        for index in range(count):
            disk.pwrite(random_bytes(512, str(index)), index * BLOCK)
    target.create("db", "first")
    # Pages have longer names.
    blocks = [path for path in target.files("blocks") if len(path.name) == 13]
    repair = stall_at(blocks[-2])
    restore = ("restore", target.name, target.spec("db"), "--as", "copy")
    original = "rbd_header." + images.rbd.json("info", "db")["id"]

    def headers():
        return [name for name in images.rados.lines("ls") if name.startswith("rbd_header.") and name != original]

    for ending in (signal.SIGINT, signal.SIGKILL):
        process = target.backup.spawn("restore", *restore)
        # Two blocks are in each object.
        wait_until("most is restored", lambda: len(images.data_objects()) >= count - 1)
        wait_until("the image is open", lambda: any(images.rados("listwatchers", each) for each in headers()))
        assert "in use" in target.backup.error(*restore, status=errno.EBUSY)
        process.child.send_signal(ending)
        assert process.wait() == -ending
        images.refused(errno.ENOENT, "not completely created", "export", "copy", "-")
    repair()
    # It is not read again.
    blocks[0].unlink()
    target.backup(*restore)
    with connect(images.uri("copy")) as disk:
        for index in range(count):
            assert disk.pread(4 * KIB, index * BLOCK) == random_bytes(512, str(index)) + bytes(4 * KIB - 512)


@pytest.mark.long
def test_interrupted_backups_leave_nothing_and_keep_the_rate_limit(images, add_target, workspace):
    target = add_target(workspace / "share", "--rate-limit", "4M")
    images.create("db", "64M", random_bytes(64 * MIB))
    for ending in (signal.SIGINT, signal.SIGKILL):
        before = set(target.files("blocks"))
        process = target.backup.spawn("create", "create", target.spec("db"), "--to", target.name)
        wait_until("a block is stored", lambda before=before: set(target.files("blocks")) - before)
        process.child.send_signal(ending)
        assert process.wait() == -ending
        assert target.names("db") == [] and hidden_snapshots(images, "db") == (ending == signal.SIGKILL)
    images.io("db", "discard 6M 58M")
    start = time.monotonic()
    target.create("db", "first")
    assert time.monotonic() - start >= 1
    assert len(target.files("blocks")) == 3 and hidden_snapshots(images, "db") == 1
    assert_same(target.content("db", "first"), content(images, "db"))


def test_group_is_one_moment_even_if_continued_later(images, second_pool, target):
    images.rbd("group", "create", "vm")
    for name in ("a", "b"):
        images.create(name, "4M", random_bytes(MIB, name))
        images.rbd("group", "image", "add", "vm", name)
    create = ("create", "--group", target.spec("vm"), "--to", target.name, "--as")
    rows = target.backup.json(*create, "first")
    assert "already exists" in target.backup.error(*create, "first", status=errno.EEXIST)
    for name in ("a", "b"):
        images.io(name, "write -P 1 0 4k")
    expected = {name: content(images, name) for name in ("a", "b")}
    folder = target.location / rows[1]["chain"] / "blocks"
    folder.rename(folder.with_name("aside"))
    folder.touch()
    assert target.spec("b") in target.backup.error(*create, "second")
    folder.unlink()
    folder.with_name("aside").rename(folder)
    restore = ("restore", target.name, "--group", target.spec("vm"), "--as", f"{second_pool}/vm")
    assert "lacks" in target.backup.error(*restore, "--at", "second", status=errno.EIO)
    images.io("b", "write -P 2 0 4k")
    assert "done before" in target.backup(*create, "second")
    target.backup(*restore)
    assert len(images.rbd.json("group", "image", "list", f"{second_pool}/vm")) == 2
    for name in ("a", "b"):
        assert_same(images.cluster.content(f"{second_pool}/{name}"), expected[name])
        assert hidden_snapshots(images, name) == 1


def test_pool_with_a_namespace(images, second_pool, target):
    images.rbd("namespace", "create", f"{images.pool}/inner")
    images.create("a", "2M", random_bytes(MIB))
    images.rbd("create", "--size", "1M", target.spec("inner/b"))
    assert len(target.backup.json("create", "--pool", images.pool, "--to", target.name)) == 2
    lines = target.backup.refused("restore", target.name, "--pool", images.pool, status=errno.EEXIST)
    assert all(f"image '{target.spec(name)}' already exists" in lines for name in ("a", "inner/b"))
    target.backup("restore", target.name, "--pool", images.pool, "--as", second_pool)
    for name in ("a", "inner/b"):
        assert_same(images.cluster.content(f"{second_pool}/{name}"), content(images, name))


def test_both_rbds_remove_an_image_and_its_name_is_used_again(images, ceph, target):
    rows = []
    for rbd in (ceph.rbd, images.rbd):
        images.rbd("create", "--size", "4M", "db")
        ceph.qemu_io("-c", f"write -P {len(rows) + 1} 0 4k", f"rbd:{target.spec('db')}")
        rows.append(target.create("db", f"backup{len(rows)}"))
        assert ceph.rbd.json("snap", "ls", target.spec("db")) == []
        rbd("rm", target.spec("db"))
        assert images.rbd.json("ls") == []
    restore = ("restore", target.name, target.spec("db"))
    line = target.backup.error(*restore, status=errno.EINVAL)
    assert all(row["id"] in line for row in rows)
    target.backup(*restore, "--image-id", rows[0]["id"])
    images.check_pattern("db", 1, length=4 * KIB)


def test_damage_is_named_and_never_restored(images, target, workspace):
    images.create("db", "8M", random_bytes(6 * MIB))
    target.create("db", "first")
    target.create("db", "second")
    spec, block = target.spec("db"), target.files("blocks")[1]
    stored = block.read_bytes()
    for word, damage in [
        ("damaged", lambda: block.write_bytes(stored[:999] + b"wrong" + stored[1004:])),
        ("missing", block.unlink),
    ]:
        damage()
        for command in (["restore", "--as", "copy"], ["export", "disk"], ["verify", "--at", "second"]):
            line = target.backup.error(command[0], target.name, spec, *command[1:], status=errno.EIO)
            assert f"backup 'second' of '{spec}'" in line and f"{block.name} is {word}" in line
        assert "not completely created" in images.rbd.refused("export", "copy", "disk")
        assert not (workspace / "disk").exists()
    block.write_bytes(stored)
    target.backup("restore", target.name, spec, "--as", "copy")
    assert_same(images.rbd("export", "copy", "-", text=False), content(images, "db"))
    images.rbd("rm", "copy")
    target.files("manifests")[1].write_bytes(b"garbage")
    assert "--at" in target.backup.error("restore", target.name, spec, "--as", "copy", status=errno.EIO)
    target.remove("db", target.names("db")[1])
    target.backup("restore", target.name, spec, "--as", "copy")
    assert_same(content(images, "copy"), content(images, "db"))


@pytest.mark.parametrize("is_unreadable", [False, True])
def test_damaged_block_is_skipped_on_request_and_a_full_backup_heals(images, target, workspace, is_unreadable):
    images.create("db", "7M", random_bytes(7 * MIB))
    target.create("db", "first")
    spec, block, expected = target.spec("db"), target.files("blocks")[1], content(images, "db")
    block.unlink()
    if is_unreadable:
        # Reading fails, as with a bad sector.
        (block / "entry").mkdir(parents=True)
    target.create("db", "second")
    lines = target.backup.refused("verify", target.name, status=errno.EIO)
    assert "0 of 2" in lines and lines.count("--full") == 1
    line = target.backup.error("export", target.name, spec, "disk", "--skip-damaged", status=errno.EIO)
    assert f"{BLOCK} zeros at offset {BLOCK}" in line
    assert_same((workspace / "disk").read_bytes(), expected[:BLOCK] + bytes(BLOCK) + expected[2 * BLOCK :])
    target.backup("create", spec, "--to", target.name, "--as", "third", "--full")
    assert target.create("db", "fourth")["added_bytes"] == 0 and hidden_snapshots(images, "db") == 1
    assert_same(target.backup("export", target.name, spec, "-", "--skip-damaged", text=False), expected)


def test_pool_is_restored_apart_from_its_bad_images(images, second_pool, target):
    chains = {}
    for name in ("damaged", "good", "old", "twice", "unreadable"):
        images.create(name, "1M", random_bytes(KIB, name))
        chains[name] = target.location / target.create(name, "first")["chain"]
    next(chains["damaged"].glob("blocks/*/*")).unlink()
    images.rbd("rename", "old", "renamed")
    wait_until("the image is closed", lambda: images.rbd.succeeds("rm", "twice"))
    for name in ("old", "twice"):
        images.create(name, "2M")
    for name in ("old", "renamed", "twice", "unreadable"):
        target.create(name, "second")
    manifest = max(chains["unreadable"].glob("manifests/*"))
    manifest.unlink()
    (manifest / "entry").mkdir(parents=True)
    lines = target.backup.refused("restore", target.name, "--pool", images.pool, "--as", second_pool, status=errno.EIO)
    assert all(text in lines for text in ("is missing", "--image-id", "may be the newest", "3 of 6 images"))
    assert images.rbd.json("ls", second_pool) == ["damaged", "good", "old", "renamed"]
    assert "not completely created" in images.rbd.refused("export", f"{second_pool}/damaged", "disk")
    for name in ("good", "old", "renamed"):
        assert_same(images.cluster.content(f"{second_pool}/{name}"), content(images, name))


def test_backup_of_an_old_snapshot_is_not_the_newest_state(images, target):
    images.create("db", "1M", random_bytes(KIB))
    images.rbd("snap", "create", "db@old")
    taken, export = time.time(), ("export", target.name, target.spec("db"), "-")
    images.io("db", "write -P 1 0 4k")
    wait_until("the next second begins", lambda: int(time.time()) > taken)
    target.create("db", "first")
    target.create("db@old", "archive")
    assert_same(target.backup(*export, text=False), content(images, "db"))
    images.io("db", "write -P 2 0 4k")
    images.rbd("snap", "create", "db@new")
    target.create("db@new", "second")
    assert_same(target.backup(*export, text=False), content(images, "db"))


@pytest.mark.skipif(os.geteuid() != 0, reason="mounts a file system")
def test_full_and_unmounted_share(images, add_target, workspace):
    share, run = workspace / "share", Command(workspace)
    share.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=5m,uid=65534", "share", share)
    workspace.callback(run.attempt, "umount", "--lazy", share)
    target = add_target(share)
    images.create("db", "16M", random_bytes(2 * MIB))
    target.create("db", "first")
    assert {path.stat().st_uid for path in share.rglob("*")} == {65534}
    expected, create = content(images, "db"), ("create", target.spec("db"), "--to", target.name)
    with connect(images.uri("db")) as disk:
        disk.pwrite(random_bytes(8 * MIB, "more"), 4 * MIB)
    line = target.backup.error(*create, status=errno.ENOSPC)
    assert target.spec("db") in line and "is full" in line
    assert hidden_snapshots(images, "db") == 1
    assert_same(target.content("db", "first"), expected)
    run("umount", share)
    for command in (create, ("restore", target.name, target.spec("db"))):
        line = target.backup.error(*command, status=errno.ENOENT)
        assert target.spec("db") in line and "mount its share" in line
    assert list(share.iterdir()) == []


@pytest.mark.skipif(os.geteuid() != 0, reason="mounts a file system")
def test_only_backup_is_removed_from_a_full_share(images, add_target, workspace):
    share, run = workspace / "share", Command(workspace)
    share.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=3m", "share", share)
    workspace.callback(run.attempt, "umount", "--lazy", share)
    target = add_target(share)
    images.create("db", "2M", random_bytes(2 * MIB))
    target.create("db", "first")
    run.refused("dd", "if=/dev/zero", f"of={share}/filler", "bs=4k")
    target.remove("db", "first")
    assert target.files("blocks") == []


@pytest.mark.waits
def test_older_state_is_not_restored_in_silence(images, target):
    images.create("a", "1M", random_bytes(KIB))
    target.create("a", "first")
    images.rbd("rename", "a", "b")
    for name in "second", "third":
        target.create("b", name)
    for command, *rest in ["restore"], ["export", "disk"]:
        result = target.backup.attempt(command, target.name, target.spec("a"), *rest)
        assert result.returncode == 0 and f"has newer backups as '{target.spec('b')}'" in result.stderr
    target.files("commits")[-1].unlink()
    for command in ["restore", target.name, target.spec("b"), "--as", "copy"], ["verify", target.name]:
        line = target.backup.refused(*command, status=errno.EIO)
        assert "'third'" in line and "its commit is missing" in line


def test_pool_with_only_the_data_of_images_is_refused(images, second_pool, target):
    options = ("--pool", second_pool, "--to", target.name)
    assert "no images" in target.backup("create", *options)
    images.rbd("create", "--size", "1M", "--data-pool", second_pool, "db")
    for command in ["create"], ["schedule", "add", "1d", "--keep", 1]:
        assert f"--pool {images.pool}" in target.backup.error(*command, *options, status=errno.EINVAL)
    images.rbd("rm", "db")


def test_key_that_cannot_be_printed_is_not_used(images, add_target, workspace):
    add = ("backup", "target", "add", "unprinted", workspace / "share", "--encrypt")
    Command(workspace, "sh", "-c", '"$@" >/dev/full', "sh", *images.nacre.words, env=images.nacre.env).refused(*add)
    assert list((workspace / "share").iterdir()) == []
    add_target(workspace / "share", "--encrypt")


WRITER = """
import sys, rados, rbd
with rados.Rados(conffile="") as cluster, rbd.Image(cluster.open_ioctx(sys.argv[1]), "db") as image:
    for byte in b"1", b"2":
        image.write(byte * 4096, 0)
        image.flush()
        print("written", byte.decode(), flush=True)
        sys.stdin.readline()
"""


@pytest.mark.waits
@pytest.mark.parametrize("options", [[], ["--image-shared"]], ids=["exclusive", "shared"])
def test_backup_waits_for_a_stopped_client_of_ceph(images, ceph, target, options):
    images.rbd("create", "--size", "1M", "db", *options)
    writer = ceph.run.spawn("writer", sys.executable, "-c", WRITER, images.pool, stdin=subprocess.PIPE)
    writer.wait_for_output("written 1")
    before = images.nacre("osd", "blocklist", "ls")
    writer.freeze()
    backup = target.backup.spawn("create", "create", target.spec("db"), "--to", target.name, "--as", "first")
    backup.wait_for_output("does not answer")
    wait_until("its watch has expired", lambda: not images.rbd.json("status", "db")["watchers"])
    writer.resume()
    assert backup.wait() == 0 and images.nacre("osd", "blocklist", "ls") == before
    writer.child.stdin.close()
    assert writer.wait() == 0
    assert target.content("db", "first")[:4096] == b"1" * 4096 and content(images, "db")[:4096] == b"2" * 4096


def test_bad_arguments(images, target):
    images.create("db", "1M")
    target.create("db", "first")
    spec, to = target.spec("db"), ("--to", target.name)
    for status, text, arguments in [
        (errno.ENOENT, "nowhere", ("create", spec, "--to", "nowhere")),
        (errno.ENOENT, "does not exist", ("create", target.spec("none"), *to)),
        (errno.ENOENT, "does not exist", ("create", f"{spec}@none", *to)),
        (errno.EINVAL, "name one thing", ("create", *to)),
        (errno.EINVAL, "name one thing", ("create", spec, "--pool", images.pool, *to)),
        (errno.EINVAL, "1 to 128", ("create", spec, *to, "--as", "x" * 129)),
        (errno.EEXIST, "already exists", ("create", spec, *to, "--as", "first")),
        (errno.ENOENT, "no backup 'none'", ("restore", target.name, spec, "--at", "none")),
        (errno.ENOENT, "no backup 'none'", ("rm", target.name, spec, "--at", "none")),
        (errno.ENOENT, "no backup", ("verify", target.name, target.spec("none"))),
        (errno.EINVAL, "--at", ("rm", target.name, spec)),
        (errno.EINVAL, "--endpoint", ("ls", "s3://bucket")),
        (errno.EINVAL, "--endpoint", ("ls", target.name, "--endpoint", "http://127.0.0.1:1")),
        (errno.EINVAL, "s3://", ("ls", "ftp://host/path")),
    ]:
        assert text in target.backup.error(*arguments, status=status)
    assert target.names("db") == ["first"]
