"""The work on an image follows what it has, or what has changed."""

import random

import pytest
from harness.backups import Target
from harness.commands import Command
from harness.compression import pool_statistics
from harness.disks import KIB, MIB, assert_same
from harness.erasure import Pool
from harness.images import Images, connect
from harness.processes import wait_until
from harness.repairs import BLOCK, Disk, check_stores, destroy, wait_until_clean
from harness.space import bytes_written, scattered_blocks
from harness.workspace import SEED

OBJECT = 4 * BLOCK


class RequestCounter:
    """Counts the requests to the pool. OSDs report them with a delay, together with later writes to another pool."""

    MARK = 256 * KIB

    def __init__(self, cluster, workspace):
        cluster.create_pool("marks")
        self.nacre, self.marks = cluster.nacre, Images(cluster, "marks", workspace)
        self.marks.rbd("create", "--object-size", "4K", "--size", f"{self.MARK}B", "mark")
        self.marked = 0

    def total(self):
        with connect(self.marks.uri("mark")) as handle:
            handle.pwrite(b"x" * self.MARK, 0)
        self.marked += self.MARK
        wait_until("all OSDs have reported", lambda: pool_statistics(self.nacre, "marks")["wr_bytes"] >= self.marked)
        statistics = pool_statistics(self.nacre, "pool")
        return statistics["rd"] + statistics["wr"]

    def of(self, command, *arguments):
        before = self.total()
        command(*arguments)
        return self.total() - before


def create(images, name, objects):
    images.rbd("create", "--object-size", f"{OBJECT}B", "--size", f"{objects * OBJECT}B", name)
    disk = Disk(images, name, bytes(objects * OBJECT))
    disk.write_all((offset, disk.random.randbytes(100 * OBJECT)) for offset in range(0, objects * OBJECT, 100 * OBJECT))
    return disk


def test_diffs_and_backups_of_one_block_do_not_grow_with_the_image(start_pool, workspace):
    cluster, images = start_pool("replicated", groups=4)
    target, requests, counts = Target(images, workspace / "share"), RequestCounter(cluster, workspace), []
    for objects in (200, 2000):
        disk = create(images, f"disk{objects}", objects)
        disk.snapshot("base")
        images.clone(f"{disk.name}@base", f"clone{objects}")
        clone = Disk(images, f"clone{objects}", disk.content)
        clone.snapshot("base")
        for each in (disk, clone):
            target.create(each.name, "full")
            each.write_at(77 * OBJECT, BLOCK)
            assert [row["offset"] for row in images.rbd.json("diff", "--from-snap", "base", each.name)] == [77 * OBJECT]
            counts.append(requests.of(images.rbd, "export-diff", "--from-snap", "base", each.name, "diff"))
            (workspace / "diff").unlink()
            counts.append(requests.of(target.create, each.name, "next"))
            assert_same(target.content(each.name, "next"), each.content)
    assert min(counts) > 0 and all(large < small + 100 for small, large in zip(counts[:4], counts[4:], strict=True))


@pytest.mark.parametrize("kind", ["replicated", "erasure"])
def test_diffs_miss_no_change_through_faults_splits_and_trimming(start_pool, workspace, kind):
    cluster, images = start_pool(kind, groups=4)
    disk, rng = create(images, "disk", 300), random.Random(SEED)
    images.rbd("create", "--size", "1M", "copy")

    def change():
        for _ in range(8):
            offset = rng.randrange(len(disk.content) // OBJECT) * OBJECT
            disk.discard(offset, OBJECT) if rng.random() < 0.4 else disk.write_at(offset + BLOCK, BLOCK)

    def restart():
        cluster.stop("osd.1")
        if kind == "replicated":
            change()
        cluster.start_osd(1)

    def replace():
        wait_until_clean(cluster)
        destroy(cluster, 2)
        cluster.start_osd(2)

    def trim():
        disk.snapshot("between")
        change()
        images.rbd("snap", "rm", "disk@between")

    def roll_back():
        cluster.restart("nbd")
        images.rbd("snap", "rollback", "disk@1")
        disk.content[:] = versions[1].content

    def resize():
        disk.resize(200 * OBJECT + BLOCK)
        disk.resize(400 * OBJECT)

    def split():
        cluster.nacre("osd", "pool", "set", "pool", "pg_num", 8)

    versions = []
    for number, step in enumerate([change, change, restart, trim, split, replace, resize, roll_back]):
        change()
        step()
        versions.append(disk.snapshot(number))
        images.rbd("export-diff", *(("--from-snap", number - 1) if number else ()), f"disk@{number}", f"diff{number}")
        images.rbd("import-diff", f"diff{number}", "copy")
        images.check(f"copy@{number}", disk.content)
    wait_until_clean(cluster)
    check_stores(cluster)


def test_zeros_of_an_empty_vmdk_are_not_sent(start_pool, workspace):
    cluster, images = start_pool("replicated", groups=32)
    qemu_img, uri = Command(workspace, "qemu-img"), images.create("disk", "256M")
    qemu_img("create", "-f", "vmdk", "empty.vmdk", "256M")
    with connect(uri) as handle:
        handle.pwrite(b"old", 200 * MIB)
    requests = RequestCounter(cluster, workspace)
    # It has 4096 grains.
    assert 0 < requests.of(qemu_img, "convert", "-n", "-O", "raw", "empty.vmdk", uri) < 1000
    images.check_pattern("disk", 0, 200 * MIB)


@pytest.mark.long
def test_osd_that_missed_more_than_the_log_gets_only_the_changes(start_pool):
    cluster, images = start_pool("replicated", groups=1)
    disk = Disk.create(images, size=128 * MIB)
    cluster.stop("osd.2")
    disk.write_all(scattered_blocks(disk.random, 128 * MIB, 2500))
    disk.snapshot("meanwhile")
    cluster.restart("osd.0", kill=True)
    cluster.restart("osd.1", kill=True)
    disk.write_all(scattered_blocks(disk.random, 128 * MIB, 2500))
    cluster.start_again()
    wait_until("all OSDs are up", lambda: cluster.osds_up() == 3)
    wait_until_clean(cluster)
    # The image has six times as much.
    assert bytes_written(cluster, 2) < 2 * 5000 * BLOCK
    assert Pool(cluster.nacre, "pool").deep_scrub() == []
    disk.check()


@pytest.mark.long
def test_osd_and_gateway_return_after_their_epochs_are_dropped(start_pool):
    cluster, images = start_pool("replicated", groups=4)
    disk = Disk.create(images)
    cluster.kill("osd.2")
    disk.write()
    cluster.daemons["nbd"].freeze()
    for number in range(1560):
        cluster.nacre("osd", "blocklist", "add", f"client.{number % 10 + 1:016x}", 100 + number)
    cluster.restart("mon.a")
    assert cluster.nacre.json("osd", "dump")["epoch"] > 1560
    cluster.daemons["nbd"].resume()
    cluster.start_again()
    disk.write()
    wait_until_clean(cluster)
    assert Pool(cluster.nacre, "pool").deep_scrub() == []
    disk.check()
