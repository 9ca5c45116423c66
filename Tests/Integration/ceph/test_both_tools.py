"""Either of `rbd` and `nacre rbd` can follow the other."""

import errno
import itertools
import struct

import pytest
import rados
import rbd
from harness.disks import KIB, MIB, NBDClient, QemuSession, wait_until_closed
from harness.processes import wait_until
from harness.tools import GOLD, OBJECT, SIZE, patched

TOOLS = ("ours", "theirs")
both_orders = pytest.mark.parametrize(("first", "second"), list(itertools.permutations(TOOLS)))


def test_diff_of_a_clone_by_blocks_is_refused(tools):
    tools.make_gold()
    tools.run("ours", "clone", "--by-blocks", "/gold@s", "/kid")
    with tools.nbd("kid") as disk:
        disk.pwrite(b"x" * 4096, 0)
    tools.run("ours", "snap", "create", "/kid@b")
    with tools.nbd("kid") as disk:
        disk.trim(OBJECT, 0)
    tools.refused("theirs", "export-diff", "/kid@b", "diff", status=errno.EOPNOTSUPP)
    tools.refused("theirs", "diff", "/kid@b", status=errno.EOPNOTSUPP)
    tools.refused("ours", "feature", "disable", "/kid", "exclusive-lock", status=errno.EOPNOTSUPP)


def test_diff_over_a_parent_by_blocks_is_refused(tools):
    tools.make_gold()
    tools.run("ours", "clone", "--by-blocks", "/gold@s", "/kid")
    tools.run("ours", "snap", "create", "/kid@b")
    tools.run("ours", "clone", "--image-feature", "layering", "/kid@b", "/whole")
    tools.refused("theirs", "diff", "/whole", status=errno.EOPNOTSUPP)
    tools.refused("theirs", "export-diff", "/whole", "diff", status=errno.EOPNOTSUPP)


def test_data_of_a_flattened_clone_by_blocks_is_not_read_as_zeros(tools):
    tools.run("ours", "create", "--size", "1M", "/empty")
    tools.run("ours", "snap", "create", "/empty@s")
    tools.run("ours", "clone", "--by-blocks", "/empty@s", "/kid")
    with tools.nbd("kid") as disk:
        disk.pwrite(b"x" * 4096, 0)
    tools.run("ours", "snap", "create", "/kid@b")
    tools.run("ours", "flatten", "/kid")
    with tools.nbd("kid") as disk:
        disk.pwrite(b"y" * 4096, 8192)
    with tools.open("kid", read_only=True) as image:
        assert image.read(4096, 4096) == bytes(4096)
        with pytest.raises(rbd.OperationNotSupported):
            image.read(8192, 4096)


def test_our_clones_work_with_librbd(tools):
    tools.make_gold()
    tools.run("ours", "clone", "/gold@s", "/kid")
    with tools.open("kid") as image:
        image.write(b"x" * 100, 5000)
    tools.check("kid", patched(GOLD, 5000, b"x" * 100))


@both_orders
@pytest.mark.parametrize("features", ["layering,exclusive-lock", "layering,exclusive-lock,deep-flatten"])
def test_rollback_after_flatten_restores_the_snapshot(tools, first, second, features):
    tools.make_gold()
    tools.run(second, "clone", "--image-feature", features, "/gold@s", "/c")
    tools.run(second, "snap", "create", "/c@t")
    with tools.nbd("c") as disk:
        disk.pwrite(b"x" * 100, 100)
        disk.trim(OBJECT, OBJECT)
    tools.run(first, "resize", "--allow-shrink", "--size", "130K", "/c")
    tools.run(first, "flatten", "/c")
    tools.run(second, "snap", "rollback", "/c@t")
    tools.check("c", GOLD)
    tools.check("c@t", GOLD)


def test_incremental_backup_has_a_discard_over_the_parent(tools):
    tools.make_gold()
    tools.run("theirs", "clone", "/gold@s", "/c")
    tools.run("theirs", "snap", "create", "/c@t")
    with tools.nbd("c") as disk:
        disk.trim(OBJECT, OBJECT)
    tools.run("theirs", "create", "--size", "1M", "/back")
    for words in (("/c@t",), ("--from-snap", "t", "/c")):
        tools.run("theirs", "export-diff", *words, f"diff{len(words)}")
        tools.run("theirs", "import-diff", f"diff{len(words)}", "/back")
    tools.check("back", patched(GOLD, OBJECT, bytes(OBJECT)))


