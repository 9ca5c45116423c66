"""A cluster with the image `disk`, at one size along each axis."""

import random
import struct
from collections.abc import Iterable
from typing import Any

from ..cluster import Cluster
from .counts import Meter

POOL, IMAGE, SNAPSHOTS, CLONES = AXES = ("pool", "image", "snapshots", "clones")
Sizes = dict[str, int]
BLOCK = 4096
OBJECT = 1 << 20


def prepare_cluster(cluster: Cluster) -> None:
    """Leaves the OSDs without other work. The pool has few PGs, because each adds a request to every listing."""
    cluster.stop("nbd")
    for flag in ("noscrub", "nodeep-scrub"):
        cluster.nacre("osd", "set", flag)
    cluster.nacre("osd", "pool", "delete", "rbd", "rbd", "--yes-i-really-really-mean-it")
    cluster.create_pool("rbd", 2)


class Scene:
    """`disk` has one block in each object. Its first block changes before each snapshot. `disk@gold` has the clones.

    The other objects of the pool belong to the image `other`.
    """

    def __init__(self, cluster: Cluster, sizes: Sizes) -> None:
        self.cluster, self.workspace, self.sizes = cluster, cluster.workspace, sizes
        self.nacre, self.rbd = cluster.nacre, cluster.rbd
        self.meter = Meter(cluster, self.workspace / "share")
        self.random = random.Random(1)
        # What later steps need of earlier ones. Commands name these values in braces.
        self.values: dict[str, Any] = {"larger": f"{sizes[IMAGE] + 1}M", "size": f"{sizes[IMAGE]}M"}
        prepare_cluster(cluster)
        (self.workspace / "other").write_bytes(b"x" * BLOCK * sizes[POOL])
        self.rbd("import", "--object-size", BLOCK, "other")
        self.rbd("create", "--object-size", OBJECT, "--size", self.values["size"], "disk")
        self.write(range(sizes[IMAGE]), "gold")
        for number in range(sizes[SNAPSHOTS] - 1):
            self.write([0], f"old{number}")
        for number in range(sizes[CLONES]):
            self.rbd("clone", "disk@gold", f"clone{number}")

    def write(self, objects: Iterable[int] = (0,), snapshot: str = "", image: str = "disk") -> None:
        """Gives the first block of these objects new data, and then takes the snapshot."""
        records = [b"t" + struct.pack("<I", len(snapshot)) + snapshot.encode()] if snapshot else []
        records.append(b"s" + struct.pack("<Q", OBJECT * (1 if image == "small" else self.sizes[IMAGE])))
        records += [b"w" + struct.pack("<QQ", n * OBJECT, BLOCK) + self.random.randbytes(BLOCK) for n in objects]
        (self.workspace / "blocks").write_bytes(b"rbd diff v1\n" + b"".join(records) + b"e")
        self.rbd("import-diff", "blocks", image)

    def run(self, line: str) -> None:
        self.nacre(*line.format(**self.values).split(), text=False)
