"""What images must contain, and which commands may be refused."""

import enum
from dataclasses import dataclass, field
from errno import EBUSY, ECHILD, EEXIST, EINVAL, EMLINK, ENOENT, ENOSYS, ENOTEMPTY, EOPNOTSUPP, EROFS


class Refusal(enum.Enum):
    """All reasons for which a command may fail: whether it must fail, with which errors, and when."""

    HAS_SNAPSHOTS = True, (ENOTEMPTY,), "removing an image with snapshots"
    HAS_CLONES = True, (ENOTEMPTY, ECHILD, EBUSY), "removing an image whose hidden snapshots have clones"
    IN_GROUP = True, (EMLINK, EBUSY), "removing a member of a group, or moving it to the trash"
    WATCHED = True, (EBUSY,), "removing an image that is open"
    PROTECTED = True, (EBUSY,), "removing a protected snapshot"
    NAME_TAKEN = True, (EEXIST,), "giving an image or a snapshot a name that is in use"
    NO_PARENT = True, (EINVAL,), "flattening an image that is no clone"
    LOCKED = True, (EBUSY, EEXIST), "taking a second advisory lock"

    OPEN = False, (EBUSY, EROFS), "a rollback, or a move to the trash, while the image is open"
    CLONED = False, (EBUSY,), "unprotecting a snapshot with clones"
    CEPH_WRITES = False, (EBUSY,), "`nacre rbd` while librbd writes, except `snap create` and growing"
    NBD_WRITES = False, (EBUSY, EROFS), "librbd while NBD writes, except `snap create`, `resize` and `rename`"
    BY_BLOCKS = False, (ENOSYS, EOPNOTSUPP), "librbd on a clone by blocks, or on a clone of one"
    HALF_FLAT = False, (EINVAL,), "a deep copy by librbd of a flattened clone whose snapshots need the parent"
    HIDDEN_PARENT = False, (ENOENT,), "a deep copy by librbd that would be a new clone of a removed snapshot"
    SHRUNK = False, (EINVAL,), "a deep copy by librbd of an image that has shrunk since a snapshot that is not copied"

    def __init__(self, is_certain, errors, _when):
        self.is_certain = is_certain
        self.errors = errors


@dataclass(frozen=True)
class Layout:
    order: int
    stripe_unit: int
    stripe_count: int

    @property
    def object_size(self):
        return 1 << self.order


@dataclass(eq=False)
class Snapshot:
    image: "Image"
    name: str
    data: bytes
    parent: "Snapshot | None"
    # "user", "group", or "hidden" for one that was removed while it had clones.
    kind: str = "user"
    is_protected: bool = False

    def __str__(self):
        return f"{self.image}@{self.name}"


@dataclass(eq=False)
class Image:
    name: str
    data: bytearray
    layout: Layout
    has_lock: bool
    deep_flatten: bool
    parent: Snapshot | None = None
    by_blocks: bool = False
    # Whether any of its data has ever come from a parent.
    was_clone: bool = False
    trash_id: str | None = None
    snapshots: list[Snapshot] = field(default_factory=list)
    # The tool that has taken the advisory lock, and the lock's name.
    advisory_lock: tuple[str, str] | None = None

    def __str__(self):
        return self.name

    @property
    def image(self):
        """Like a snapshot, the head has `image`, `data` and `parent`."""
        return self

    @property
    def user_snapshots(self):
        return [snapshot for snapshot in self.snapshots if snapshot.kind == "user"]

    @property
    def parents(self):
        return [view.parent for view in (self, *self.snapshots) if view.parent]

    @property
    def has_shrunk_since_internal_snapshot(self):
        """Whether a hidden snapshot, or that of a group, is larger than a later snapshot or the head."""
        views = [*self.snapshots, self]
        return any(
            len(later.data) < len(snapshot.data)
            for index, snapshot in enumerate(self.snapshots)
            if snapshot.kind != "user"
            for later in views[index + 1 :]
        )

    @property
    def needs_blocks(self):
        return self.by_blocks or any(parent.image.needs_blocks for parent in self.parents)

    def write(self, offset, data):
        self.data[offset : offset + len(data)] = data

    def resize(self, size):
        self.data = self.data[:size].ljust(size, b"\0")

    def add_snapshot(self, name, kind="user"):
        self.snapshots.append(Snapshot(self, name, bytes(self.data), self.parent, kind))
        return self.snapshots[-1]

    def flatten(self):
        for view in (self, *self.snapshots) if self.deep_flatten else (self,):
            view.parent = None


class Model:
    def __init__(self):
        self.images = []
        # There is at most one group. Each of its snapshots has one of each member.
        self.members = []
        self.group_snapshots = {}

    @property
    def live(self):
        return [image for image in self.images if not image.trash_id]

    @property
    def trashed(self):
        return [image for image in self.images if image.trash_id]

    @property
    def snapshots(self):
        return [snapshot for image in self.live for snapshot in image.user_snapshots]

    def clones(self, snapshot):
        return [image for image in self.images if snapshot in image.parents]

    def remove_snapshot(self, snapshot):
        snapshot.kind = "hidden"
        self.release()

    def remove(self, image):
        self.images.remove(image)
        self.release()

    def release(self):
        """Drops the hidden snapshots that no clone needs. That can release further ones."""
        hidden = [snapshot for image in self.images for snapshot in image.snapshots if snapshot.kind == "hidden"]
        if unused := next((snapshot for snapshot in hidden if not self.clones(snapshot)), None):
            unused.image.snapshots.remove(unused)
            self.release()

    def obstacles_to_removal(self, image):
        kinds = {snapshot.kind for snapshot in image.snapshots}
        return {
            Refusal.HAS_SNAPSHOTS: bool(kinds - {"hidden"}),
            Refusal.HAS_CLONES: "hidden" in kinds,
            Refusal.IN_GROUP: image in self.members,
        }


def assert_equal(what, actual, expected, start=0):
    """Names the range that differs."""
    __tracebackhide__ = True
    if actual == expected:
        return
    if len(actual) != len(expected):
        raise AssertionError(f"{what}: {len(actual)} bytes instead of {len(expected)}")
    wrong = [at for at, (one, other) in enumerate(zip(actual, expected, strict=True)) if one != other]
    sample = slice(wrong[0], wrong[0] + 8)
    raise AssertionError(
        f"{what}: {len(wrong)} wrong bytes from {start + wrong[0]} to {start + wrong[-1]}: "
        f"{bytes(actual[sample]).hex()} instead of {bytes(expected[sample]).hex()}"
    )
