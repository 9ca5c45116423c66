"""Both tools, librbd and NBD on the images of one pool."""

import contextlib

import nbd
import rbd

from .disks import KIB, assert_same

OBJECT = 64 * KIB
SIZE = 4 * OBJECT
# Each block differs from the others, and compresses well.
GOLD = b"".join(bytes([1 + block]) * 4096 for block in range(SIZE // 4096))


def patched(content, offset, data):
    return content[:offset] + data + content[offset + len(data) :]


class Tools:
    """`theirs` is Ceph's `rbd`, and `ours` is `nacre rbd`. Names of images are given without their pool."""

    def __init__(self, cluster, ceph, pool, ioctx):
        self.cluster, self.ceph, self.pool, self.ioctx = cluster, ceph, pool, ioctx

    def _command(self, program, words):
        return program, *(f"{self.pool}/{word[1:]}" if str(word).startswith("/") else word for word in words)

    def run(self, tool, *words):
        """Runs `ours` or `theirs`. A word that begins with a slash names something in the pool."""
        program, *words = self._command(self.cluster.rbd if tool == "ours" else self.ceph.rbd, words)
        return program(*words)

    def refused(self, tool, *words, status=None):
        program, *words = self._command(self.cluster.rbd if tool == "ours" else self.ceph.rbd, words)
        return program.refused(*words, status=status)

    def open(self, spec, **options):
        name, _, snapshot = spec.partition("@")
        return rbd.Image(self.ioctx, name, snapshot or None, **options)

    @contextlib.contextmanager
    def nbd(self, spec, gateway="nbd"):
        handle = nbd.NBD()
        handle.connect_uri(self.cluster.uri(f"{self.pool}/{spec}", gateway))
        try:
            yield handle
        finally:
            handle.shutdown()

    def make_gold(self):
        """Creates `gold@s` with the content `GOLD`."""
        rbd.RBD().create(self.ioctx, "gold", SIZE, order=16)
        with self.open("gold") as image:
            image.write(GOLD, 0)
            image.create_snap("s")

    def features(self, name):
        """The features of an image, on which both tools must agree."""
        ours, theirs = (p.json("info", f"{self.pool}/{name}")["features"] for p in (self.cluster.rbd, self.ceph.rbd))
        assert set(ours) - {"operations"} == set(theirs) - {"operations"}
        return set(ours) - {"operations"}

    def check(self, spec, expected):
        """librbd and the gateway read this content."""
        with self.open(spec, read_only=True) as image:
            assert_same(image.read(0, image.size()), expected)
        assert_same(self.cluster.content(f"{self.pool}/{spec}"), expected)
