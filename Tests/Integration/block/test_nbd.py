"""An image as the disk of NBD clients."""

import pytest
from harness.commands import Command
from harness.disks import KIB, MIB, assert_same, qemu_io, random_bytes

pytestmark = pytest.mark.smoke


def test_fio_verifies_its_writes(cluster, pool, workspace):
    uri = cluster.create_image(f"{pool}/disk")
    job = ("--name=verify", "--ioengine=nbd", f"--uri={uri}", "--rw=randwrite", "--bs=16k", "--iodepth=8")
    Command(workspace, "fio")(*job, "--size=16M", "--verify=crc32c", "--verify_fatal=1")


def test_snapshot_and_clone_keep_the_old_content(cluster, pool, workspace):
    data = random_bytes(6 * MIB)
    (workspace / "data").write_bytes(data)
    uri = cluster.create_image(f"{pool}/disk", "6M")
    Command(workspace, "nbdcopy")("data", uri)
    cluster.rbd("snap", "create", f"{pool}/disk@before")
    cluster.rbd("clone", f"{pool}/disk@before", f"{pool}/clone")

    qemu_io(workspace)("-c", "write -P 0x11 0 64k", uri)
    qemu_io(workspace)("-c", "write -P 0x22 5M 1M", cluster.uri(f"{pool}/clone"))

    assert_same(cluster.content(f"{pool}/disk"), b"\x11" * (64 * KIB) + data[64 * KIB :])
    assert_same(cluster.content(f"{pool}/disk@before"), data)
    assert_same(cluster.content(f"{pool}/clone"), data[: 5 * MIB] + b"\x22" * MIB)
