"""Steps that move images to and from files, and those that let names change their meaning."""

from ...disks import KIB, MIB
from ...processes import wait_until
from ..model import Image, assert_equal
from .diffs import Diff
from .drawing import Deck
from .files import File, is_of

POOL = "vms"
NAMES = ("a", "b", "c")
SNAPSHOTS = ("s", "t")
QUIET = "--no-progress"

deck = Deck()


def find(a, name):
    return next((image for image in a.model.images if image.name == name), None)


def snapshot_of(image, name):
    return next((each for each in image.snapshots if each.name == name), None) if image else None


def add_image(a, name, data):
    a.model.images.append(Image(name, bytearray(data), layout=None, has_lock=True, deep_flatten=True))
    return a.model.images[-1]


def some_image(a):
    """A name, and its image or None."""
    if not a.model.images:
        a.perform("rbd create")
    name = a.mostly((image.name for image in a.model.images), NAMES)
    return name, find(a, name)


def some_view(a):
    """The name of an image or a snapshot, and that or None."""
    name, image = some_image(a)
    if not (image and image.snapshots and a.chance(0.6)):
        return f"{POOL}/{name}", image
    snapshot = a.mostly((each.name for each in image.snapshots), SNAPSHOTS)
    return f"{POOL}/{name}@{snapshot}", snapshot_of(image, snapshot)


def new_name(a):
    """A name that is mostly free."""
    if len(a.model.images) == len(NAMES):
        a.perform("rbd rm")
    return a.mostly((name for name in NAMES if not find(a, name)), NAMES)


def some_size(a):
    return a.pick(64 * KIB, 200 * KIB + 512, MIB, 2 * MIB + 4 * KIB)


def some_layout(a):
    return a.pick((), ("--object-size", "64K"), ("--object-size", "1M", "--stripe-unit", "64K", "--stripe-count", 3))


def scribble(a, image):
    with a.session.opened(image) as handle:
        for _ in range(3):
            length = min(len(image.data), a.pick(512, 4 * KIB, 100 * KIB, MIB))
            offset = a.random.randrange(0, len(image.data) - length + 1, 512)
            data = a.random.randbytes(length) if a.chance(0.7) else bytes(length)
            a.note(f"librbd writes {length} {'bytes' if any(data) else 'zeros'} to {image} at {offset}")
            if any(data):
                handle.write(data, offset)
            else:
                handle.discard(offset, length)
            image.write(offset, data)


def remove_leftover_snapshots(a):
    """The next export removes the snapshot from which a killed command has read."""

    def is_clean(image):
        with a.session.opened(image, read_only=True) as handle:
            is_left = any(each["name"].startswith(".copy.") for each in handle.list_snaps())
        if is_left:
            a.note(f"an export removes the leftover snapshot of {image}")
            a.cluster.content(f"{POOL}/{image}")
        return not is_left

    wait_until("no snapshot is left over", lambda: all(map(is_clean, a.model.images)))


def adopt_diff(a, path):
    diff = Diff.parse(a.files.adopt(path, "diff"))
    a.files[path].meaning = diff
    return diff


@deck.add("(write)", weight=5)
def write(a):
    _, image = some_image(a)
    if image and image.data:
        scribble(a, image)


@deck.add("rbd create")
def create(a):
    name, size = new_name(a), some_size(a)
    if a.run(f"{POOL}/{name}", "--size", f"{size}B", *some_layout(a), succeeds=not find(a, name)):
        scribble(a, add_image(a, name, bytes(size)))


@deck.add("rbd rm")
def remove(a):
    name, image = some_image(a)
    if image and image.snapshots:
        a.note(f"rbd snap purge {POOL}/{name}")
        a.nacre("rbd", "snap", "purge", QUIET, f"{POOL}/{name}")
    if a.run(QUIET, f"{POOL}/{name}", succeeds=bool(image), is_repeatable=True):
        a.model.remove(image)


@deck.add("rbd rename")
def rename(a):
    new = new_name(a)
    name, image = some_image(a)
    if a.run(f"{POOL}/{name}", f"{POOL}/{new}", succeeds=None if name == new else bool(image) and not find(a, new)):
        image.name = new


@deck.add("rbd resize")
def resize(a):
    (name, image), size = some_image(a), some_size(a)
    succeeds = None if image and len(image.data) == size else bool(image)
    if a.run(QUIET, "--allow-shrink", "--size", f"{size}B", f"{POOL}/{name}", succeeds=succeeds):
        image.resize(size)


@deck.add("rbd snap create", weight=4)
def create_snapshot(a):
    (name, image), snapshot = some_image(a), a.pick(*SNAPSHOTS)
    if a.run(QUIET, f"{POOL}/{name}@{snapshot}", succeeds=bool(image) and not snapshot_of(image, snapshot)):
        image.add_snapshot(snapshot)


@deck.add("rbd snap rm", weight=2)
def remove_snapshot(a):
    (name, image), snapshot = some_image(a), a.pick(*SNAPSHOTS)
    if a.run(QUIET, f"{POOL}/{name}@{snapshot}", succeeds=bool(snapshot_of(image, snapshot))):
        a.model.remove_snapshot(snapshot_of(image, snapshot))


