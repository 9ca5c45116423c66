"""The steps of a walk that manage images. A step returns False if the model has nothing for it to work on."""

import rbd

from ..processes import wait_until
from .model import Image, Layout, Refusal, Snapshot, assert_equal

library = rbd.RBD()
MOST_IMAGES = 9
MOST_SNAPSHOTS = 4
GROUP = "group"


def has_room(s):
    return len(s.model.images) < MOST_IMAGES


def any_size(s, layout):
    unit = s.pick((1, 512, 4096, layout.object_size))
    return s.random.randint(1, 12 * layout.object_size // unit) * unit


def new_image(s):
    order = s.pick(s.orders)
    layout = Layout(order, 1 << order, 1)
    if order > 12 and s.chance(0.3, "striping"):
        layout = Layout(order, 1 << s.random.randrange(12, order), s.random.randint(2, 4))
    data = bytearray(any_size(s, layout))
    return Image(s.new_name("i"), data, layout, not s.chance(0.35, "no-lock"), s.chance(0.5, "deep-flatten"))


def options(image):
    """The layout and the features: as words for a program, and as arguments for librbd."""
    layout = image.layout
    features = {"layering": rbd.RBD_FEATURE_LAYERING}
    if image.has_lock:
        features["exclusive-lock"] = rbd.RBD_FEATURE_EXCLUSIVE_LOCK
    if image.deep_flatten:
        features["deep-flatten"] = rbd.RBD_FEATURE_DEEP_FLATTEN
    words = ["--object-size", f"{layout.object_size >> 10}K", "--image-feature", ",".join(features)]
    words += ["--stripe-unit", f"{layout.stripe_unit >> 10}K", "--stripe-count", layout.stripe_count]
    return words, vars(layout) | {"features": sum(features.values())}


def clear_mostly(s, image):
    """Usually closes the image's handles, so that the command is not refused."""
    if s.chance(0.75) or "busy" in s.left_out:
        s.close(s.handles_of(image))


def tool_for_data(s, image):
    """A refusal in the middle of librbd's work would leave a part of it done."""
    return "nacre" if image.needs_blocks and not image.by_blocks else s.tool()


def may_be_open(s, image):
    return {Refusal.OPEN: bool(s.handles_of(image))}


# Creating images


def create_image(s, image):
    words, arguments = options(image)
    s.run(
        s.tool(),
        ["create", "--size", f"{len(image.data)}B", *words, s.spec(image)],
        lambda: library.create(s.io, image.name, len(image.data), old_format=False, **arguments),
    )
    s.model.images.append(image)


def create(s):
    if len(s.model.live) > 3:
        return False
    image = new_image(s)
    create_image(s, image)
    s.check(image)


def protected_snapshots(s, image):
    with s.opened(image, read_only=True) as handle:
        return [each["name"] for each in handle.list_snaps() if handle.is_protected_snap(each["name"])]


def finish_creation(s, tool, image, succeeded):
    if succeeded:
        s.model.images.append(image)
    elif tool != "nacre" and image.name in library.list(s.io):
        # librbd creates the target before it reads the source, and leaves it after an error. A deep copy has
        # protected its snapshots by then.
        for name in protected_snapshots(s, image):
            s.run("rbd", ["snap", "unprotect", f"{s.spec(image)}@{name}"])
        s.run("rbd", ["snap", "purge", s.spec(image)])
        s.run("rbd", ["rm", s.spec(image)])
    s.check(image)


def clone(s):
    # Clones of clones are the harder case.
    candidates = s.model.snapshots + [snapshot for snapshot in s.model.snapshots if snapshot.parent] * 2
    if not s.cluster:
        # In Ceph 16, a flattened image loses its parent although a hidden snapshot still needs that.
        candidates = [snapshot for snapshot in candidates if not snapshot.parent or snapshot.image.deep_flatten]
    if not candidates or not has_room(s):
        return False
    parent, image, tool = s.pick(candidates), new_image(s), s.tool()
    image.data, image.parent, image.was_clone = bytearray(parent.data), parent, True
    if s.chance(0.5):
        image.layout = parent.image.layout
    asks_for_blocks = tool == "nacre" and s.chance(0.4, "by-blocks")
    if asks_for_blocks:
        image.has_lock, image.deep_flatten = True, False
    # A clone of a clone by blocks is one too, if its features allow that.
    image.by_blocks = (asks_for_blocks or parent.image.by_blocks) and image.has_lock and not image.deep_flatten
    words, arguments = options(image)
    succeeded = s.run(
        tool,
        ["clone", *words, *["--by-blocks"] * asks_for_blocks, s.spec(parent), s.spec(image)],
        lambda: library.clone(s.io, parent.image.name, parent.name, s.io, image.name, **arguments),
        s.by_blocks(tool, parent.image),
    )
    finish_creation(s, tool, image, succeeded)


def copy(s):
    if not has_room(s):
        return False
    source, image, tool = s.pick(s.model.live + s.model.snapshots), new_image(s), s.tool()
    image.data = bytearray(source.data)
    words, arguments = options(image)

    def call():
        with s.opened(source.image, snapshot=None if source is source.image else source.name, read_only=True) as handle:
            handle.copy(s.io, image.name, **arguments)

    succeeded = s.run(tool, ["cp", *words, s.spec(source), s.spec(image)], call, s.by_blocks(tool, source.image))
    finish_creation(s, tool, image, succeeded)


def deep_copy(s):
    if not has_room(s):
        return False
    source, image, tool = s.pick(s.model.live), new_image(s), s.tool()
    image.data, image.was_clone = bytearray(source.data), source.was_clone
    if s.chance(0.5):
        image.layout = source.layout
    flattens = tool != "librbd" and s.chance(0.5)
    for each in source.user_snapshots:
        image.snapshots.append(Snapshot(image, each.name, each.data, None, is_protected=each.is_protected))
    words, arguments = options(image)

    def call():
        with s.opened(source, read_only=True) as handle:
            handle.deep_copy(s.io, image.name, **arguments)

    refusals = s.by_blocks(tool, source)
    refusals[Refusal.SHRUNK] = tool != "nacre" and source.has_shrunk_since_internal_snapshot
    if tool != "nacre" and source.parents:
        refusals[Refusal.HALF_FLAT] = not source.parent
        refusals[Refusal.HIDDEN_PARENT] = source.parents[0].kind == "hidden" and not flattens
    succeeded = s.run(
        tool,
        ["deep", "cp", *words, *["--flatten"] * flattens, s.spec(source), s.spec(image)],
        call,
        refusals,
    )
    if succeeded and source.parents and not flattens:
        # The copy may share the parent, or have its data.
        for view in (image, *image.snapshots):
            view.parent = source.parents[0] if s.has_parent(view) else None
        image.by_blocks = source.by_blocks and bool(image.parents)
    finish_creation(s, tool, image, succeeded)


# Differences


def two_views(s, image):
    """A snapshot or None, and a later snapshot or the head."""
    views = [None, *image.user_snapshots, image]
    first, second = sorted(s.random.sample(range(len(views)), 2))
    return views[first], views[second]


def diff(s):
    """The listed ranges must turn the older content into the newer one."""
    image, tool = s.pick(s.model.live), s.tool()
    start, end = two_views(s, image)

    def call():
        ranges = []
        with s.opened(image, snapshot=None if end is image else end.name, read_only=True) as handle:
            handle.diff_iterate(0, len(end.data), start and start.name, lambda *found: ranges.append(found))
        return [dict(zip(("offset", "length", "exists"), found, strict=True)) for found in ranges]

    since = ["--from-snap", start.name] if start else []
    ranges = s.ask(tool, ["diff", *since, s.spec(end)], call, s.by_blocks(tool, image))
    if ranges is None:
        return
    size = len(end.data)
    result = bytearray(start.data[:size] if start else b"").ljust(size, b"\0")
    for each in ranges:
        part = slice(each["offset"], each["offset"] + each["length"])
        result[part] = end.data[part] if each["exists"] in (True, "true") else bytes(len(end.data[part]))
    assert_equal(f"{start} with the diff to {end}", result, end.data)


def export_and_import_diff(s):
    if not has_room(s):
        return False
    source, image = s.pick(s.model.live), new_image(s)
    start, end = two_views(s, source)
    create_image(s, image)
    for since, until in [(None, start), (start, end)] if start else [(None, end)]:
        file, exporter = s.workspace / "diff", s.one_of("rbd", "nacre")
        file.unlink(missing_ok=True)
        words = ["export-diff", *(["--from-snap", since.name] if since else []), s.spec(until), file]
        if not s.run(exporter, words, refusals=s.by_blocks(exporter, source)):
            break
        s.run(s.one_of("rbd", "nacre"), ["import-diff", file, s.spec(image)])
        image.data = bytearray(until.data)
        if until is not source:
            image.add_snapshot(until.name)
    s.check(image)


# Changing images


def own_handle(s, tool, image):
    """Sometimes the handle of librbd that has written, so that the owner of the lock does the work itself."""
    return s.pick(s.writers(image, "librbd")) if tool == "librbd" and s.chance(0.5) else None


def resize(s):
    image = s.pick(s.model.live)
    tool, size = tool_for_data(s, image), any_size(s, image.layout)
    if size == len(image.data):
        return False
    shrinks = size < len(image.data)
    if "busy" in s.left_out:
        clear_mostly(s, image)
    handle = own_handle(s, tool, image)
    refusals = s.conflicts(tool, image) if tool == "nacre" and shrinks else s.by_blocks(tool, image)
    words = ["resize", "--size", f"{size}B", *["--allow-shrink"] * shrinks, s.spec(image)]
    if s.run(tool, words, (lambda: handle.resize(size)) if handle else s.on(image, "resize", size), refusals):
        image.resize(size)
    s.check(image)


def flatten(s):
    clones = [image for image in s.model.live if image.parent]
    if not clones:
        return False
    image, tool = s.pick(clones if s.chance(0.9) else s.model.live), s.tool()
    clear_mostly(s, image)
    flatten_image(s, tool, image)


def flatten_image(s, tool, image):
    # `nacre rbd flatten` also finishes the work for a former clone by blocks.
    if image.by_blocks and not image.parent:
        return
    if image.by_blocks and not s.handles_of(image):
        status = s.programs["nacre"].extended("status", s.spec(image))
        wait_until("the gateway has closed the image", lambda: not status.json()["watchers"])
    refusals = s.conflicts(tool, image) | {Refusal.NO_PARENT: not image.parent}
    if s.run(tool, ["flatten", s.spec(image)], s.on(image, "flatten"), refusals):
        image.flatten()
        s.model.release()
        if not image.snapshots and not s.handles_of(image):
            image.by_blocks = False
    s.check(image)


def sparsify(s):
    image, tool = s.pick(s.model.live), s.tool()
    clear_mostly(s, image)
    words = ["sparsify", "--sparse-size", "4K", s.spec(image)]
    s.run(tool, words, s.on(image, "sparsify", 4096), s.conflicts(tool, image))
    s.check(image)


def toggle_lock_feature(s):
    image = s.pick([image for image in s.model.live if not image.needs_blocks and not image.advisory_lock])
    if not image or "no-lock" in s.left_out:
        return False
    s.close(s.handles_of(image))
    words = ["feature", "disable" if image.has_lock else "enable", s.spec(image), "exclusive-lock"]
    call = s.on(image, "update_features", rbd.RBD_FEATURE_EXCLUSIVE_LOCK, not image.has_lock)
    s.run(s.one_of("librbd", "rbd"), words, call)
    image.has_lock = not image.has_lock
    s.check(image)


def rename(s):
    image, tool, name = s.pick(s.model.live), s.tool(), s.new_name("i")
    clear_mostly(s, image)
    others = [other.name for other in s.model.live if other is not image]
    if others and s.chance(0.1):
        name = s.pick(others)
    refusals = s.conflicts(tool, image) | {Refusal.NBD_WRITES: False, Refusal.NAME_TAKEN: name in others}
    if s.run(tool, ["mv", s.spec(image), s.spec(name)], lambda: library.rename(s.io, image.name, name), refusals):
        image.name = name
    s.check(image)


# Snapshots


def create_snapshot(s):
    image = s.pick([image for image in s.model.live if len(image.user_snapshots) < MOST_SNAPSHOTS])
    if not image:
        return False
    if "busy" in s.left_out:
        clear_mostly(s, image)
    tool, taken = s.tool(), [snapshot.name for snapshot in image.user_snapshots]
    name = s.pick(taken) if taken and s.chance(0.05) else s.new_name("s")
    handle = own_handle(s, tool, image)
    call = (lambda: handle.create_snapshot(name)) if handle else s.on(image, "create_snap", name)
    refusals = s.by_blocks(tool, image) | {Refusal.NAME_TAKEN: name in taken}
    if s.run(tool, ["snap", "create", f"{s.spec(image)}@{name}"], call, refusals):
        image.add_snapshot(name)
    s.check(image)


def change_snapshot(s, tool, snapshot, verb, method, refusals):
    image = snapshot.image
    call = s.on(image, method, snapshot.name)
    return s.run(tool, ["snap", verb, s.spec(snapshot)], call, s.conflicts(tool, image) | refusals)


def remove_snapshot(s):
    if not (snapshot := s.pick(s.model.snapshots)):
        return False
    clones = s.model.clones(snapshot)
    clear_mostly(s, snapshot.image)
    s.close(handle for handle in s.handles if handle.view is snapshot)
    if change_snapshot(s, s.tool(), snapshot, "rm", "remove_snap", {Refusal.PROTECTED: snapshot.is_protected}):
        s.model.remove_snapshot(snapshot)
    s.check(snapshot.image, *clones)


def toggle_protection_of(s, tool, snapshot):
    verb = "unprotect" if snapshot.is_protected else "protect"
    refusals = {Refusal.CLONED: snapshot.is_protected and bool(s.model.clones(snapshot))}
    if change_snapshot(s, tool, snapshot, verb, f"{verb}_snap", refusals):
        snapshot.is_protected = not snapshot.is_protected


def toggle_protection(s):
    protected = [snapshot for snapshot in s.model.snapshots if snapshot.is_protected]
    if not (snapshot := s.pick(protected if protected and s.chance(0.6) else s.model.snapshots)):
        return False
    clear_mostly(s, snapshot.image)
    toggle_protection_of(s, s.tool(), snapshot)
    s.check(snapshot.image)


def purge_image(s, tool, image):
    s.close(s.handles_of(image))
    for snapshot in image.user_snapshots:
        if snapshot.is_protected:
            toggle_protection_of(s, tool, snapshot)
    if any(snapshot.is_protected for snapshot in image.user_snapshots):
        return
    if s.run(tool, ["snap", "purge", s.spec(image)], refusals=s.by_blocks(tool, image)):
        for snapshot in image.user_snapshots:
            s.model.remove_snapshot(snapshot)


def purge(s):
    if not (image := s.pick([image for image in s.model.live if image.snapshots])):
        return False
    purge_image(s, s.one_of("rbd", "nacre"), image)
    s.check(image)


def rename_snapshot(s):
    if not (snapshot := s.pick(s.model.snapshots)):
        return False
    image, tool, name = snapshot.image, s.tool(), s.new_name("s")
    clear_mostly(s, image)
    words = ["snap", "rename", s.spec(snapshot), f"{s.spec(image)}@{name}"]
    if s.run(tool, words, s.on(image, "rename_snap", snapshot.name, name), s.conflicts(tool, image)):
        snapshot.name = name
    s.check(image)


def has_lost_parent(s, image):
    """Real Ceph keeps the parent in a rollback."""
    return bool(s.cluster) and "parent" not in s.programs["nacre"].json("info", s.spec(image))


def restore_content(s, tool, snapshot):
    image = snapshot.image
    image.data = bytearray(snapshot.data)
    # Nacre also restores the parent, or its absence. For librbd, an OSD removes a parent that would show through a hole
    # in the snapshot. The model does not know which objects exist, so it asks. The data is compared in both cases.
    if tool == "nacre" or image.parent and not snapshot.parent and has_lost_parent(s, image):
        image.parent = snapshot.parent
        s.model.release()


def rollback(s):
    if not (snapshot := s.pick(s.model.snapshots)):
        return False
    image = snapshot.image
    tool = tool_for_data(s, image)
    clear_mostly(s, image)
    if change_snapshot(s, tool, snapshot, "rollback", "rollback_to_snap", may_be_open(s, image)):
        restore_content(s, tool, snapshot)
    s.check(image)


# Removing images


def remove_image(s, tool, image):
    s.close(handle for handle in s.handles_of(image) if handle.view is not image)
    refusals = s.model.obstacles_to_removal(image) | s.by_blocks(tool, image)
    refusals[Refusal.WATCHED] = bool(s.handles_of(image))
    parents = [parent.image for parent in image.parents]
    if s.run(tool, ["rm", s.spec(image)], lambda: library.remove(s.io, image.name), refusals):
        s.model.remove(image)
    s.check(image, *parents)


def remove(s):
    if len(s.model.live) < 3:
        return False
    image = s.pick(s.model.live)
    clear_mostly(s, image)
    if image.user_snapshots and s.chance(0.7):
        purge_image(s, s.one_of("rbd", "nacre"), image)
    remove_image(s, s.tool(), image)


def remove_parent(s):
    """Flattens all clones of an image, and removes it."""
    parents = [image for image in s.model.live if any(s.model.clones(snapshot) for snapshot in image.snapshots)]
    if not (parent := s.pick(parents)):
        return False
    clones = [image for image in s.model.live if any(each.image is parent for each in image.parents)]
    for image in clones:
        s.close(s.handles_of(image))
        if image.parent:
            flatten_image(s, s.tool(), image)
    purge_image(s, s.one_of("rbd", "nacre"), parent)
    if len(s.model.live) > 1:
        remove_image(s, s.tool(), parent)
    s.check(*clones)


def move_to_trash(s):
    if len(s.model.live) < 3 or len(s.model.trashed) > 1:
        return False
    image, tool = s.pick(s.model.live), s.tool()
    # Client 16 moves a member of a group to the trash, in Ceph too.
    if image in s.model.members:
        tool = "nacre"
    s.close(handle for handle in s.handles_of(image) if handle.view is not image)
    clear_mostly(s, image)
    refusals = may_be_open(s, image) | s.by_blocks(tool, image) | {Refusal.IN_GROUP: image in s.model.members}
    if s.run(tool, ["trash", "mv", s.spec(image)], lambda: library.trash_move(s.io, image.name, 0), refusals):
        s.close(s.handles_of(image))
        (image.trash_id,) = [each["id"] for each in library.trash_list(s.io) if each["name"] == image.name]
    s.check(image)


def restore_image(s, tool, image):
    name = image.name if s.chance(0.5) else s.new_name("i")
    words = ["trash", "restore", "--image", name, s.spec(image.trash_id)]
    if s.run(tool, words, lambda: library.trash_restore(s.io, image.trash_id, name), s.by_blocks(tool, image)):
        image.name, image.trash_id = name, None
    s.check(image)


def restore_from_trash(s):
    if not (image := s.pick(s.model.trashed)):
        return False
    restore_image(s, s.tool(), image)


def remove_from_trash(s):
    if not (image := s.pick(s.model.trashed)):
        return False
    tool = s.tool()
    refusals = s.model.obstacles_to_removal(image) | s.by_blocks(tool, image)
    if s.run(
        tool, ["trash", "rm", s.spec(image.trash_id)], lambda: library.trash_remove(s.io, image.trash_id), refusals
    ):
        s.model.remove(image)
    s.check()


# Groups


def group_conflicts(s, images):
    for image in images:
        clear_mostly(s, image)
    return {Refusal.CEPH_WRITES: any(s.writers(image, "librbd") for image in images)}


def join_group(s):
    image = s.pick([image for image in s.model.live if image not in s.model.members])
    if "groups" in s.left_out or not image or s.model.group_snapshots or len(s.model.members) > 2:
        return False
    s.close(s.writers(image, "librbd"))
    if not s.model.members:
        s.run("nacre", ["group", "create", s.spec(GROUP)])
    s.run("nacre", ["group", "image", "add", s.spec(GROUP), s.spec(image)])
    s.model.members.append(image)
    s.check(image)


def create_group_snapshot(s):
    members, name = s.model.members, s.new_name("g")
    if not members or len(s.model.group_snapshots) > 1:
        return False
    if s.run("nacre", ["group", "snap", "create", f"{s.spec(GROUP)}@{name}"], refusals=group_conflicts(s, members)):
        s.model.group_snapshots[name] = [image.add_snapshot(name, "group") for image in members]
    s.check(*members)


def roll_group_back(s):
    if not (name := s.pick(list(s.model.group_snapshots))):
        return False
    members = s.model.members
    refusals = group_conflicts(s, members) | {Refusal.OPEN: any(s.handles_of(image) for image in members)}
    if s.run("nacre", ["group", "snap", "rollback", f"{s.spec(GROUP)}@{name}"], refusals=refusals):
        for snapshot in s.model.group_snapshots[name]:
            restore_content(s, "nacre", snapshot)
    s.check(*members)


def remove_group_snapshot(s):
    if not (name := s.pick(list(s.model.group_snapshots))):
        return False
    members = s.model.members
    if s.run("nacre", ["group", "snap", "rm", f"{s.spec(GROUP)}@{name}"], refusals=group_conflicts(s, members)):
        for snapshot in s.model.group_snapshots.pop(name):
            s.model.remove_snapshot(snapshot)
    s.check(*members)


def dissolve_group(s):
    members, s.model.members = s.model.members, []
    for image in members:
        s.close(s.writers(image, "librbd"))
    s.run("nacre", ["group", "rm", s.spec(GROUP)])
    while s.model.group_snapshots:
        for snapshot in s.model.group_snapshots.popitem()[1]:
            s.model.remove_snapshot(snapshot)
    s.check(*members)


def remove_group(s):
    if not s.model.members or s.chance(0.5):
        return False
    dissolve_group(s)


# Advisory locks


def advisory_locks(s, tool, image):
    """The holders by the names of their locks."""

    def call():
        with s.opened(image, read_only=True) as handle:
            lockers = (handle.list_lockers() or {}).get("lockers", [])
        return [{"id": cookie, "locker": client} for client, cookie, _address in lockers]

    locks = s.ask(tool, ["lock", "ls", s.spec(image)], call)
    return {lock["id"]: lock["locker"] for lock in locks if not lock["id"].startswith("auto ")}


def unlock(s, image):
    owner, name = image.advisory_lock
    # `lock rm` blocklists the holder, and the connection of librbd is still needed.
    tool = "librbd" if owner == "librbd" else s.one_of("rbd", "nacre")
    s.run(tool, ["lock", "rm", s.spec(image), name, advisory_locks(s, tool, image)[name]], s.on(image, "unlock", name))
    image.advisory_lock = None
    assert not advisory_locks(s, s.tool(), image)


def advisory_lock(s):
    if not (image := s.pick([image for image in s.model.live if not image.needs_blocks])):
        return False
    if image.advisory_lock and s.chance(0.7):
        return unlock(s, image)
    # In Ceph, an advisory lock and the exclusive lock exclude each other.
    if image.has_lock:
        s.close(s.handles_of(image))
    tool, name = s.tool(), s.new_name("lock")
    refusals = {Refusal.LOCKED: bool(image.advisory_lock)}
    if s.run(tool, ["lock", "add", s.spec(image), name], s.on(image, "lock_exclusive", name), refusals):
        image.advisory_lock = tool, name
    assert list(advisory_locks(s, s.tool(), image)) == [image.advisory_lock[1]]
    if image.has_lock:
        unlock(s, image)


def audit(s):
    s.check_names(s.tool())
    s.audit(s.pick(s.model.live))


def remove_everything(s):
    """Audits all images, and removes them. Clones are younger than their parents."""
    s.close(s.handles)
    if s.model.members:
        dissolve_group(s)
    for image in s.model.trashed:
        restore_image(s, "nacre" if image.needs_blocks else s.tool(), image)
    for image in s.model.images:
        s.audit(image)
    for image in s.model.images[::-1]:
        tool = "nacre" if image.needs_blocks else s.one_of("rbd", "nacre")
        if image.user_snapshots:
            purge_image(s, tool, image)
        remove_image(s, tool, image)
    assert not s.model.images
    s.check_nothing_is_left()


# How often each command is in the deck.
WEIGHTS = {
    create: 2,
    clone: 5,
    copy: 1,
    deep_copy: 1,
    diff: 3,
    export_and_import_diff: 1,
    resize: 4,
    flatten: 2,
    sparsify: 1,
    toggle_lock_feature: 1,
    rename: 1,
    create_snapshot: 8,
    remove_snapshot: 2,
    toggle_protection: 1,
    purge: 1,
    rename_snapshot: 1,
    rollback: 3,
    remove: 4,
    remove_parent: 1,
    move_to_trash: 2,
    restore_from_trash: 1,
    remove_from_trash: 1,
    join_group: 2,
    create_group_snapshot: 1,
    roll_group_back: 1,
    remove_group_snapshot: 1,
    remove_group: 1,
    advisory_lock: 2,
    audit: 1,
}
