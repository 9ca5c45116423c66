"""The way back to release 0.2, whose program FORMER names: it opens all stores until they convert."""

import os
import random

import nbd
import pytest
from harness.cluster import OSDS, Cluster
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until
from harness.workspace import NACRE, SEED

pytestmark = [
    pytest.mark.soak("from-0.2"),
    pytest.mark.skipif("FORMER" not in os.environ, reason="FORMER names no program"),
]

SIZE = 16 * MIB
# Three stores of release 0.2, and one that this release creates.
ALL_OSDS = [*OSDS, 3]


def start(cluster, program, osds):
    cluster.nacre = Command(cluster.workspace, program, env=cluster.env)
    cluster.rbd = cluster.nacre.extended("rbd")
    cluster.start_monitor()
    for number in osds:
        # Without the option for a small journal, which release 0.2 lacks.
        cluster.start_daemon(f"osd.{number}", "osd", "--data", cluster.path / f"osd.{number}")
    cluster.start_gateway()
    wait_until("all PGs are clean", lambda: is_clean(cluster))


def is_clean(cluster):
    return all(pg["state"] == "active+clean" for pg in cluster.nacre.json("pg", "dump")["pg_stats"])


def change(cluster, content, rng):
    """Small, unaligned and long writes, and discards."""
    handle = nbd.NBD()
    handle.connect_uri(cluster.uri("rbd/disk"))
    for _ in range(400):
        length = rng.choice((512, 4096, 4096, 9216, 128 << 10))
        offset = rng.randrange(SIZE - length) // 512 * 512
        if rng.randrange(10) == 0:
            content[offset : offset + length] = bytes(length)
            handle.zero(length, offset)
        else:
            content[offset : offset + length] = data = rng.randbytes(length)
            handle.pwrite(data, offset)
    handle.shutdown()


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_earlier_release_opens_stores_until_they_convert(workspace, end):
    former, rng = os.environ["FORMER"], random.Random(SEED)
    cluster = Cluster(workspace, 1, False)
    start(cluster, former, OSDS)
    content, snapshots = bytearray(random_bytes(SIZE // 2) + bytes(SIZE // 2)), {}
    (workspace / "content").write_bytes(content)
    cluster.rbd("import", "--no-progress", workspace / "content", "disk")
    cluster.stop()

    def check():
        assert_same(cluster.content("disk"), content)
        for name, expected in snapshots.items():
            assert_same(cluster.content(f"disk@{name}"), expected)

    for turn, program in enumerate([NACRE, former, NACRE, former]):
        start(cluster, program, ALL_OSDS)
        check()
        cluster.rbd("snap", "create", f"disk@{turn}")
        snapshots[turn] = bytes(content)
        change(cluster, content, rng)
        getattr(cluster, end)()
        for number in ALL_OSDS:
            Command(workspace, former)("osd", "store", "fsck", cluster.path / f"osd.{number}")

    start(cluster, NACRE, ALL_OSDS)
    cluster.nacre("config", "set", "mon", "mon_level_delay", "0")
    for number in ALL_OSDS:
        with (cluster.path / f"osd.{number}/block").open("rb", buffering=0) as block:
            wait_until("the store has format 6", lambda block=block: os.pread(block.fileno(), 1, 8) == b"\6")
    wait_until("all stores are converted", lambda: "converting" not in cluster.nacre.json("versions"))
    check()
    getattr(cluster, end)()
    for number in ALL_OSDS:
        fsck = ("osd", "store", "fsck", cluster.path / f"osd.{number}")
        assert "format 6 is newer" in Command(workspace, former).refused(*fsck)
        cluster.nacre(*fsck)
