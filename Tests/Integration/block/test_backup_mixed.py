"""Backups between random changes of images. `--seed`, `--steps` and `--leave-out` choose the walk."""

import dataclasses
import errno
import itertools
import random

import pytest
from harness.backups import Target
from harness.disks import KIB, MIB, assert_same, wait_until_closed
from harness.erasure import ErasurePool
from harness.images import connect

MOST_DISKS = 4
WEIGHTS = {
    **{"write": 8, "discard": 4, "resize": 4, "snapshot": 3, "roll_back": 3, "remove_snapshot": 1, "sparsify": 1},
    **{"create": 1, "clone": 3, "flatten": 2, "rename": 1, "trash": 1, "migrate": 2, "remove": 1},
    **{"back_up": 12, "back_up_snapshot": 2, "back_up_group": 2, "back_up_pool": 1, "remove_backup": 5, "restore": 2},
}
LAYOUTS = [
    (),
    ("--object-size", "16K"),
    ("--object-size", "1M"),
    ("--object-size", "8M"),
    ("--object-size", "1M", "--stripe-unit", "64K", "--stripe-count", 3),
]


@dataclasses.dataclass(eq=False)
class Disk:
    spec: str
    content: bytearray
    snapshots: dict = dataclasses.field(default_factory=dict)
    parent: "Disk | None" = None

    @property
    def place(self):
        return self.spec.rpartition("/")[0]


