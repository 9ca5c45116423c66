"""The disks of OSDs: loop devices, and damage to them."""

import mmap
from pathlib import Path

from .commands import Command
from .loop_devices import LoopDevice, mount

BLOCK = 4096


def new_disk(workspace, name, size):
    """A loop device with only zeros. Its file is `name` in the workspace."""
    Command(workspace, "truncate")("--size", size, workspace / name)
    return LoopDevice(workspace, workspace / name)


def mount_new_disk(workspace, directory, size):
    """Mounts an empty ext4 file system."""
    disk = new_disk(workspace, f"{directory.name}.disk", size)
    Command(workspace, "mkfs.ext4")("-q", "-F", disk.path)
    mount(workspace, disk.path, directory)
    (directory / "lost+found").rmdir()


def corrupt(cluster, osd, data, offset):
    """Inverts each copy of a block of the image in the store of a stopped OSD."""
    invert_block(cluster.path / f"osd.{osd}/block", data[offset : offset + BLOCK])


def invert_block(path: Path, block: bytes) -> None:
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as store:
        position = store.find(block)
        assert position >= 0, f"{path} does not have the block"
        while position >= 0:
            store[position : position + len(block)] = bytes(255 - byte for byte in block)
            position = store.find(block, position + len(block))
