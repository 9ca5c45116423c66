"""Images that are resized while they are in use."""

import errno

import nbd
import pytest
from harness.disks import MIB
from harness.images import connect
from harness.qemu import Machine

BLOCK = b"\x07" * 4096
SHRINK = ("--size", "32M", "--allow-shrink", "disk")


@pytest.fixture
def uri(images):
    return images.create("disk", "64M")


def test_open_connection_cannot_write_beyond_the_new_end(images, uri):
    with connect(uri) as handle:
        for _ in range(3):
            handle.pwrite(BLOCK, 48 * MIB)
            images.rbd("resize", *SHRINK)
            with pytest.raises(nbd.Error) as failure:
                handle.unchecked.pwrite(BLOCK, 48 * MIB)
            assert failure.value.errno == "ENOSPC"
            handle.pwrite(BLOCK, 31 * MIB)

            images.rbd("resize", "--size", "64M", "disk")
            assert int(images.nbdinfo("--size", uri)) == 64 * MIB
            images.io("disk", "read -P 7 31M 4k", "read -P 0 32M 32M", read_only=True)


def test_image_keeps_its_size_if_the_device_or_the_machine_is_not_found(images, uri, workspace):
    machine = Machine(workspace, "diskless")
    for status, text, command in (
        (errno.EINVAL, "is not mapped", ("device", "resize")),
        (errno.ENOENT, "no virtual machine answers", ("resize", "--qmp", workspace / "none")),
        (errno.ENODEV, "has no disk that is this image", ("resize", "--qmp", machine.qmp)),
    ):
        images.refused(status, text, *command, *SHRINK)
        assert images.rbd.json("info", "disk")["size"] == 64 * MIB


def test_disk_of_a_machine_grows_with_its_image(images, uri, workspace):
    machine = Machine(workspace, "machine", uri)
    images.rbd("resize", "--size", "96M", "--qmp", machine.qmp, "disk")
    (disk,) = machine.ask("query-block")
    assert disk["inserted"]["image"]["virtual-size"] == 96 * MIB
    machine.process.stop()
