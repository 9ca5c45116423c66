"""qemu-img and nbdcopy copy files to images and back."""

import json
import random

import pytest
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.images import Images, connect
from harness.workspace import SEED
from harness.writers import Counter

pytestmark = pytest.mark.soak("clients")


@pytest.fixture
def images(own_cluster, workspace):
    return Images(own_cluster(monitors=3), "rbd", workspace)


@pytest.fixture
def source(workspace):
    """Writes the file `source`, and returns its content: text with runs of zeros, a hole, and random bytes."""
    generator = random.Random(SEED)
    pieces = (b"text\n" * generator.randrange(4000) + bytes(generator.randrange(9000)) for _ in range(4000))
    with (workspace / "source").open("wb") as file:
        file.write(b"".join(pieces)[: 40 * MIB])
        file.seek(56 * MIB)
        file.write(random_bytes(40 * MIB))
    return (workspace / "source").read_bytes()


def test_qemu_img_copies_a_file_there_and_back(images, workspace, source):
    qemu_img, uri = Command(workspace, "qemu-img"), images.create("disk", "96M")
    qemu_img("convert", "-n", "-f", "raw", "-O", "raw", "source", uri)
    qemu_img("convert", "-f", "raw", "-O", "raw", uri, "copy")
    assert_same((workspace / "copy").read_bytes(), source)
    qemu_img("compare", "-f", "raw", "-F", "raw", "source", uri)


def test_nbdcopy_copies_between_files_and_images_over_tcp_and_unix_sockets(images, workspace, source):
    uri = images.create("disk", "96M")
    images.nbdcopy("--flush", "source", uri)
    images.nbdcopy(uri, "copy")
    assert_same((workspace / "copy").read_bytes(), source)

    images.nbdcopy(uri, images.create("twin", "96M"))
    images.check("twin", source)

    images.cluster.start_gateway("second", "--socket", workspace / "nbd.sock")
    assert_same(images.nbdcopy(f"nbd+unix:///rbd/disk?socket={workspace / 'nbd.sock'}", "-", text=False), source)


def test_new_images_are_listed_offer_all_commands_and_read_as_zeros(images):
    uri = images.create("disk", "96M")
    images.create("other", "8M")
    assert int(images.nbdinfo("--size", uri)) == 96 * MIB
    for capability in ("write", "flush", "fua", "trim", "zero", "multi-conn"):
        images.nbdinfo("--can", capability, uri)
    exports = json.loads(images.nbdinfo("--list", "--json", images.cluster.uri("")))["exports"]
    assert sorted(export["export-name"] for export in exports) == ["rbd/disk", "rbd/other"]
    images.check("other", bytes(8 * MIB))


def test_export_of_an_image_in_use_is_consistent(images, workspace):
    with connect(images.create("disk", "64M")) as handle:
        # The client writes the end first, and the export reads it last.
        counter = Counter(workspace, (handle, 63 * MIB), (handle, 0))
        for number in range(3):
            counter.wait_for_progress(10)
            images.rbd("export", "disk", f"copy{number}")
            content = (workspace / f"copy{number}").read_bytes()
            start, end = Counter.number(content), Counter.number(content, 63 * MIB)
            assert start > 0 and end in (start, start + 1)
        counter.finish()
    assert images.snapshots("disk", "--all") == []


@pytest.mark.parametrize("command", [("cp",), ("deep", "cp")])
def test_copy_of_a_shared_image_is_shared_unless_features_are_given(images, command):
    images.rbd("create", "--size", "1M", "--image-shared", "shared")
    for name, options in ("same", ()), ("locked", ("--image-feature", "layering,exclusive-lock")):
        images.rbd(*command, "--no-progress", "shared", f"{images.pool}/{name}", *options)
        assert ("exclusive-lock" in images.rbd.json("info", name)["features"]) == bool(options)