@pytest.mark.parametrize("tool", TOOLS)
def test_deep_copy_of_a_flattened_clone_is_right_or_refused(tools, tool):
    tools.make_gold()
    for name, features in (("deep", "layering,exclusive-lock,deep-flatten"), ("shallow", "layering,exclusive-lock")):
        tools.run("theirs", "clone", "--image-feature", features, "/gold@s", f"/{name}")
        with tools.open(name) as image:
            image.discard(0, OBJECT)
            image.create_snap("t")
        tools.run(tool, "flatten", f"/{name}")
    tools.run("theirs", "deep", "cp", "/deep", "/copy")
    tools.check("copy@t", patched(GOLD, 0, bytes(OBJECT)))
    tools.refused("theirs", "deep", "cp", "/shallow", "/refused", status=errno.EINVAL)


@pytest.mark.parametrize("tool", TOOLS)
def test_deep_copy_has_what_a_shrink_cut_off_a_clone(tools, tool):
    tools.make_gold()
    tools.run("theirs", "clone", "--image-feature", "layering", "/gold@s", "/c")
    tools.run("theirs", "snap", "create", "/c@t")
    tools.run(tool, "resize", "--allow-shrink", "--size", f"{OBJECT}B", "/c")
    with tools.open("c") as image:
        image.resize(SIZE)
        image.write(b"x", 2 * OBJECT)
    tools.run("theirs", "deep", "cp", "/c", "/copy")
    tools.check("copy@t", GOLD)


@pytest.mark.parametrize("tool", TOOLS)
def test_a_refused_rename_leaves_both_images(tools, tool):
    tools.make_gold()
    tools.run("ours", "create", "--size", "1M", "/taken")
    tools.refused(tool, "mv", "/gold", "/taken", status=errno.EEXIST)
    tools.check("gold", GOLD)
    tools.check("taken", bytes(MIB))


@both_orders
def test_a_hidden_snapshot_keeps_its_parent(tools, first, second):
    tools.make_gold()
    tools.run("theirs", "clone", "--image-feature", "layering", "/gold@s", "/middle")
    tools.run("theirs", "snap", "create", "/middle@t")
    tools.run("theirs", "flatten", "/middle")
    tools.run("theirs", "clone", "/middle@t", "/leaf")
    tools.run(first, "snap", "rm", "/middle@t")
    tools.refused("theirs", "rm", "/middle")
    tools.run(second, "snap", "rm", "/gold@s")
    tools.refused(second, "rm", "/gold", status=errno.ENOTEMPTY)
    tools.check("leaf", GOLD)
    for name in ("/leaf", "/gold", "/middle"):
        tools.run(first, "rm", name)


@pytest.mark.parametrize("command", ["flatten", "rm"])
def test_the_last_clone_releases_a_hidden_snapshot_of_a_clone_by_blocks(tools, command):
    tools.make_gold()
    tools.run("ours", "clone", "--by-blocks", "/gold@s", "/middle")
    tools.run("ours", "snap", "create", "/middle@t")
    tools.run("ours", "flatten", "/middle")
    for name in ("/first", "/last"):
        tools.run("ours", "clone", "--image-feature", "layering", "/middle@t", name)
    for name in ("/gold@s", "/middle@t"):
        tools.run("ours", "snap", "rm", name)
    tools.run("theirs", command, "/first")
    tools.refused("theirs", "rm", "/gold", status=errno.ENOTEMPTY)
    tools.run("theirs", command, "/last")
    tools.run("theirs", "rm", "/gold")
    for name in ("middle", "first", "last") if command == "flatten" else ("middle",):
        with tools.nbd(name) as disk:
            assert disk.pread(SIZE, 0) == GOLD


