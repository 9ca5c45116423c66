"""Snapshots and thin images take the space of their blocks, and the cluster reports it."""

import resource

import pytest
from harness.compression import pool_statistics
from harness.erasure import Pool
from harness.processes import wait_until
from harness.repairs import SIZE, Disk, Filler, check_stores, destroy, used, wait_until_clean
from harness.space import BLOCK, MIB, bytes_read, pack_promptly, scattered_blocks, wait_until_packed

CHANGED = 40


def history(images, snapshots):
    """A full image, and snapshots after each of which a few scattered blocks were overwritten. The image comes last."""
    disk, versions = Disk.create(images), []
    for number in range(snapshots):
        versions.append(disk.snapshot(f"s{number}"))
        disk.write_all(scattered_blocks(disk.random, SIZE, CHANGED))
    return [*versions, disk]


def wait_for_stored(cluster, size):
    wait_until(f"STORED is {size}", lambda: 0 <= pool_statistics(cluster.nacre, "pool")["stored"] - size < BLOCK)


def bytes_read_by_deep_scrub(cluster):
    before = bytes_read(cluster)
    assert Pool(cluster.nacre, "pool").deep_scrub() == []
    return bytes_read(cluster) - before


@pytest.mark.parametrize(("kind", "rate"), [("replicated", 3), ("erasure", 1.5)])
def test_snapshots_cost_what_changed_in_space_scrubs_and_recovery(start_pool, kind, rate):
    cluster, images = start_pool(kind)
    pack_promptly(cluster)
    versions, changed = history(images, 10), 10 * CHANGED * BLOCK
    limit = rate * SIZE + 3 * 1.3 * changed + MIB
    wait_until_packed(cluster, "pool", limit)
    wait_for_stored(cluster, SIZE + changed)

    # The kernel counts all reads of the OSDs, so folds and packing can add to those of a scrub.
    assert any(rate * SIZE <= bytes_read_by_deep_scrub(cluster) <= limit for _ in range(4))

    destroy(cluster, 2)
    cluster.start_osd(2)
    wait_until_clean(cluster)
    wait_until_packed(cluster, "pool", limit)
    wait_for_stored(cluster, SIZE + changed)
    for version in versions[::5]:
        version.check()

    images.rbd("snap", "purge", "disk")
    wait_for_stored(cluster, SIZE)
    wait_until_packed(cluster, "pool", rate * SIZE + (3 * 1.3 * changed if kind == "erasure" else 0) + MIB)
    versions[-1].check()
    check_stores(cluster)


def test_thin_data_counts_its_blocks_and_discards_free_quota(start_pool):
    cluster, images = start_pool("replicated")
    pack_promptly(cluster)
    cluster.nacre("osd", "pool", "set-quota", "pool", "max_bytes", 2 * MIB)
    images.create("disk", "300M")
    disk = Disk(images, "disk", bytes(300 * MIB))
    disk.write_all((number * MIB + MIB // 2, disk.random.randbytes(BLOCK)) for number in range(300))
    wait_for_stored(cluster, 300 * BLOCK)
    wait_until_packed(cluster, "pool", 3 * 1.3 * 300 * BLOCK)
    assert "POOL_FULL" not in cluster.health_checks()

    disk.write_at(0, 2 * MIB)
    wait_until("the pool is full", lambda: "POOL_FULL" in cluster.health_checks())
    cluster.restart("osd.0", kill=True)
    assert "POOL_FULL" in cluster.health_checks()
    assert pool_statistics(cluster.nacre, "pool")["stored"] >= 2 * MIB + 298 * BLOCK
    disk.discard(0, 2 * MIB)
    wait_until("the pool has room again", lambda: "POOL_FULL" not in cluster.health_checks())
    check_stores(cluster)


@pytest.mark.soak("space")
def test_osd_continues_in_another_file_at_the_size_limit(start_pool):
    cluster, images = start_pool("replicated", capacity="1G")
    directory = cluster.path / "osd.1"
    limit = (directory / "block").stat().st_size + 100 * MIB
    resource.prlimit(cluster.daemons["osd.1"].child.pid, resource.RLIMIT_FSIZE, (limit, limit))
    filler = Filler(images)
    assert all(filler.write() for _ in range(320))
    assert list(directory.glob("block.*"))
    assert all(file.stat().st_size <= limit for file in directory.glob("block*"))
    assert "OSD_CANNOT_GROW" not in cluster.health_checks()

    cluster.restart("osd.1", kill=True)
    assert Pool(cluster.nacre, "pool").deep_scrub() == []
    filler.check()
    images.rbd("rm", "filler")
    wait_until("the OSD is empty", lambda: used(cluster, 1) < MIB)

    def allocated(osd):
        return sum(file.stat().st_blocks * 512 for file in osd.glob("block*"))

    wait_until("the space is returned", lambda: allocated(directory) < limit + 32 * MIB)
    check_stores(cluster)


@pytest.mark.soak("space")
@pytest.mark.parametrize("leftover", ["block.next", "block.from-{size}"])
def test_osd_grows_after_a_crash_while_it_added_a_file(start_pool, leftover):
    cluster, images = start_pool("replicated", capacity="1G")
    filler = Filler(images)
    assert all(filler.write() for _ in range(20))
    cluster.kill("osd.1")
    directory = cluster.path / "osd.1"
    size = (directory / "block").stat().st_size
    (directory / leftover.format(size=size)).write_bytes(bytes(BLOCK))
    resource.prlimit(cluster.start_osd(1).child.pid, resource.RLIMIT_FSIZE, (size, size))
    assert all(filler.write() for _ in range(140))
    wait_until_clean(cluster)
    assert (directory / f"block.from-{size}").stat().st_size > MIB
    assert not (directory / "block.next").exists()

    cluster.restart("osd.1", kill=True)
    assert Pool(cluster.nacre, "pool").deep_scrub() == []
    filler.check()
    check_stores(cluster)