class Walk:
    """Each step changes the cluster and the model. A step that does not fit its disk does nothing."""

    def __init__(self, target, places, data_pool, seed):
        self.target, self.backup, self.cluster = target, target.backup, target.images.cluster
        self.rbd, self.places, self.data_pool = target.images.rbd, places, data_pool
        self.random, self.numbers = random.Random(seed), itertools.count()
        # The backups are the contents for each image and name.
        self.disks, self.backups = [], {}

    def run(self, steps, left_out):
        weights = {name: weight for name, weight in WEIGHTS.items() if name not in left_out}
        for step in self.random.choices(list(weights), list(weights.values()), k=steps):
            if not self.disks:
                self.create(None)
            disk = self.random.choice(self.disks)
            print(step, disk.spec)
            getattr(self, step)(disk)
        assert {(row["image"], row["name"]) for row in self.backup.json("ls", self.target.name)} == set(self.backups)
        self.backup("verify", self.target.name)
        for key in list(self.backups):
            copy = self.restored(key)
            self.rbd("rm", copy.spec)
            self.forget(key)
        assert self.target.files("blocks") == self.target.files("manifests") == []

    def name(self, kind):
        return f"{kind}{next(self.numbers)}"

    def new_spec(self):
        return f"{self.random.choice(self.places)}/{self.name('disk')}"

    def layout(self):
        return *self.random.choice(LAYOUTS), *self.random.choice([(), (), ("--data-pool", self.data_pool)])

    def size(self):
        return self.random.randint(1, 9) * MIB + self.random.choice((0, 0, 512, -4 * KIB))

    def extent(self, disk):
        length = min(len(disk.content), self.random.choice((512, 4 * KIB, 68 * KIB, MIB, 2 * MIB, 4 * MIB)))
        return self.random.randrange(0, len(disk.content) - length + 1, self.random.choice((512, MIB))), length

    def when_closed(self, disk, *arguments):
        """Runs a command that needs the image for itself."""
        wait_until_closed(self.rbd, disk.spec)
        self.rbd(*arguments)

    def has_clones(self, disk):
        return any(other.parent is disk for other in self.disks)

    # Images

    def create(self, _):
        if len(self.disks) < MOST_DISKS:
            disk = Disk(self.new_spec(), bytearray(self.size()))
            self.rbd("create", "--size", f"{len(disk.content)}B", *self.layout(), disk.spec)
            self.disks.append(disk)
            self.write(disk)

    def write(self, disk):
        with connect(self.cluster.uri(disk.spec)) as handle:
            for offset, length in [self.extent(disk) for _ in range(2)]:
                disk.content[offset : offset + length] = data = self.random.randbytes(length)
                handle.pwrite(data, offset)

    def discard(self, disk):
        offset, length = self.extent(disk)
        with connect(self.cluster.uri(disk.spec)) as handle:
            self.random.choice((handle.trim, handle.zero))(length, offset)
        disk.content[offset : offset + length] = bytes(length)

    def resize(self, disk):
        for size in self.random.choice(([self.size()], [self.size(), len(disk.content)])):
            if size != len(disk.content):
                self.rbd("resize", "--allow-shrink", "--size", f"{size}B", disk.spec)
                disk.content = disk.content[:size].ljust(size, b"\0")

    def sparsify(self, disk):
        self.when_closed(disk, "sparsify", disk.spec)

    def snapshot(self, disk):
        name = self.name("snap")
        self.rbd("snap", "create", f"{disk.spec}@{name}")
        disk.snapshots[name] = bytes(disk.content)

    def some_snapshot(self, disk):
        if not disk.snapshots:
            self.snapshot(disk)
        return self.random.choice(list(disk.snapshots))

    def roll_back(self, disk):
        name = self.some_snapshot(disk)
        self.when_closed(disk, "snap", "rollback", f"{disk.spec}@{name}")
        disk.content = bytearray(disk.snapshots[name])

    def remove_snapshot(self, disk):
        name = self.some_snapshot(disk)
        self.rbd("snap", "rm", f"{disk.spec}@{name}")
        del disk.snapshots[name]

    def clone(self, disk):
        if len(self.disks) < MOST_DISKS:
            name, spec = self.some_snapshot(disk), self.new_spec()
            kind = self.random.choice([(), ("--by-blocks",)])
            self.rbd("clone", *kind, f"{disk.spec}@{name}", spec, *self.layout())
            self.disks.append(Disk(spec, bytearray(disk.snapshots[name]), parent=disk))

    def flatten(self, disk):
        if disk.parent and "parent" in self.rbd.json("info", disk.spec):
            self.when_closed(disk, "flatten", disk.spec)

    def rename(self, disk):
        old, disk.spec = disk.spec, f"{disk.place}/{self.name('disk')}"
        self.rbd("rename", old, disk.spec)

    def trash(self, disk):
        identifier = self.rbd.json("info", disk.spec)["id"]
        self.when_closed(disk, "trash", "mv", disk.spec)
        self.rbd("trash", "restore", f"{disk.place}/{identifier}")

    def migrate(self, disk):
        if not self.has_clones(disk):
            old, new = disk.spec, self.new_spec()
            self.when_closed(disk, "migration", "prepare", old, new, *self.layout())
            disk.spec = new
            self.write(disk)
            assert "being moved" in self.backup.error("create", new, "--to", self.target.name, status=errno.EBUSY)
            self.rbd("migration", "execute", new)
            self.rbd("migration", "commit", new)

    def remove(self, disk):
        if not self.has_clones(disk):
            self.rbd("snap", "purge", disk.spec)
            self.when_closed(disk, "rm", disk.spec)
            self.disks.remove(disk)

    # Backups

    def make(self, scope, contents):
        name = self.name("backup")
        self.backup("create", *scope, "--to", self.target.name, "--as", name)
        self.backups |= {(spec, name): bytes(content) for spec, content in contents.items()}

    def back_up(self, disk):
        self.make([disk.spec, *self.random.choice([()] * 9 + [("--full",)])], {disk.spec: disk.content})

    def back_up_snapshot(self, disk):
        name = self.some_snapshot(disk)
        self.make([f"{disk.spec}@{name}"], {disk.spec: disk.snapshots[name]})

    def back_up_group(self, disk):
        group = f"{disk.place}/{self.name('group')}"
        members = {other.spec: other.content for other in self.disks if other.place == disk.place}
        self.rbd("group", "create", group)
        for spec in members:
            self.rbd("group", "image", "add", group, spec)
        self.make(["--group", group], members)
        self.rbd("group", "rm", group)

    def back_up_pool(self, disk):
        members = {other.spec: other.content for other in self.disks if other.spec.startswith(f"{disk.place}/")}
        self.make(["--pool", disk.place], members)

    def forget(self, key):
        spec, name = key
        exported = self.backup("export", self.target.name, spec, "--at", name, "-", text=False)
        assert_same(exported, self.backups.pop(key))
        self.backup("rm", self.target.name, spec, "--at", name)

    def remove_backup(self, _):
        if self.backups:
            self.forget(self.random.choice(list(self.backups)))

    def restored(self, key):
        disk = Disk(self.new_spec(), bytearray(self.backups[key]))
        self.backup("restore", self.target.name, key[0], "--at", key[1], "--as", disk.spec)
        assert_same(self.cluster.content(disk.spec), disk.content)
        return disk

    def restore(self, _):
        if self.backups and len(self.disks) < MOST_DISKS:
            self.disks.append(self.restored(self.random.choice(list(self.backups))))


@pytest.mark.parametrize("steps", [30, pytest.param(100, marks=pytest.mark.soak("backups"))])
def test_every_backup_equals_the_model(own_images, workspace, pytestconfig, steps):
    seed, steps = pytestconfig.getoption("seed"), pytestconfig.getoption("steps") or steps
    print(f"--seed {seed} --steps {steps}")
    own_images.cluster.create_pool("second")
    own_images.rbd("namespace", "create", "rbd/inner")
    coded = ErasurePool(own_images.nacre, "coded")
    walk = Walk(Target(own_images, workspace / "share"), ["rbd", "rbd/inner", "second"], coded.name, seed)
    walk.run(steps, pytestconfig.getoption("leave_out").split(","))
