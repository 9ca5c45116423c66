"""Compressed pools give space back, work on full OSDs, and are repaired like others."""

import re

import nbd
import pytest
from harness.compression import RUN, enable_compression, half_random, wait_until_compressed
from harness.disks import KIB, MIB, assert_same
from harness.erasure import Pool
from harness.images import connect
from harness.osd_disks import invert_block
from harness.processes import wait_until
from harness.repairs import BLOCK, OBJECT, SIZE, Disk, check_stores, destroy, stop_osds, used, wait_until_clean

pytestmark = pytest.mark.soak("compression")

BOTH_KINDS = pytest.mark.parametrize("kind", ["replicated", "erasure"])
UNIT = 64 * KIB
# A unit of the test's data takes nine blocks.
RATIO = 9 / 16
CAPACITY = 128 * MIB
# The part of an image that each of the three OSDs has.
SHARE = {"replicated": 1, "erasure": 0.5}


def empty_disk(images, size):
    images.create("disk", f"{size}B")
    return Disk(images, "disk", bytes(size))


def write(disk, offsets, length):
    disk.write_all((offset, half_random(disk.random, length)) for offset in offsets)


def compressed_disk(images, kind, size=SIZE, algorithm="lz4"):
    enable_compression(images.nacre, "pool", algorithm)
    disk = empty_disk(images, size)
    write(disk, range(0, size, OBJECT), OBJECT)
    wait_until_compressed(images.nacre, "pool", 3 * SHARE[kind] * size)
    return disk


def wait_for_space(cluster, limit):
    wait_until(f"no OSD uses more than {limit} bytes", lambda: all(used(cluster, osd) <= limit for osd in cluster.osds))


def fill(disk):
    """Writes from the start until the OSDs are full. Returns how far it came."""
    for offset in range(0, len(disk.content), MIB):
        try:
            write(disk, [offset], MIB)
        except nbd.Error as error:
            assert error.errno == "ENOSPC"
            return offset
    pytest.fail("the OSDs did not run full")


