"""Images without `exclusive-lock`, `deep-flatten`, and the features that Nacre does without."""

import errno

import pytest
import rbd
from harness.disks import assert_same
from harness.tools import GOLD, OBJECT, SIZE, patched

each_tool = pytest.mark.parametrize("tool", ["ours", "theirs"])


@each_tool
def test_both_tools_agree_about_features(tools, tool):
    everything = "layering,exclusive-lock,object-map,fast-diff,deep-flatten"
    tools.run(tool, "create", "--size", "1M", "--image-feature", everything, "/all")
    tools.run(tool, "create", "--size", "1M", "/usual")
    tools.run(tool, "create", "--size", "1M", "--image-shared", "/shared")
    assert tools.features("all") == tools.features("usual") == {"layering", "exclusive-lock", "deep-flatten"}
    assert tools.features("shared") == {"layering", "deep-flatten"}
    tools.refused(tool, "feature", "enable", "/all", "object-map", "fast-diff", status=errno.EOPNOTSUPP)
    tools.run(tool, "feature", "disable", "/all", "deep-flatten", "exclusive-lock")
    assert tools.features("all") == {"layering"}
    tools.refused(tool, "feature", "enable", "/all", "deep-flatten", status=errno.EINVAL)
    tools.run(tool, "feature", "enable", "/all", "exclusive-lock")
    assert tools.features("all") == {"layering", "exclusive-lock"}


def test_an_advisory_lock_stops_nobody_without_exclusive_lock(tools):
    tools.run("theirs", "create", "--size", "1M", "--image-feature", "layering", "/adv")
    tools.run("theirs", "lock", "add", "/adv", "host1")
    tools.ceph.qemu_io("-c", "write 0 4k", f"rbd:{tools.pool}/adv")
    tools.run("theirs", "snap", "create", "/adv@s")
    assert [lock["id"] for lock in tools.cluster.rbd.json("lock", "ls", f"{tools.pool}/adv")] == ["host1"]


@each_tool
def test_all_clients_write_at_once_without_exclusive_lock(tools, tool):
    tools.make_gold()
    tools.run(tool, "clone", "/gold@s", "/c")
    with tools.open("c") as image:
        image.update_features(rbd.RBD_FEATURE_EXCLUSIVE_LOCK, False)
    content = GOLD
    with tools.open("c") as one, tools.open("c") as other, tools.nbd("c") as disk:
        for turn, snapshot in enumerate("tu"):
            for number, write in enumerate((one.write, disk.pwrite, other.write)):
                assert_same(disk.pread(SIZE, 0), content)
                offset = number * OBJECT + turn
                write(b"x", offset)
                content = patched(content, offset, b"x")
            tools.run(tool, "snap", "create", f"/c@{snapshot}")
            for write in (one.write, disk.pwrite):
                write(b"y", SIZE - 1 - turn)
            tools.check(f"c@{snapshot}", content)
            content = patched(content, SIZE - 1 - turn, b"y")
        assert not one.list_lockers()
    tools.check("c", content)


def test_the_lock_stays_while_nbd_writes(tools):
    tools.make_gold()
    with tools.nbd("gold") as disk:
        disk.pwrite(b"x", 0)
        assert "written to by" in tools.refused("ours", "feature", "disable", "/gold", "exclusive-lock")
    assert "exclusive-lock" in tools.features("gold")


@each_tool
def test_deep_flatten_releases_the_parent_under_open_clones(tools, tool):
    tools.make_gold()
    with tools.open("gold") as image:
        image.discard(2 * OBJECT, OBJECT)
        image.create_snap("sparse")
    content = patched(GOLD, 2 * OBJECT, bytes(OBJECT))
    tools.run(tool, "clone", "--image-feature", "layering,deep-flatten", "/gold@sparse", "/c")
    tools.run(tool, "snap", "create", "/c@t")
    tools.run(tool, "clone", "/c@t", "/grandchild")
    with tools.nbd("grandchild") as disk, tools.nbd("c@t") as snapshot, tools.open("grandchild") as image:
        for read in (disk.pread, snapshot.pread):
            assert_same(read(SIZE, 0), content)
        image.read(0, SIZE)
        with tools.nbd("c") as writer:
            writer.pwrite(b"x", 0)
        tools.run(tool, "resize", "--allow-shrink", "--size", "200K", "/c")
        tools.run(tool, "flatten", "/c")
        tools.run(tool, "snap", "purge", "/gold")
        tools.run(tool, "rm", "/gold")
        for read in (disk.pread, snapshot.pread):
            assert_same(read(SIZE, 0), content)
        assert_same(image.read(0, SIZE), content)
    tools.check("c@t", content)
    tools.check("c", patched(content, 0, b"x")[: 200 * 1024])


@each_tool
@pytest.mark.parametrize("has_lock", [True, False])
def test_a_former_writer_that_only_reads_does_not_hold_the_lock(tools, tool, has_lock):
    tools.run(tool, "create", "--size", "1M", *["--image-shared"] * (not has_lock), "/a")
    with tools.nbd("a") as disk:
        disk.pwrite(b"x", 0)
    if not has_lock:
        tools.run(tool, "feature", "enable", "/a", "exclusive-lock")
    with tools.nbd("a") as disk:
        assert disk.pread(1, 0) == b"x"
        tools.ceph.qemu_io("-c", "write -P 0x79 0 512", f"rbd:{tools.pool}/a")
        assert disk.pread(1, 0) == b"y"
