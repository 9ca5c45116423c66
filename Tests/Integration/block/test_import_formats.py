"""`rbd import` of qcow2 and VMDK files, and of the features in an export."""

import errno
import os

import pytest
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes

DATA = random_bytes(MIB) + bytes(4 * MIB) + random_bytes(MIB, "end")


class Files:
    def __init__(self, cluster, pool, workspace):
        self.cluster, self.image, self.workspace = cluster, f"{pool}/disk", workspace
        self.qemu_img = Command(workspace, "qemu-img")
        (workspace / "raw").write_bytes(DATA)

    def make(self, name, kind, *options):
        self.qemu_img("convert", "-f", "raw", "-O", kind, *options, "raw", self.workspace / name)

    def command(self, name, kind, *others):
        named = (f"--with-file={self.workspace / each}" for each in others)
        return self.cluster.rbd.extended("import", "--from-format", kind, *named, self.workspace / name, self.image)

    def check(self, name, kind, *others, content=DATA):
        self.command(name, kind, *others)()
        assert_same(self.cluster.content(self.image), content)
        self.cluster.rbd("rm", self.image)


@pytest.fixture
def files(cluster, pool, workspace):
    return Files(cluster, pool, workspace)


@pytest.mark.parametrize(
    ("kind", "options"), [("qcow2", ["-c"]), ("vmdk", []), ("vmdk", ["-o", "subformat=streamOptimized"])]
)
def test_file_is_converted_only_if_its_format_is_named(files, workspace, kind, options):
    files.make("a, file:1", kind, *options)
    files.check("a, file:1", kind)
    files.check("a, file:1", "raw", content=(workspace / "a, file:1").read_bytes())
    files.command("raw", kind).error(status=errno.EINVAL)
    os.truncate(workspace / "a, file:1", MIB + MIB // 2)
    files.command("a, file:1", kind).error()
    assert not files.cluster.rbd("ls", files.image.partition("/")[0])


def test_other_files_are_read_only_if_they_are_named(files, workspace):
    files.make("middle", "qcow2", "-B", "raw", "-F", "raw")
    files.qemu_img("create", "-f", "qcow2", "-b", "middle", "-F", "qcow2", "top")
    assert "backing file 'middle'" in files.command("top", "qcow2").error(status=errno.EPERM)
    assert "backing file 'raw'" in files.command("top", "qcow2", "middle").error(status=errno.EPERM)
    files.check("top", "qcow2", "middle", "raw")

    files.make("split", "qcow2", "-o", f"data_file={workspace / 'data'}")
    assert "data file" in files.command("split", "qcow2").error(status=errno.EPERM)
    files.check("split", "qcow2", "data")

    files.make("vm.vmdk", "vmdk", "-o", "subformat=monolithicFlat")
    assert "extent 'vm-flat.vmdk'" in files.command("vm.vmdk", "vmdk").error(status=errno.EPERM)
    files.check("vm.vmdk", "vmdk", "vm-flat.vmdk")


@pytest.mark.parametrize(
    ("kind", "option", "data"),
    [
        ("qcow2", "compat=1.1", "vm.vmdk"),
        ("qcow2", "data_file=data", "data"),
        ("vmdk", "subformat=monolithicSparse", "vm.vmdk"),
        ("vmdk", "subformat=monolithicFlat", "vm-flat.vmdk"),
        ("vmdk", "subformat=twoGbMaxExtentSparse", "vm-s001.vmdk"),
    ],
)
def test_file_without_its_last_sectors_is_refused(files, workspace, kind, option, data):
    files.make("vm.vmdk", kind, "-o", option)
    files.check("vm.vmdk", kind, data)
    os.truncate(workspace / data, (workspace / data).stat().st_size - 4096)
    assert "cut off" in files.command("vm.vmdk", kind, data).error(status=errno.EINVAL)


def test_extent_that_qemu_would_skip_is_refused(files, workspace):
    (workspace / "vm.vmdk").write_text(
        'version=1\nCID=1\nparentCID=ffffffff\ncreateType="monolithicFlat"\n'
        'RDONLY 2048 FLAT "raw" 0\nRW 2048 FLAT "raw" 2048\n'
    )
    assert "skips extents" in files.command("vm.vmdk", "vmdk", "raw").error(status=errno.EINVAL)


@pytest.mark.parametrize("options", [[], ["--image-shared"]])
def test_export_keeps_its_features(cluster, pool, workspace, options):
    cluster.rbd("create", "--size", "1M", *options, f"{pool}/a")
    cluster.rbd("export", "--export-format", 2, f"{pool}/a", workspace / "file")
    cluster.rbd("import", workspace / "file", f"{pool}/b")
    assert cluster.rbd.json("info", f"{pool}/b")["features"] == cluster.rbd.json("info", f"{pool}/a")["features"]