@pytest.mark.parametrize("tool", ["ours", "theirs"])
@pytest.mark.parametrize("remove_before", [False, True])
def test_rollback_to_a_flat_snapshot_with_a_hole_releases_the_parent(tools, tool, remove_before):
    tools.make_gold()
    tools.run("theirs", "clone", "--image-feature", "layering", "/gold@s", "/kid")
    tools.run("theirs", "snap", "create", "/kid@first")
    tools.run("theirs", "flatten", "/kid")
    with tools.open("kid") as image:
        image.discard(OBJECT, OBJECT)
    tools.run("theirs", "snap", "create", "/kid@flat")
    tools.run("ours", "snap", "rollback", "/kid@first")
    tools.run("theirs", "snap", "rm", "/gold@s")
    commands = [("snap", "rm", "/kid@first"), ("snap", "rollback", "/kid@flat")]
    for command in commands if remove_before else reversed(commands):
        tools.refused("theirs", "rm", "/gold", status=errno.ENOTEMPTY)
        tools.run(tool, *command)
    tools.refused(tool, "flatten", "/kid", status=errno.EINVAL)
    tools.run("theirs", "rm", "/gold")
    tools.check("kid", patched(GOLD, OBJECT, bytes(OBJECT)))


@pytest.mark.parametrize("snapshot_first", [False, True])
def test_parent_is_removable_after_a_rollback_and_a_second_flatten(tools, snapshot_first):
    tools.make_gold()
    tools.run("theirs", "clone", "--image-feature", "layering", "/gold@s", "/kid")
    tools.run("theirs", "snap", "create", "/kid@first")
    tools.run("theirs", "flatten", "/kid")
    tools.run("theirs", "snap", "create", "/kid@flat")
    tools.run("ours", "snap", "rollback", "/kid@first")
    tools.run("theirs", "snap", "create", "/kid@last")
    tools.run("theirs", "snap", "rm", "/kid@first")
    tools.run("theirs", "snap", "rm", "/gold@s")
    # librbd looks for the parent in the oldest snapshot, which has none now.
    commands = [("snap", "rm", "/kid@last"), ("flatten", "/kid")]
    for command in commands if snapshot_first else reversed(commands):
        tools.refused("theirs", "rm", "/gold", status=errno.ENOTEMPTY)
        tools.run("theirs", *command)
    with tools.open("gold") as image:
        assert list(image.list_snaps()) == []
    tools.run("theirs", "rm", "/gold")
    tools.check("kid", GOLD)
    tools.check("kid@flat", GOLD)


@pytest.mark.parametrize("tool", TOOLS)
def test_deep_copy_of_a_striped_image_that_was_shrunk(tools, tool):
    tools.run("theirs", "create", "--size=256K", "--object-size=64K", "--stripe-unit=8K", "--stripe-count=3", "/a")
    with tools.open("a") as image:
        image.write(GOLD, 0)
    tools.run(tool, "resize", "--allow-shrink", "--size", "32308B", "/a")
    tools.run("theirs", "deep", "cp", "/a", "/copy")
    tools.check("copy", GOLD[:32308])


def test_deep_copy_keeps_the_parent_of_early_snapshots(tools):
    tools.make_gold()
    tools.run("theirs", "clone", "/gold@s", "/c")
    with tools.open("c") as image:
        image.create_snap("long")
        image.resize(OBJECT)
        image.resize(SIZE)
        image.create_snap("short")
    tools.run("theirs", "deep", "cp", "/c", "/copy")
    tools.check("copy@long", GOLD)
    tools.check("copy@short", GOLD[:OBJECT].ljust(SIZE, b"\0"))


@both_orders
def test_the_trash_is_shared(tools, first, second):
    tools.make_gold()
    tools.run("ours", "snap", "purge", "/gold")
    with tools.open("gold") as image:
        identity = image.id()
    tools.run(first, "trash", "mv", "/gold")
    tools.run(second, "trash", "restore", f"/{identity}")
    with tools.nbd("gold") as disk:
        disk.pwrite(b"n", 0)
    with tools.open("gold") as image:
        image.write(b"r", 1)
    tools.check("gold", patched(GOLD, 0, b"nr"))
    tools.run(first, "trash", "mv", "/gold")
    tools.run(second, "trash", "rm", f"/{identity}")
    assert not [found.key for found in tools.ioctx.list_objects() if identity in found.key]
    assert not list(rbd.RBD().trash_list(tools.ioctx))


