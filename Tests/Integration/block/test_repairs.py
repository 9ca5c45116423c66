"""Repairs neither fill a cluster nor stop it, and damage costs only the damaged blocks."""

import nbd
import pytest
from harness.disks import MIB, assert_same
from harness.erasure import CHUNK
from harness.images import connect
from harness.osd_disks import corrupt
from harness.processes import wait_until
from harness.repairs import (
    BLOCK,
    OBJECT,
    Disk,
    Filler,
    check_stores,
    destroy,
    states,
    stop_osds,
    used,
    wait_until_clean,
)

BOTH_KINDS = pytest.mark.parametrize("kind", ["replicated", "erasure"])


def with_history(images, snapshots=12):
    """An image and its snapshots. After each snapshot, two stripes and a block of every object are written."""
    disk, versions = Disk.create(images), []
    for number in range(snapshots):
        versions.append(disk.snapshot(f"s{number}"))
        for start in range(0, len(disk.content), OBJECT):
            disk.write_at(start + number * 4 * CHUNK, 2 * CHUNK)
            disk.write_at(start + OBJECT - (number + 1) * BLOCK, BLOCK)
    return disk, versions


@BOTH_KINDS
def test_new_disk_takes_the_space_of_the_one_that_it_replaces(start_pool, kind):
    cluster, images = start_pool(kind)
    disk, versions = with_history(images)
    cluster.restart("osd.1")
    wait_until_clean(cluster)
    before = used(cluster, 1)
    destroy(cluster, 1)
    cluster.start_osd(1)
    wait_until_clean(cluster)
    cluster.restart("osd.1")
    wait_until_clean(cluster)
    assert 0.7 * before <= used(cluster, 1) <= 1.15 * before
    stop_osds(cluster, 0)
    for each in (disk, versions[0], versions[-1]):
        each.check()
    check_stores(cluster)


@pytest.mark.long
def test_blocks_that_no_snapshot_shares_are_overwritten_on_full_osds(start_pool):
    cluster, images = start_pool("replicated", capacity="128M")
    disk = Disk.create(images)
    snapshot = disk.snapshot("s")
    disk.write_at(0, MIB)
    Filler(images).fill()
    disk.write_at(0, MIB)
    disk.discard(512, 65 * 1024)
    with pytest.raises(nbd.Error, match="ENOSPC"):
        disk.discard(2 * MIB + 512, 65 * 1024)
    for each in (disk, snapshot):
        each.check()


@pytest.mark.long
@BOTH_KINDS
def test_disk_that_is_too_small_stops_neither_osds_nor_clients(start_pool, kind):
    cluster, images = start_pool(kind)
    disk = Disk.create(images)
    Disk.create(images, "filler", (192 if kind == "erasure" else 96) * MIB)
    destroy(cluster, 2)
    cluster.start_osd(2, "--capacity", "96M")
    wait_until("health says so", lambda: {"PG_BACKFILL_FULL", "PG_RECOVERY_FULL"} & set(cluster.health_checks()))
    assert "OSD_FULL" not in cluster.health_checks()
    disk.write(20)
    disk.check()
    images.rbd("rm", "filler")
    wait_until_clean(cluster)
    disk.check()
    check_stores(cluster)


@pytest.mark.long
def test_overwrites_do_not_fill_a_keeper_whose_rebuild_has_stopped(start_pool):
    cluster, images = start_pool("erasure", capacity="512M")
    disk = Disk.create(images, size=192 * MIB)
    destroy(cluster, 2)
    cluster.start_osd(2, "--capacity", "96M")
    wait_until("health says so", lambda: {"PG_BACKFILL_FULL", "PG_RECOVERY_FULL"} & set(cluster.health_checks()))
    for length in (MIB, OBJECT, MIB):
        for offset in range(0, len(disk.content), length):
            disk.write_at(offset, length)
    assert "OSD_FULL" not in cluster.health_checks()
    disk.check()


