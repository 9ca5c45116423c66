"""Deleted volumes and images keep only what their snapshots and clones can read."""

import errno
import random

import pytest
import rbd as librbd
from harness.disks import assert_same
from harness.images import Images
from harness.processes import wait_until
from harness.volumes import BLOCK, MIB, Volumes


@pytest.fixture
def volumes(controller, pool):
    return Volumes(controller, pool)


@pytest.fixture
def images(cluster, pool, workspace):
    return Images(cluster, pool, workspace)


def noise(seed, size):
    return random.Random(seed).randbytes(size)


def write(volumes, volume, name, data, offset=0):
    with volumes.open(name, volumes.attach(volume)) as disk:
        for start in range(0, len(data), 4 * MIB):
            disk.pwrite(data[start : start + 4 * MIB], offset + start)
    volumes.detach(volume)


def held(images):
    return images.rbd.json("du", "--deleted")["total_used_size"]


def sweep(volumes, images, expected):
    """A controller sweeps when it starts."""
    volumes.controller.restart()
    wait_until(f"deleted volumes hold {expected} bytes", lambda: held(images) == expected)


def test_data_after_the_snapshot_is_freed(volumes, images):
    old, data = volumes.create("old", 32 * MIB), noise(1, MIB)
    write(volumes, old, "old", data)
    snapshot = volumes.snapshot(old, "s")
    write(volumes, old, "old", noise(2, 20 * MIB), MIB)
    new = volumes.create("new", 32 * MIB, source=snapshot)
    volumes.delete(old)
    assert held(images) == 21 * MIB
    sweep(volumes, images, MIB)

    [row] = images.rbd.json("du", "--deleted")["images"]
    assert not row["restorable"] and row["kept_for"][1:] == [f"{images.pool}/new"] and "@" in row["kept_for"][0]
    assert f"{images.pool}/new" in images.rbd("du", "--deleted")
    images.refused(errno.EINVAL, "name no image", "du", "--deleted", "new")
    images.refused(errno.ENOENT, "cannot be restored", "trash", "restore", row["id"])
    again = volumes.create("again", 32 * MIB, source=snapshot)
    for name in ("new", "again"):
        images.check(name, data + bytes(31 * MIB))

    volumes.delete_snapshot(snapshot)
    for volume in (new, again):
        volumes.delete(volume)
    wait_until("the pool is empty", lambda: not volumes.leftovers())


@pytest.mark.long
def test_chain_of_rewritten_ancestors_is_freed(volumes, images):
    size = 16 * MIB
    volume = volumes.create("0", size)
    for number in range(15):
        write(volumes, volume, str(number), noise(number, size))
        snapshot = volumes.snapshot(volume, f"s{number}")
        old, volume = volume, volumes.create(str(number + 1), size, source=snapshot)
        volumes.delete(old)
        volumes.delete_snapshot(snapshot)
    assert held(images) == 15 * size

    # The volume stays in use, and inherits its first block.
    data = noise(15, size - BLOCK)
    with volumes.open("15", volumes.attach(volume)) as disk:
        disk.pwrite(data, BLOCK)
        sweep(volumes, images, BLOCK)
        assert_same(disk.pread(size, 0), noise(14, size)[:BLOCK] + data)
    assert len(images.data_objects()) == 4 + 1
    assert all(row["kept_for"] == [f"{images.pool}/15"] for row in images.rbd.json("du", "--deleted")["images"])


def test_ceph_clients_use_the_clone_but_never_get_the_parent_back(images, ceph):
    pool, data = images.pool, noise(1, 8 * MIB)
    images.create("gold", "8M", data)
    identity = images.rbd.json("info", "gold")["id"]
    ceph.rbd("snap", "create", f"{pool}/gold@s")
    for name in ("kid", "other"):
        ceph.rbd("clone", "--rbd-default-clone-format", 2, f"{pool}/gold@s", f"{pool}/{name}")
    ceph.rbd("snap", "rm", f"{pool}/gold@s")
    ceph.rbd("rm", "--rbd-move-parent-to-trash-on-remove", "true", f"{pool}/gold")
    with ceph.connect() as connection, connection.open_ioctx(pool) as ioctx:
        with librbd.Image(ioctx, "kid") as kid:
            kid.write(b"x", 0)
        images.rbd("trash", "purge")
        assert held(images) == 8 * MIB
        images.rbd("rm", "other")
        assert held(images) == 4 * MIB

        # A failed removal resets the state of an ordinary entry.
        for command in ("restore", "rm", "restore"):
            ceph.rbd.refused("trash", command, f"{pool}/{identity}")
        assert ceph.rbd.lines("ls", pool) == ["kid"] and identity in ceph.rbd("trash", "ls", "--all", pool)
        with librbd.Image(ioctx, image_id=identity, read_only=True) as gold:
            assert gold.size() == 0
        with pytest.raises(librbd.Error):
            librbd.Image(ioctx, image_id=identity)
    assert_same(ceph.content(f"{pool}/kid"), b"x" + data[1:])
    images.check("kid", b"x" + data[1:])

    ceph.rbd("rm", f"{pool}/kid")
    images.rbd("trash", "purge")
    assert not images.rbd.json("trash", "ls") and not images.data_objects()