def test_rbd_leaves_groups_alone(tools):
    tools.make_gold()
    tools.run("ours", "group", "create", "/g")
    tools.run("ours", "group", "image", "add", "/g", "/gold")
    tools.run("ours", "group", "snap", "create", "/g@s")
    with tools.open("gold") as image:
        image.write(b"later", 0)
    tools.run("theirs", "snap", "purge", "/gold")
    assert tools.ceph.rbd.json("info", f"{tools.pool}/gold")["group"] == f"{tools.pool}/g"
    tools.refused("theirs", "rm", "/gold")
    tools.refused("theirs", "trash", "mv", "/gold")
    tools.run("ours", "group", "snap", "rollback", "/g@s")
    tools.check("gold", GOLD)
    tools.run("ours", "group", "rm", "/g")
    tools.run("theirs", "trash", "mv", "/gold")


def test_rbd_does_not_read_the_unfinished_image_of_a_migration(tools):
    tools.make_gold()
    tools.run("ours", "migration", "prepare", "/gold", "/moved")
    tools.refused("theirs", "export", "/moved", "file")
    tools.run("ours", "migration", "abort", "/gold")
    tools.refused("theirs", "migration", "prepare", "/gold", "/moved")
    tools.check("gold", GOLD)


def test_rbd_imports_a_file_by_migration(tools, workspace):
    (workspace / "source").write_bytes(GOLD)
    source = f'{{"type":"raw","stream":{{"type":"file","file_path":"{workspace / "source"}"}}}}'
    tools.run("theirs", "migration", "prepare", "--import-only", "--source-spec", source, "/new")
    with tools.open("new") as image:
        image.write(b"early", 70 * KIB)
    assert "being imported" in tools.refused("ours", "export", "/new", "file", status=errno.EBUSY)
    tools.run("theirs", "migration", "execute", "/new")
    tools.run("theirs", "migration", "commit", "/new")
    tools.check("new", patched(GOLD, 70 * KIB, b"early"))


def test_rbd_changes_an_image_that_nbd_writes_to(tools):
    tools.make_gold()
    with tools.nbd("gold") as disk:
        disk.pwrite(b"before", 0)
        tools.run("theirs", "snap", "create", "/gold@t")
        tools.refused("theirs", "snap", "create", "/gold@t", status=errno.EEXIST)
        disk.pwrite(b"after.", 0)
        tools.run("theirs", "resize", "--size", "1M", "/gold")
        tools.run("theirs", "image-meta", "set", "/gold", "key", "value")
        tools.run("theirs", "config", "image", "set", "/gold", "rbd_qos_iops_limit", "5000")
        tools.run("theirs", "mv", "/gold", "/silver")
        disk.pwrite(b"!", 6)
    assert tools.run("ours", "image-meta", "get", "/silver", "key") == "value\n"
    assert tools.run("ours", "config", "image", "get", "/silver", "rbd_qos_iops_limit") == "5000\n"
    tools.check("silver@t", patched(GOLD, 0, b"before"))
    tools.check("silver", patched(GOLD, 0, b"after.!").ljust(MIB, b"\0"))


@pytest.mark.parametrize("tool", TOOLS)
def test_removing_an_image_frees_its_former_name(tools, workspace, tool):
    tools.cluster.create_image(f"{tools.pool}/disk")
    gateway = tools.cluster.start_gateway("leaving")
    NBDClient(workspace, tools.cluster.uri(f"{tools.pool}/disk", "leaving"))
    tools.run("ours", "mv", "/disk", "/renamed")
    gateway.stop()
    wait_until_closed(tools.cluster.rbd, f"{tools.pool}/renamed")
    tools.refused("theirs", "create", "--size", "1M", "/disk", status=errno.EEXIST)
    tools.run(tool, "rm", "--no-progress", "/renamed")
    tools.run("theirs", "create", "--size", "1M", "/disk")