def damage(cluster, osd, disk, offset):
    """lz4 stores random bytes as they are, so they can be found in the store."""
    stop_osds(cluster, osd)
    directory = cluster.path / f"osd.{osd}"
    invert_block(directory / "block", disk.content[offset + RUN // 2 :][:16])
    assert "rbd_data" in cluster.nacre.refused("osd", "store", "fsck", directory, status=1)
    cluster.start_again()
    wait_until_clean(cluster)


@pytest.mark.core
def test_compressed_data_survives_overwrites_snapshots_and_a_crash(start_pool):
    cluster, images = start_pool("replicated")
    disk = compressed_disk(images, "replicated")
    wait_for_space(cluster, RATIO * SIZE + MIB)
    snapshot = disk.snapshot("s")
    disk.write()
    cluster.restart("osd.1", kill=True)
    for each in (disk, snapshot):
        each.check()
    assert Pool(cluster.nacre, "pool").deep_scrub() == []
    check_stores(cluster)


@pytest.mark.parametrize("length", [BLOCK, UNIT // 2, UNIT])
def test_reports_agree_with_the_space_of_thin_and_busy_data(start_pool, length):
    cluster, images = start_pool("replicated")
    # Blocks that an OSD packs before the pool is compressed would not count.
    enable_compression(cluster.nacre, "pool")
    disk, offsets = empty_disk(images, SIZE), range(UNIT - length, SIZE, UNIT)

    def agreed_space():
        report = cluster.nacre.json("df", "detail")
        pool = next(each["stats"] for each in report["pools"] if each["name"] == "pool")
        raw, saved = report["stats"]["total_used_bytes"], pool["compress_under_bytes"] - pool["compress_bytes_used"]
        return raw if max(abs(pool["bytes_used"] - raw), abs(raw + saved - 3 * SIZE)) < MIB / 2 else 0

    write(disk, offsets, length)
    wait_until_compressed(cluster.nacre, "pool", 3 * SIZE)
    cold = wait_until("USED and SAVED match the OSDs", agreed_space)
    cluster.nacre("config", "set", "osd", "osd_compression_delay", 86400)
    write(disk, range(0, SIZE, UNIT), 4 * BLOCK)
    wait_until("they include the new blocks", lambda: agreed_space() > cold + SIZE / 2)
    check_stores(cluster)


@pytest.mark.parametrize("algorithm", ["lz4", "zstd"])
def test_snapshots_share_compressed_data_and_space_comes_back(start_pool, algorithm):
    cluster, images = start_pool("replicated")
    disk, snapshots = empty_disk(images, SIZE), []
    write(disk, range(0, SIZE, OBJECT), OBJECT)
    for number in range(4):
        snapshots.append(disk.snapshot(f"s{number}"))
        write(disk, range(number * BLOCK, SIZE, UNIT), BLOCK)
    enable_compression(cluster.nacre, "pool", algorithm)
    wait_until_compressed(cluster.nacre, "pool", 3 * SIZE)
    wait_for_space(cluster, (RATIO + 4 * BLOCK / UNIT) * SIZE + MIB)
    for each in (disk, *snapshots):
        each.check()
    images.rbd("snap", "purge", "disk")
    wait_for_space(cluster, 1.2 * RATIO * SIZE)
    for offset in range(0, SIZE, 4 * UNIT):
        disk.discard(offset, 3 * UNIT)
    wait_for_space(cluster, RATIO * SIZE / 4 + MIB)
    disk.check()
    check_stores(cluster)


@BOTH_KINDS
def test_disk_that_is_80_percent_full_is_replaced_by_one_of_its_size(start_pool, kind):
    cluster, images = start_pool(kind, capacity=f"{CAPACITY}B")
    objects = int(0.8 * CAPACITY / RATIO / SHARE[kind] / OBJECT) + 1
    disk = compressed_disk(images, kind, objects * OBJECT)
    assert used(cluster, 1) >= 0.8 * CAPACITY
    # No data becomes cold, so recovery itself has to compress.
    cluster.nacre("config", "set", "osd", "osd_compression_delay", 86400)
    destroy(cluster, 1)
    cluster.start_osd(1)
    wait_until("the new disk has the data", lambda: used(cluster, 1) >= 0.8 * CAPACITY)
    wait_until_clean(cluster)
    wait_for_space(cluster, 0.84 * CAPACITY)
    stop_osds(cluster, 0)
    disk.check()
    check_stores(cluster)


def test_recovery_stores_thin_data_compressed(start_pool):
    cluster, images = start_pool("replicated")
    enable_compression(cluster.nacre, "pool")
    disk = empty_disk(images, SIZE)
    write(disk, range(0, SIZE, UNIT // 2), UNIT // 4)
    cluster.nacre("config", "set", "osd", "osd_compression_delay", 86400)
    destroy(cluster, 1)
    cluster.start_osd(1)
    wait_until("the new disk has the data", lambda: used(cluster, 1) >= RATIO * SIZE / 2)
    wait_until_clean(cluster)
    assert used(cluster, 1) < 0.4 * SIZE
    check_stores(cluster)


@BOTH_KINDS
def test_full_osds_compress_and_take_writes_again(start_pool, kind):
    cluster, images = start_pool(kind, capacity=f"{CAPACITY}B")
    disk = empty_disk(images, 3 * CAPACITY)
    end = fill(disk)
    enable_compression(cluster.nacre, "pool")
    wait_until_compressed(cluster.nacre, "pool")
    wait_for_space(cluster, 0.6 * CAPACITY)
    wait_until("no OSD is full", lambda: "OSD_FULL" not in cluster.health_checks())
    write(disk, range(end, end + SIZE, MIB), MIB)
    disk.check()
    check_stores(cluster)


@BOTH_KINDS
def test_overwrites_on_full_osds_fail_only_if_the_data_no_longer_fits(start_pool, kind):
    cluster, images = start_pool(kind, capacity=f"{CAPACITY}B")
    enable_compression(cluster.nacre, "pool")
    disk = empty_disk(images, 4 * CAPACITY)
    end = fill(disk)
    assert SHARE[kind] * end > 1.5 * CAPACITY
    wait_until("health warns", lambda: "OSD_OVERCOMMITTED" in cluster.health_checks())
    # Without rewriting, each of these needs more than the space that is left.
    write(disk, range(0, int(SHARE[kind] * end), UNIT), 2 * BLOCK)
    write(disk, range(0, end // 4, MIB), MIB)
    with pytest.raises(nbd.Error, match="No space left"):
        disk.write_all((offset, disk.random.randbytes(UNIT)) for offset in range(0, end, UNIT))
    disk.check()
    # A full erasure-coded pool discards only whole blocks.
    disk.discard(512 if kind == "replicated" else BLOCK, 2 * SIZE)
    wait_for_space(cluster, 0.9 * CAPACITY)
    wait_until("no OSD is full", lambda: "OSD_FULL" not in cluster.health_checks())
    disk.write_at(3 * SIZE, MIB)
    disk.check()
    check_stores(cluster)


def test_copies_with_different_damaged_units_repair_each_other(start_pool):
    cluster, images = start_pool("replicated", groups=1)
    disk = compressed_disk(images, "replicated")
    snapshot = disk.snapshot("s")
    disk.write_at(OBJECT + 3 * BLOCK, BLOCK)
    for osd in cluster.osds:
        damage(cluster, osd, disk, OBJECT + osd * UNIT)
    for each in (disk, snapshot):
        each.check()
    repair(cluster)


def test_damaged_shard_is_rebuilt(start_pool):
    cluster, images = start_pool("erasure", groups=1)
    disk = compressed_disk(images, "erasure")
    damage(cluster, cluster.nacre.json("osd", "map", "pool", "any")["up"][0], disk, OBJECT)
    disk.check()
    repair(cluster)


def repair(cluster):
    cluster.nacre("osd", "pool", "repair", "pool")
    wait_until("a deep scrub finds nothing", lambda: Pool(cluster.nacre, "pool").deep_scrub() == [])
    wait_until_compressed(cluster.nacre, "pool")
    check_stores(cluster)


def test_damage_in_the_last_copy_costs_at_most_one_unit(start_pool):
    cluster, images = start_pool("replicated", groups=1)
    nacre, disk = cluster.nacre, compressed_disk(images, "replicated")
    group = Pool(nacre, "pool").groups()[0]["pgid"]
    damage(cluster, 0, disk, OBJECT)
    destroy(cluster, 1, 2)
    for osd in (1, 2):
        cluster.start_osd(osd)

    place = rf"image pool/disk: bytes {OBJECT} to (\d+)"
    end = int(wait_until("the loss is named", lambda: re.search(place, nacre("pg", "list-unfound", group)))[1]) + 1
    assert end <= OBJECT + UNIT
    wait_until("it is given up", lambda: nacre("pg", "mark-unfound-lost", group, "delete"))
    wait_until_clean(cluster)
    wait_until_compressed(nacre, "pool")
    with connect(images.uri("disk")) as handle:
        assert_same(handle.pread(OBJECT, end), disk.content[end:][:OBJECT])
        with pytest.raises(nbd.Error, match="Input/output error"):
            handle.pread(BLOCK, OBJECT)
    disk.write_at(OBJECT, end - OBJECT)
    disk.check()
    check_stores(cluster)
