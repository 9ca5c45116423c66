"""Random changes of mirrored images, at whichever site is their primary. Both sites must agree with a model."""

import itertools
import random
from dataclasses import dataclass, field

import pytest
from harness.disks import KIB, assert_same, wait_until_closed
from harness.erasure import ErasurePool
from harness.images import connect
from harness.processes import wait_until
from harness.sites import Site, send
from harness.tools import patched

MOST_DISKS = 4
OBJECT_SIZE = 64 * KIB
POOL, DATA_POOL = "vms", "coded"
PLACES = POOL, f"{POOL}/tenant"
KEPT = "only-here-"


@dataclass
class Snapshot:
    data: bytes
    is_protected: bool = False
    was_cloned: bool = False


@dataclass(eq=False)
class Disk:
    """An image as its primary, `site`, has it."""

    site: Site
    place: str
    name: str
    data: bytes
    has_parent: bool = False
    is_in_group: bool = False
    snapshots: dict[str, Snapshot] = field(default_factory=dict)
    metadata: dict[str, str] = field(default_factory=dict)

    def __str__(self):
        return f"{self.place}/{self.name}"

    def settings(self):
        snapshots = {name: snapshot.is_protected for name, snapshot in self.snapshots.items()}
        return {"snapshots": snapshots, "metadata": self.metadata, "is_in_group": self.is_in_group}

    def settings_at(self, site):
        listed = [row for row in site.rbd.json("snap", "ls", self) if not row["name"].startswith(KEPT)]
        return {
            "snapshots": {row["name"]: row["protected"] == "true" for row in listed},
            "metadata": site.rbd.json("image-meta", "list", self),
            "is_in_group": str(self) in site.rbd.lines("group", "image", "ls", f"{self.place}/group"),
        }

    def check_data(self, site):
        site.check(self, self.data)
        for name, snapshot in self.snapshots.items():
            site.check(f"{self}@{name}", snapshot.data)