@deck.add("rbd export", weight=3)
def export(a):
    (spec, view), path = some_view(a), a.files.destination()
    has_history = "@" not in spec and a.chance(0.5)
    options = ("--export-format", 2) * has_history
    if a.run(QUIET, *options, spec, path, succeeds=bool(view) and path not in a.files, is_repeatable=True):
        if has_history:
            a.files.adopt(path, "history", ([(each.name, each.data) for each in view.snapshots], bytes(view.data)))
        else:
            a.files[path] = File("raw", bytes(view.data))


@deck.add("rbd import", weight=4)
def import_file(a):
    name = new_name(a)
    path, file = a.files.source(*a.pick(("raw", "(new file)"), ("history", "rbd export")))
    succeeds = bool(file and file.data) and not is_of(file, "cut history") and not find(a, name)
    if a.run(QUIET, *some_layout(a), path, f"{POOL}/{name}", succeeds=succeeds, is_repeatable=True):
        snapshots, head = file.meaning if file.kind == "history" else ([], file.data)
        image = add_image(a, name, b"")
        for snapshot, data in snapshots:
            image.data = bytearray(data)
            image.add_snapshot(snapshot)
        image.data = bytearray(head)


@deck.add("(abandoned import)")
def abandon_import(a):
    """`rbd rm` removes whatever an interrupted import has left."""
    name = new_name(a)
    path, _ = a.files.source("raw", "(new file)")
    if not find(a, name):
        a.command = "rbd import"
        a.interrupt(QUIET, "--export-format", 1, path, f"{POOL}/{name}")
        a.command = "rbd rm"
        a.run(QUIET, f"{POOL}/{name}")


@deck.add("rbd export-diff", weight=4)
def export_diff(a):
    (spec, view), path = some_view(a), a.files.destination()
    views = [*view.image.snapshots, view.image] if view else []
    earlier = [each.name for each in views[: views.index(view)]] if view else []
    start = a.mostly(earlier * 3 + [None], SNAPSHOTS)
    end = spec.partition("@")[2] or None
    succeeds = bool(view) and path not in a.files and (start is None or start in earlier)
    options = ("--from-snap", start) * bool(start) + ("--whole-object",) * a.chance(0.2)
    if a.run(QUIET, *options, spec, path, succeeds=succeeds, is_repeatable=True):
        diff = adopt_diff(a, path)
        assert (diff.start, diff.end) == (start, end)
        base = snapshot_of(view.image, start).data if start else b""
        assert_equal(f"the diff of {spec} since {start}", diff.applied_to(base), view.data)


@deck.add("rbd import-diff", weight=4)
def import_diff(a):
    """Only the names of snapshots tie a diff to an image, so it also applies to the wrong one."""
    path, file = a.files.source("diff", "rbd export-diff")
    name, image = some_image(a)
    diff = file.meaning if is_of(file, "diff") else None
    fits = bool(image and diff and (not diff.start or snapshot_of(image, diff.start)))
    succeeds = fits and not snapshot_of(image, diff.end)
    if a.run(QUIET, path, f"{POOL}/{name}", succeeds=succeeds, is_repeatable=True):
        image.data = diff.applied_to(image.data)
        if diff.end:
            image.add_snapshot(diff.end)


@deck.add("rbd merge-diff", weight=2)
def merge_diffs(a):
    first_path, _ = a.files.source("diff", "rbd export-diff")
    diffs = {path: file.meaning for path, file in a.files.items() if file.kind == "diff"}
    first = diffs.get(first_path)
    following = [path for path, diff in diffs.items() if first and diff.start == first.end]
    second_path = a.mostly(following, a.files.paths)
    second, path = diffs.get(second_path), a.files.destination(first_path, second_path)
    succeeds = second_path in following and path not in a.files
    if a.run(QUIET, first_path, second_path, path, succeeds=succeeds, is_repeatable=True):
        merged = adopt_diff(a, path)
        assert (merged.start, merged.end) == (first.start, second.end)
        base = a.random.randbytes(first.size)
        assert_equal("the merged diff", merged.applied_to(base), second.applied_to(first.applied_to(base)))


@deck.add("rbd bench", "rbd bench-write")
def bench(a):
    """Sequential writes may replace the beginning of the head, and nothing else."""
    name, image = some_image(a)
    kind = () if a.command == "rbd bench-write" else ("--io-type", a.pick("read", "write", "readwrite"))
    options = (*kind, "--io-size", "4K", "--io-threads", 1, "--io-total", "32K", "--io-pattern", "seq")
    succeeds = None if image and len(image.data) < 32 * KIB else bool(image)
    if a.run(*options, f"{POOL}/{name}", succeeds=succeeds, is_repeatable=True) and "read" not in kind:
        with a.session.opened(image, read_only=True) as handle:
            image.write(0, handle.read(0, min(32 * KIB, len(image.data))))


@deck.add("rbd watch")
def watch(a):
    a.run_until_stopped(f"{POOL}/{some_image(a)[0]}")


@deck.add("csi volume-id")
def volume_id(a):
    name, image = some_image(a)
    a.run(f"{POOL}/{name}", succeeds=bool(image))
