"""Placement groups are split and merged while an image is in use."""

import errno

from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until

JOB = ("--rw=randwrite", "--bs=4k", "--iodepth=16", "--size=96m")
CHECKS = ("--verify=crc32c", "--verify_backlog=512", "--verify_fatal=1")


def test_image_keeps_its_data_when_groups_are_split_and_merged_under_load(own_images):
    images, cluster, nacre = own_images, own_images.cluster, own_images.nacre
    data = random_bytes(64 * MIB)
    images.create("disk", "256M", data)

    def wait_for_groups(count):
        def has_groups():
            return {f"pg_num: {count}", f"pgp_num: {count}"} <= set(nacre.lines("osd", "pool", "get", "rbd", "all"))

        wait_until(f"the pool has {count} groups", has_groups, timeout=300)
        cluster.wait_until_healthy()

    def check_data():
        assert_same(images.read("disk")[: len(data)], data)

    fio = images.start_fio("disk", 64 * MIB, *JOB, *CHECKS)
    for count in (96, 150):
        nacre("osd", "pool", "set", "rbd", "pg_num", count)
    wait_for_groups(150)
    fio.finish()
    check_data()

    cluster.stop("osd.0")
    nacre("osd", "store", "export", cluster.path / "osd.0", "--pgid", "1.50", "--file", "group.export")
    cluster.start_again("osd.0")
    wait_for_groups(150)

    fio = images.start_fio("disk", 160 * MIB, *JOB, *CHECKS)
    nacre("osd", "pool", "set", "rbd", "pg_num", 40)
    wait_for_groups(40)
    fio.finish()
    check_data()
    assert len(images.data_objects()) >= 16

    cluster.kill()
    # The exported group is now a part of group 1.10.
    nacre.refused("osd", "store", "import", cluster.path / "osd.0", "--file", "group.export", status=errno.EEXIST)
    cluster.start_again()
    check_data()
    wait_for_groups(40)