@pytest.mark.long
@BOTH_KINDS
def test_full_osd_that_has_missed_writes_blocks_no_read(start_pool, kind):
    cluster, images = start_pool(kind)
    destroy(cluster, 2)
    cluster.start_osd(2, "--capacity", "96M")
    for other in (0, 1):
        cluster.nacre("osd", "primary-affinity", other, 0)
    wait_until_clean(cluster)
    Filler(images).fill()
    stop_osds(cluster, 2)
    disk = Disk.create(images, size=8 * OBJECT)
    cluster.start_again()
    disk.check()
    images.rbd("rm", "filler")
    wait_until_clean(cluster)
    disk.write(20)
    disk.check()
    check_stores(cluster)


def damage(cluster, osd, disk, offset):
    stop_osds(cluster, osd)
    corrupt(cluster, osd, disk.content, offset)
    cluster.start_again()
    wait_until_clean(cluster)


@pytest.mark.long
def test_copies_with_different_bad_blocks_repair_each_other(start_pool):
    cluster, images = start_pool("replicated", groups=1)
    disk = Disk.create(images)
    snapshot = disk.snapshot("s")
    disk.write_at(OBJECT + 3 * BLOCK, BLOCK)
    for osd in cluster.osds:
        damage(cluster, osd, disk, OBJECT + osd * BLOCK)
    for each in (disk, snapshot):
        each.check()
    cluster.wait_until_healthy()
    check_stores(cluster)


@pytest.mark.long
def test_rebuild_loses_no_data_when_an_overwritten_block_is_corrupt(start_pool):
    cluster, images = start_pool("erasure", groups=1)
    disk = Disk.create(images)
    first, second, _ = cluster.nacre.json("osd", "map", "pool", "any")["up"]
    damage(cluster, first, disk, OBJECT + 2 * BLOCK)
    disk.write_at(OBJECT + 2 * BLOCK, BLOCK)
    # This block can only be decoded from the damaged one.
    disk.write_at(OBJECT + CHUNK + 2 * BLOCK, BLOCK)
    destroy(cluster, second)
    disk.check()
    cluster.start_osd(second)
    wait_until_clean(cluster)
    disk.check()
    check_stores(cluster)


@pytest.mark.long
def test_bad_block_under_many_snapshots_fills_no_osd(start_pool):
    """A copy of the object for each snapshot would not fit."""
    cluster, images = start_pool("erasure", groups=1, capacity="96M")
    nacre, disk, offset = cluster.nacre, Disk.create(images), OBJECT + 2 * BLOCK
    group = nacre.json("pg", "ls-by-pool", "pool")["pg_stats"][0]["pgid"]
    first, _, last = nacre.json("osd", "map", "pool", "any")["up"]
    for number in range(1, 25):
        disk.snapshot(f"s{number}")
        disk.write_at(OBJECT + number * 2 * CHUNK, 2 * CHUNK)
    damage(cluster, first, disk, offset)
    before = used(cluster, first)
    destroy(cluster, last)
    cluster.start_osd(last)

    place = f"bytes {offset} to {offset + BLOCK - 1}"
    wait_until("the block is named in all versions", lambda: nacre("pg", "list-unfound", group).count(place) == 25)
    assert nacre("pg", "mark-unfound-lost", group, "delete").count(place) == 25
    wait_until_clean(cluster)
    wait_until("the versions share their space", lambda: used(cluster, first) <= 1.15 * before)
    disk.write_at(offset, BLOCK)
    disk.check()
    check_stores(cluster)


@pytest.mark.long
@BOTH_KINDS
def test_only_the_unreadable_block_is_given_up(start_pool, kind):
    cluster, images = start_pool(kind, groups=1)
    nacre, disk, offset = cluster.nacre, Disk.create(images), OBJECT + 2 * BLOCK
    group = nacre.json("pg", "ls-by-pool", "pool")["pg_stats"][0]["pgid"]
    first, *others = nacre.json("osd", "map", "pool", "any")["up"]
    damage(cluster, first, disk, offset)
    gone = others[-1:] if kind == "erasure" else others
    destroy(cluster, *gone)
    for osd in gone:
        cluster.start_osd(osd)

    place = f"image pool/disk: bytes {offset} to {offset + BLOCK - 1}"
    wait_until("the block is named", lambda: place in nacre("pg", "list-unfound", group))
    wait_until("health shows an error", lambda: "PG_DAMAGED" in cluster.health_checks())
    assert place in wait_until("it is given up", lambda: nacre("pg", "mark-unfound-lost", group, "delete"))
    wait_until_clean(cluster)
    with connect(images.uri("disk")) as handle:
        assert_same(handle.pread(offset, 0), disk.content[:offset])
        assert_same(handle.pread(OBJECT, offset + BLOCK), disk.content[offset + BLOCK :][:OBJECT])
        with pytest.raises(nbd.Error, match="Input/output error"):
            handle.pread(BLOCK, offset)
    disk.write_at(offset, BLOCK)
    disk.check()
    check_stores(cluster)


