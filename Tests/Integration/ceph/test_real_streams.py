"""Images move to a real Ceph and back with their snapshots. Then each side applies the changes of the other."""

import hashlib
import os

import pytest
from harness.disks import qemu_io

pytestmark = pytest.mark.real_ceph

WITH_SNAPSHOTS = ("--export-format", 2)


class Side:
    """A pool of Nacre or of Ceph. `uri` gives QEMU's name for an image."""

    def __init__(self, workspace, rbd, pool, uri):
        self.workspace, self.rbd, self.pool, self.uri = workspace, rbd, pool, uri

    def __truediv__(self, name):
        return f"{self.pool}/{name}"

    def change(self, image, *commands):
        qemu_io(self.workspace)(*(word for command in commands for word in ("-c", command)), self.uri(self / image))

    def state(self, image):
        """The size and order of an image, its snapshots, and the digests of all contents."""

        def digest(name):
            return hashlib.sha256(self.rbd("export", "--no-progress", self / name, "-", text=False)).hexdigest()

        snapshots = [
            (entry["name"], entry["size"], entry["protected"], digest(f"{image}@{entry['name']}"))
            for entry in self.rbd.json("snap", "ls", self / image)
        ]
        info = self.rbd.json("info", self / image)
        return info["size"], info["order"], snapshots, digest(image)


def pipe(source, export, target, import_):
    """Connects a command of one side's `rbd` to a command of the other's."""
    reader, writer = os.pipe()
    sender = source.rbd.spawn("export", *export, "--no-progress", stdout=writer)
    receiver = target.rbd.spawn("import", *import_, "--no-progress", stdin=reader)
    os.close(reader)
    os.close(writer)
    assert (sender.wait(), receiver.wait()) == (0, 0)


def copy_by_pipe(source, image, target, copy):
    pipe(
        source,
        ("export", *WITH_SNAPSHOTS, source / image, "-"),
        target,
        ("import", *WITH_SNAPSHOTS, "-", target / copy),
    )


def copy_by_file(source, image, target, copy):
    file = source.workspace / f"{copy}.stream"
    source.rbd("export", "--no-progress", *WITH_SNAPSHOTS, source / image, file)
    target.rbd("import", "--no-progress", *WITH_SNAPSHOTS, file, target / copy)


@pytest.fixture
def theirs(real_ceph, workspace):
    return Side(workspace, real_ceph.rbd, real_ceph.pool, lambda spec: f"rbd:{spec}:conf={real_ceph.conf}")


@pytest.fixture
def ours(cluster, pool, workspace):
    """Its image `original` has resizes, holes, stored zeros, a protected snapshot and a removed one."""
    ours = Side(workspace, cluster.rbd, pool, cluster.uri)
    rbd, image = ours.rbd, ours / "original"
    rbd("create", "--size", "24M", "--object-size", "1M", image)
    ours.change("original", "write -P 0x11 0 5M", "write -P 0x22 20M 300k")
    rbd("snap", "create", f"{image}@a")
    ours.change("original", "write -P 0x33 1M 100k", "discard 2M 2M", "write -P 0 4M 512k")
    rbd("snap", "create", f"{image}@gone")
    rbd("resize", "--size", "30M", image)
    ours.change("original", "write -P 0x44 27M 2M")
    rbd("snap", "create", f"{image}@b")
    rbd("snap", "protect", f"{image}@b")
    rbd("snap", "rm", f"{image}@gone")
    rbd("resize", "--size", "22M", "--allow-shrink", image)
    ours.change("original", "write -P 0x55 512 1024")
    return ours


@pytest.mark.parametrize("copy", [copy_by_file, copy_by_pipe])
def test_image_moves_to_ceph_and_back(ours, theirs, copy):
    copy(ours, "original", theirs, "there")
    assert theirs.state("there") == ours.state("original")
    copy(theirs, "there", ours, "back")
    assert ours.state("back") == theirs.state("there")


def test_diffs_and_clones_move_in_both_directions(ours, theirs, workspace):
    copy_by_file(ours, "original", theirs, "there")
    copy_by_file(theirs, "there", ours, "back")
    there, back = theirs / "there", ours / "back"
    # A diff applies to the content of its first snapshot.
    for side, image in ((ours, back), (theirs, there)):
        side.rbd("snap", "unprotect", f"{image}@b")
        side.rbd("snap", "rollback", f"{image}@b")

    theirs.change("there", "write -P 0x66 3M 1M", "discard 0 1M", "write -P 0x77 29M 70k")
    theirs.rbd("snap", "create", f"{there}@c")
    pipe(theirs, ("export-diff", "--from-snap", "b", f"{there}@c", "-"), ours, ("import-diff", "-", back))
    assert ours.state("back") == theirs.state("there")

    ours.change("back", "write -P 0x88 3500k 900k", "discard 27M 1M", "write -P 0x99 12345344 5120")
    ours.rbd("resize", "--size", "40M", back)
    ours.change("back", "write -P 0xaa 39M 1M")
    ours.rbd("snap", "create", f"{back}@d")
    ours.rbd("export-diff", "--from-snap", "c", f"{back}@d", workspace / "diff")
    theirs.rbd("import-diff", workspace / "diff", there)
    assert theirs.state("there") == ours.state("back")

    # The stream of a clone includes the data of its parent.
    ours.rbd("clone", f"{back}@d", ours / "clone")
    ours.change("clone", "write -P 0xbb 3M 6k", "discard 39M 512k")
    ours.rbd("snap", "create", ours / "clone@own")
    copy_by_pipe(ours, "clone", theirs, "clone")
    assert theirs.state("clone") == ours.state("clone")

    theirs.rbd("snap", "protect", f"{there}@c")
    theirs.rbd("clone", f"{there}@c", theirs / "their-clone")
    theirs.change("their-clone", "write -P 0xcc 7M 10k")
    theirs.rbd("snap", "create", theirs / "their-clone@own")
    copy_by_pipe(theirs, "their-clone", ours, "their-clone")
    assert ours.state("their-clone") == theirs.state("their-clone")
