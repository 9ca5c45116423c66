"""Loop devices and mounts that end with their workspace. They need root."""

import fcntl
import os
import struct

import pytest

from .commands import Command
from .processes import wait_until

# From linux/loop.h: two requests, the size of `loop_info64`, and the offset of its `lo_sizelimit`.
LOOP_SET_STATUS64, LOOP_GET_STATUS64, STATUS_SIZE, SIZE_LIMIT = 0x4C04, 0x4C05, 232, 32


def unmount_at_exit(workspace, directory):
    # It fails if nothing is mounted there any more.
    workspace.callback(workspace.attempt, "umount", "--lazy", directory)


def mount(workspace, device, directory):
    directory.mkdir(exist_ok=True)
    Command(workspace, "mount")(device, directory)
    unmount_at_exit(workspace, directory)


class LoopDevice:
    def __init__(self, workspace, file):
        if os.geteuid() != 0:
            pytest.fail("loop devices need root: run this test with sudo")
        self.file = file
        self.losetup = Command(workspace, "losetup")
        self.path = self.losetup("--find", "--show", file).strip()
        self.is_attached = True
        workspace.callback(self.detach)

    def fail(self):
        """All later reads and writes fail, because the device shrinks to less than a sector."""
        with open(self.path, "rb", buffering=0) as device:
            status = bytearray(STATUS_SIZE)
            fcntl.ioctl(device, LOOP_GET_STATUS64, status)
            struct.pack_into("Q", status, SIZE_LIMIT, 1)
            fcntl.ioctl(device, LOOP_SET_STATUS64, status)
            assert device.seek(0, os.SEEK_END) == 0

    def detach(self):
        # Afterwards, another test may get the same device.
        if self.is_attached:
            self.is_attached = False
            self.losetup("--detach", self.path)


class FuseDevice:
    """An NBD export as the block device `path`, through nbdfuse and a loop device."""

    def __init__(self, workspace, uri):
        self.run = Command(workspace)
        self.file = workspace / "fuse" / "nbd"
        self.file.parent.mkdir(exist_ok=True)
        self.process = workspace.spawn("nbdfuse", "nbdfuse", self.file, uri)
        unmount_at_exit(workspace, self.file.parent)
        wait_until("nbdfuse serves the export", self.file.is_file)
        self.loop = LoopDevice(workspace, self.file)
        self.path = self.loop.path

    def close(self):
        """Flushes and disconnects."""
        self.loop.detach()
        wait_until("the loop device is released", lambda: self.run.succeeds("umount", self.file.parent))
        self.process.wait()