class Mix:
    """Each step gets a disk, and changes both the image and the model."""

    WEIGHTS = {
        "write": 20,
        "discard": 10,
        "resize": 9,
        "sparsify": 1,
        "take_snapshot": 10,
        "rename_snapshot": 3,
        "remove_snapshot": 4,
        "protect": 2,
        "roll_back": 6,
        "create": 2,
        "clone": 8,
        "flatten": 2,
        "rename": 2,
        "set_metadata": 2,
        "change_group": 3,
        "back_up": 3,
        "trash_and_restore": 1,
        "enable_again": 1,
        "begin_round": 5,
        "compare": 5,
        "hand_over": 4,
    }

    def __init__(self, sites, seed, left_out):
        self.sites, self.random = sites, random.Random(seed)
        self.weights = {step: weight for step, weight in self.WEIGHTS.items() if step not in left_out}
        self.numbers = itertools.count()
        self.disks, self.removed = [], []

    def run(self, steps):
        self.create(None)
        self.clone(self.disks[0])
        for number in range(steps):
            [step] = self.random.choices(list(self.weights), list(self.weights.values()))
            # A forced promotion takes long, so there is only one, and none in a short run.
            step = "force" if number == max(steps * 3 // 4, 15) else step
            disk = self.random.choice(self.disks)
            print(number, step, disk, "at", disk.site.name)
            getattr(self, step)(disk)
        for disk in self.disks:
            self.compare(disk)
        for disk in self.removed:
            self.wait_until_copy_is_gone(disk)

    def other(self, site):
        return self.sites.b if site is self.sites.a else self.sites.a

    def name(self, stem):
        return f"{stem}{next(self.numbers)}"

    def length(self, most):
        """Often a whole number of blocks or objects."""
        unit = self.random.choice([unit for unit in (512, 4 * KIB, OBJECT_SIZE) if unit <= most])
        return unit * self.random.randint(1, most // unit)

    def extent(self, disk):
        offset = len(disk.data) - self.length(len(disk.data))
        return offset, self.length(min(len(disk.data) - offset, 3 * OBJECT_SIZE))

    def snapshot(self, disk, condition=lambda _: True):
        """The name of any snapshot that meets the condition, or None."""
        return self.random.choice([name for name, snapshot in disk.snapshots.items() if condition(snapshot)] or [None])

    @staticmethod
    def rbd(disk, *words):
        print("   ", *words)
        return disk.site.rbd(*words)

    def when_closed(self, disk, *words):
        """Runs a command that needs the image for itself."""
        wait_until_closed(disk.site.rbd, disk)
        self.rbd(disk, *words)

    # Data

    def write(self, disk):
        offset, length = self.extent(disk)
        print("   ", offset, length)
        data = self.random.randbytes(length)
        with connect(disk.site.uri(disk)) as handle:
            handle.pwrite(data, offset)
        disk.data = patched(disk.data, offset, data)

    def discard(self, disk):
        offset, length = self.extent(disk)
        print("   ", offset, length)
        with connect(disk.site.uri(disk)) as handle:
            self.random.choice([handle.trim, handle.zero])(length, offset)
        disk.data = patched(disk.data, offset, bytes(length))

    def resize(self, disk):
        size = self.length(8 * OBJECT_SIZE)
        self.rbd(disk, "resize", "--allow-shrink", "--size", f"{size}B", disk)
        disk.data = disk.data[:size].ljust(size, b"\0")

    def sparsify(self, disk):
        self.rbd(disk, "sparsify", disk)

    # Snapshots

    def take_snapshot(self, disk):
        """There are few names, so that a name returns with other data."""
        name = f"snap{self.random.randrange(5)}"
        if name not in disk.snapshots:
            self.rbd(disk, "snap", "create", f"{disk}@{name}")
            disk.snapshots[name] = Snapshot(disk.data)

    def rename_snapshot(self, disk):
        old, new = self.snapshot(disk), f"snap{self.random.randrange(5)}"
        if old and new not in disk.snapshots:
            self.rbd(disk, "snap", "rename", f"{disk}@{old}", f"{disk}@{new}")
            disk.snapshots[new] = disk.snapshots.pop(old)

    def remove_snapshot(self, disk):
        if name := self.snapshot(disk, lambda snapshot: not snapshot.is_protected):
            self.rbd(disk, "snap", "rm", f"{disk}@{name}")
            del disk.snapshots[name]

    def protect(self, disk):
        if name := self.snapshot(disk, lambda snapshot: not snapshot.was_cloned):
            snapshot = disk.snapshots[name]
            self.rbd(disk, "snap", "unprotect" if snapshot.is_protected else "protect", f"{disk}@{name}")
            snapshot.is_protected = not snapshot.is_protected

    def roll_back(self, disk):
        if name := self.snapshot(disk):
            self.when_closed(disk, "snap", "rollback", f"{disk}@{name}")
            disk.data = disk.snapshots[name].data

    # Images

    def layout(self):
        stripes = self.random.choice([(), (), ("--stripe-unit", "16K", "--stripe-count", 3)])
        return "--object-size", OBJECT_SIZE, *stripes, *self.random.choice([(), ("--data-pool", DATA_POOL)])

    def add(self, disk):
        self.rbd(disk, "mirror", "image", "enable", disk)
        self.disks.append(disk)
        if len(self.disks) > MOST_DISKS:
            self.remove(self.random.choice(self.disks[:-1]))

    def create(self, _):
        site, place = self.random.choice([self.sites.a, self.sites.b]), self.random.choice(PLACES)
        disk = Disk(site, place, self.name("disk"), self.random.randbytes(self.length(8 * OBJECT_SIZE)))
        (site.workspace / "upload").write_bytes(disk.data)
        self.rbd(disk, "import", *self.layout(), "upload", disk)
        self.take_snapshot(disk)
        self.add(disk)

    def clone(self, parent):
        """The clone may also begin at the site that has the copy of its parent."""
        if not parent.snapshots:
            self.take_snapshot(parent)
        name = self.snapshot(parent)
        site = self.random.choice([parent.site, parent.site, self.other(parent.site)])
        if site is not parent.site:
            self.compare(parent)
        snapshot = parent.snapshots[name]
        place = self.random.choice([parent.place, parent.place, *PLACES])
        disk = Disk(site, place, self.name("clone"), snapshot.data, has_parent=True, metadata=dict(parent.metadata))
        blocks = self.random.choice([(), ("--by-blocks",)])
        self.rbd(disk, "clone", *self.layout(), *blocks, f"{parent}@{name}", disk)
        snapshot.was_cloned = True
        for _ in range(self.random.randrange(4)):
            self.random.choice([self.write, self.discard, self.resize, self.take_snapshot])(disk)
        self.add(disk)

    def flatten(self, disk):
        if disk.has_parent and "parent" in disk.site.rbd.json("info", disk):
            self.rbd(disk, "flatten", disk)

    def rename(self, disk):
        name = self.name("renamed")
        self.rbd(disk, "rename", disk, f"{disk.place}/{name}")
        disk.name = name

    def set_metadata(self, disk):
        key = f"key{self.random.randrange(3)}"
        if disk.metadata.pop(key, None):
            self.rbd(disk, "image-meta", "remove", disk, key)
        else:
            disk.metadata[key] = self.name("value")
            self.rbd(disk, "image-meta", "set", disk, key, disk.metadata[key])

    def change_group(self, disk):
        self.rbd(disk, "group", "image", "rm" if disk.is_in_group else "add", f"{disk.place}/group", disk)
        disk.is_in_group = not disk.is_in_group

    def back_up(self, disk):
        name, backup = self.name("backup"), disk.site.nacre.extended("backup")
        backup("create", disk, "--to", "offsite", "--as", name)
        assert_same(backup("export", "offsite", disk, "--at", name, "-", text=False), disk.data)

    def trash(self, disk):
        """Returns the id of the image."""
        if disk.is_in_group:
            self.change_group(disk)
        image_id = disk.site.rbd.json("info", disk)["id"]
        self.when_closed(disk, "trash", "mv", disk)
        return image_id

    def wait_until_copy_is_gone(self, disk):
        other = self.other(disk.site)
        wait_until(f"the copy of {disk} is gone", lambda: disk.name not in other.rbd.json("ls", disk.place))

    def remove(self, disk):
        self.trash(disk)
        self.disks.remove(disk)
        self.removed.append(disk)

    def trash_and_restore(self, disk):
        image_id = self.trash(disk)
        if self.random.randrange(2):
            self.wait_until_copy_is_gone(disk)
        self.rbd(disk, "trash", "restore", f"{disk.place}/{image_id}")

    # The mirror

    def enable_again(self, disk):
        self.rbd(disk, "mirror", "image", "disable", disk)
        self.rbd(disk, "mirror", "image", "enable", disk)

    def begin_round(self, disk):
        """The next steps happen while the round is copied."""
        if len(disk.site.status(disk)["snapshots"]) < 3:
            self.rbd(disk, "mirror", "image", "snapshot", disk)

    def compare(self, disk):
        other = self.other(disk.site)
        send(disk.site, disk)
        wait_until(f"the copy of {disk} has {disk.settings()}", lambda: disk.settings_at(other) == disk.settings())
        disk.check_data(other)

    def hand_over(self, disk):
        """Nothing may be missing once the promotion has returned."""
        self.when_closed(disk, "mirror", "image", "demote", disk)
        old, disk.site = disk.site, self.random.choice([disk.site, *[self.other(disk.site)] * 3])
        global_id = old.status(disk)["global_id"]
        wait_until(f"{disk} has its name", lambda: disk.site.status(disk)["global_id"] == global_id)
        self.rbd(disk, "mirror", "image", "promote", disk)
        assert disk.settings_at(disk.site) == disk.settings()
        disk.check_data(disk.site)

    def force(self, chosen):
        """One site takes over the images of a pool or namespace, and the other one keeps what it wrote meanwhile."""
        old, new = chosen.site, self.other(chosen.site)
        disks = [disk for disk in self.disks if disk.site is old and disk.place == chosen.place]
        for disk in self.disks:
            self.compare(disk)
        for disk in self.removed:
            self.wait_until_copy_is_gone(disk)
        self.sites.cut_link()
        lost = [Disk(old, disk.place, disk.name, disk.data) for disk in disks]
        for disk in lost * 3:
            self.random.choice([self.write, self.discard, self.resize])(disk)
        new.mirror("pool", "promote", "--force", chosen.place)
        self.sites.repair()
        for disk, own in zip(disks, lost, strict=True):
            disk.site = new
            disk.check_data(new)
            self.random.choice([self.write, self.discard, self.resize])(disk)
            self.when_closed(own, "mirror", "image", "resync", own)
            old.check(f"{own}@{old.snapshots(own)[-1]}", own.data)
        # The round of a group counts only when all its images are copies again.
        for disk in disks:
            self.compare(disk)


@pytest.mark.parametrize("steps", [12, pytest.param(60, marks=pytest.mark.soak("backups"))])
@pytest.mark.timeout(0)  # Each step has its own limit.
def test_both_sites_agree_with_the_model(own_sites, workspace, pytestconfig, steps):
    seed, steps = pytestconfig.getoption("seed"), pytestconfig.getoption("steps") or steps
    print(f"--seed {seed} --steps {steps}")
    own_sites.enable(POOL)
    for site in own_sites.a, own_sites.b:
        ErasurePool(site.nacre, DATA_POOL, groups=4)
        site.rbd("namespace", "create", PLACES[1])
        site.mirror("pool", "enable", PLACES[1], "image")
        for place in PLACES:
            site.rbd("group", "create", f"{place}/group")
        (target := workspace / f"{site.name}-backups").mkdir()
        site.nacre("backup", "target", "add", "offsite", target)
    own_sites.exchange_token(POOL)
    own_sites.b.mirror("pool", "witness", POOL, "witness.token")
    Mix(own_sites, seed, pytestconfig.getoption("leave_out").split(",")).run(steps)