def test_removal_frees_a_former_name_whose_client_left_while_librbd_wrote(tools, workspace):
    tools.cluster.create_image(f"{tools.pool}/disk")
    tools.run("ours", "snap", "create", "/disk@s")
    gateway = tools.cluster.start_gateway("closing")
    reader = NBDClient(workspace, tools.cluster.uri(f"{tools.pool}/disk@s", "closing"))
    tools.run("ours", "mv", "/disk", "/renamed")
    with tools.open("renamed") as writer:
        writer.write(b"x", 0)
        writer.flush()
        reader.disconnect()
        gateway.stop()
    tools.run("theirs", "snap", "purge", "--no-progress", "/renamed")
    tools.run("theirs", "rm", "--no-progress", "/renamed")
    tools.run("theirs", "create", "--size", "1M", "/disk")


def test_nbd_takes_an_image_from_a_client_that_a_command_has_paused(tools, workspace):
    uri = tools.cluster.create_image(f"{tools.pool}/disk")
    tools.ceph.qemu_io("-c", "write 0 512", uri)
    machine = QemuSession(tools.ceph.qemu_io, f"rbd:{tools.pool}/disk")
    machine.write(0)
    tools.run("ours", "snap", "create", "/disk@s")
    client = NBDClient(workspace, uri)
    assert client.write(7) == "ok"
    client.disconnect()
    machine.close()


def test_a_gateway_gives_an_image_up_when_its_last_writer_leaves(tools):
    tools.make_gold()
    with tools.nbd("gold") as reader:
        with tools.nbd("gold") as writer:
            writer.pwrite(b"n", 0)
        wait_until("the image has no owner", lambda: not tools.run("ours", "lock", "ls", "/gold"))
        with tools.open("gold") as image:
            image.write(b"r", 1)
        assert reader.pread(2, 0) == b"nr"
        reader.pwrite(b"!", 2)
    tools.check("gold", patched(GOLD, 0, b"nr!"))


@both_orders
def test_both_tools_see_the_same_advisory_locks(tools, first, second):
    tools.make_gold()
    tools.run(first, "lock", "add", "/gold", "host1")
    tools.refused(second, "lock", "add", "/gold", "host2", status=errno.EBUSY)
    program = tools.cluster.rbd if second == "ours" else tools.ceph.rbd
    (lock,) = program.json("lock", "ls", f"{tools.pool}/gold")
    assert lock["id"] == "host1"
    tools.run(second, "lock", "rm", "/gold", "host1", lock["locker"])
    with tools.open("gold") as image:
        image.write(b"free", 0)


def test_nacre_removes_an_advisory_lock_while_nbd_writes(tools):
    tools.make_gold()
    tools.run("theirs", "lock", "add", "/gold", "host1")
    (advisory,) = tools.ceph.rbd.json("lock", "ls", f"{tools.pool}/gold")
    with tools.nbd("gold") as disk:
        disk.pwrite(b"n", 0)
        (writer,) = tools.ceph.rbd.json("lock", "ls", f"{tools.pool}/gold")
        assert writer["id"].startswith("auto ")
        lockers = {lock["id"]: lock["locker"] for lock in tools.cluster.rbd.json("lock", "ls", f"{tools.pool}/gold")}
        tools.refused("theirs", "lock", "rm", "/gold", "host1", advisory["locker"], status=errno.ENOENT)
        tools.run("ours", "lock", "rm", "/gold", "host1", lockers["host1"])
        disk.pwrite(b"!", 1)
    with tools.open("gold") as image:
        image.write(b"free", 2)
    tools.check("gold", patched(GOLD, 0, b"n!free"))


def test_a_command_does_not_hide_an_advisory_lock(tools):
    tools.make_gold()
    tools.run("theirs", "lock", "add", "/gold", "host1")
    # The lease of a command: its client and its watch.
    with tools.open("gold", read_only=True) as image, rados.WriteOpCtx() as operation:
        tools.ioctx.set_omap(operation, ("nacre_resizing",), (struct.pack("<QQ", 7, 8),))
        tools.ioctx.operate_write_op(operation, f"rbd_header.{image.id()}")
    (lock,) = tools.ceph.rbd.json("lock", "ls", f"{tools.pool}/gold")
    assert lock["id"] == "host1"
    tools.run("theirs", "lock", "rm", "/gold", "host1", lock["locker"])
    assert [lock["id"] for lock in tools.ceph.rbd.json("lock", "ls", f"{tools.pool}/gold")] == ["auto 8"]
    with tools.open("gold") as image:
        image.write(b"free", 0)