@pytest.mark.long
def test_older_version_is_deleted_only_after_a_warning(start_pool, workspace):
    cluster, images = start_pool("replicated", groups=1)
    nacre, disk = cluster.nacre, Disk.create(images)
    group, name = nacre.json("pg", "ls-by-pool", "pool")["pg_stats"][0]["pgid"], disk.object_at(OBJECT)
    # A client's watch would change the image's header, which would then be lost, too.
    wait_until("the image is closed", lambda: not images.rbd.json("status", "disk")["watchers"])
    stop_osds(cluster, 2)
    (source := workspace / "block").write_bytes(bytes(BLOCK))
    nacre("rados", "-p", "pool", "put", name, source, "--offset", BLOCK)
    nacre("osd", "set", "norecover")
    cluster.start_again()
    wait_until("osd.2 has the log", lambda: states(cluster) == ["active+recovering+degraded"])
    destroy(cluster, 0, 1)
    for osd in (0, 1):
        cluster.start_osd(osd)
    nacre("osd", "unset", "norecover")

    place = f"image pool/disk: bytes {OBJECT} to {2 * OBJECT - 1}"
    wait_until("all OSDs were asked", lambda: states(cluster) == ["active+recovering+recovery_unfound+degraded"])
    assert place in nacre.error("pg", "mark-unfound-lost", group, "delete", status=1)
    assert place in wait_until("it is reverted", lambda: nacre("pg", "mark-unfound-lost", group, "revert"))
    disk.check()


@pytest.mark.long
def test_next_backup_and_diffs_follow_a_revert(start_pool, workspace):
    cluster, images = start_pool("replicated", groups=1)
    nacre, disk = cluster.nacre, Disk.create(images)
    group, name = nacre.json("pg", "ls-by-pool", "pool")["pg_stats"][0]["pgid"], disk.object_at(OBJECT)
    nacre("backup", "target", "add", "usb", workspace / "usb")
    wait_until("the image is closed", lambda: not images.rbd.json("status", "disk")["watchers"])
    stop_osds(cluster, 2)
    (source := workspace / "block").write_bytes(bytes(BLOCK))
    nacre("rados", "-p", "pool", "put", name, source, "--offset", BLOCK)
    images.rbd("snap", "create", "disk@before")
    nacre("backup", "create", "pool/disk", "--to", "usb")
    nacre("osd", "set", "norecover")
    cluster.start_again()
    wait_until("osd.2 has the log", lambda: states(cluster) == ["active+recovering+degraded"])
    # A write to the header recovers it, so only the data object is lost.
    images.rbd("image-meta", "set", "disk", "key", "value")
    destroy(cluster, 0, 1)
    for osd in (0, 1):
        cluster.start_osd(osd)
    nacre("osd", "unset", "norecover")
    wait_until("all OSDs were asked", lambda: states(cluster) == ["active+recovering+recovery_unfound+degraded"])
    wait_until("it is reverted", lambda: nacre("pg", "mark-unfound-lost", group, "revert"))

    changes = images.rbd.json("diff", "--from-snap", "before", "disk")
    assert [(each["offset"], each["length"]) for each in changes] == [(OBJECT, OBJECT)]
    nacre("backup", "create", "pool/disk", "--to", "usb")
    nacre("backup", "restore", "usb", "pool/disk", "--as", "pool/restored")
    Disk(images, "restored", disk.content).check()
    images.rbd("migration", "prepare", "disk", "moved")
    images.rbd("migration", "execute", "moved")
    images.rbd("migration", "commit", "moved")
    assert images.rbd.json("diff", "--from-snap", "before", "moved") == changes
