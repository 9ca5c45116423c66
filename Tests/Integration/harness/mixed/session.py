"""The clients of a walk: it runs their commands, judges refusals, and compares images with the model."""

import collections
import contextlib
import itertools
import json
import random
import time
from errno import EBUSY, errorcode

import rados
import rbd

from ..native import Connection
from ..processes import TIMEOUT, wait_until
from .handles import LibrbdHandle, NBDHandle
from .model import Model, Refusal, assert_equal

# Each write reaches the OSDs before it returns, and a discard zeroes exactly its range.
SETTINGS = "rbd_cache = false\nrbd_skip_partial_discard = false\nrbd_default_clone_format = 2\n"
# Seconds in which a gateway may still hold an image whose client has disconnected.
GATEWAY_DELAY = 3


class Session:
    """`cluster` is None for a real Ceph. The tools are "librbd" (the module for Python), "rbd" and "nacre"."""

    def __init__(self, workspace, ceph, cluster, pool, seed, left_out):
        self.workspace, self.cluster, self.pool = workspace, cluster, pool
        self.random = random.Random(seed)
        self.left_out = set(left_out) | (set() if cluster else {"nacre", "nbd", "kill", "by-blocks", "groups"})
        # The sizes of objects, as powers of two.
        self.orders = (12, 13, 14, 14, 15, 16)
        self.model = Model()
        self.handles = []
        self.numbers = itertools.count(1)
        self.counts = collections.Counter()
        self.step = 0
        self.last_disconnect = 0
        self.log = workspace.logs / "steps.txt"
        self.log_file = workspace.enter_context(self.log.open("w", buffering=1))

        with ceph.conf.open("a") as conf:
            conf.write(f"[client]\n{SETTINGS}")
        self.programs = {"rbd": ceph.rbd, "nacre": cluster and cluster.rbd}
        self.rados = rados.Rados(conffile=str(ceph.conf), rados_id="admin")
        self.rados.connect(TIMEOUT)
        self.io = self.rados.open_ioctx(pool)
        self.connections = [Connection(ceph.conf, pool) for _ in range(2)]

    def disconnect(self):
        for connection in self.connections:
            connection.close()
        self.io.close()
        self.rados.shutdown()

    def note(self, text):
        print(f"{self.step}: {text}", file=self.log_file)

    # Choices

    def chance(self, probability, trait=None):
        return self.random.random() < probability and trait not in self.left_out

    def pick(self, choices):
        return self.random.choice(choices) if choices else None

    def one_of(self, *names):
        return self.pick([name for name in names if name not in self.left_out])

    def tool(self):
        return self.one_of("librbd", "librbd", "librbd", "rbd", "nacre", "nacre", "nacre")

    def new_name(self, prefix):
        return f"{prefix}{next(self.numbers)}"

    def spec(self, view):
        return f"{self.pool}/{view}"

    # Handles

    def connect(self, path, view, read_only=False):
        if path == "nbd":
            return NBDHandle(self.cluster.uri(self.spec(view)), view)
        return LibrbdHandle(self.pick(self.connections), view, read_only or view is not view.image)

    def open(self, path, view):
        self.note(f"open {view} with {path}")
        self.handles.append(self.connect(path, view))
        return self.handles[-1]

    def release(self, handle):
        handle.close()
        if handle.path == "nbd":
            self.last_disconnect = time.monotonic()

    def close(self, handles):
        for handle in list(handles):
            self.note(f"close {handle.view} with {handle.path}{', a writer' * handle.has_written}")
            self.handles.remove(handle)
            self.release(handle)

    def handles_of(self, image):
        return [handle for handle in self.handles if handle.view.image is image]

    def writers(self, image, path):
        """Without the exclusive lock, each of Ceph's clients that watches an image counts as a writer."""
        counts_anyway = path == "librbd" and not image.has_lock
        heads = [handle for handle in self.handles if handle.view is image and handle.path == path]
        return [handle for handle in heads if handle.has_written or counts_anyway]

    @contextlib.contextmanager
    def opened(self, image, **options):
        with rbd.Image(self.io, image.name, **options) as handle:
            yield handle

    def on(self, image, method, *arguments):
        """A call of librbd that opens the image, and closes it again."""

        def call():
            with self.opened(image) as handle:
                return getattr(handle, method)(*arguments)

        return call

    # Commands

    def by_blocks(self, tool, image):
        return {Refusal.BY_BLOCKS: tool not in ("nacre", "nbd") and image.needs_blocks}

    def conflicts(self, tool, image):
        """The reasons for which a tool may refuse to change an image."""
        if tool == "nacre":
            return {Refusal.CEPH_WRITES: bool(self.writers(image, "librbd"))}
        return {Refusal.NBD_WRITES: bool(self.writers(image, "nbd"))} | self.by_blocks(tool, image)

    def _attempt(self, tool, words, call):
        """Returns the error's number, and its text. The command's result is in `output`."""
        if tool in self.programs:
            result = self.programs[tool].attempt(*words, text=False)
            self.output = result.stdout
            return result.returncode, result.stderr.decode(errors="replace")[-600:].strip()
        try:
            self.output = call()
        except (OSError, rbd.Error) as error:
            return abs(getattr(error, "errno", None) or 255), str(error)
        return 0, ""

    def run(self, tool, words, call=None, refusals=None):
        """Runs `words` with a program, or `call` for a library. Returns False after an expected refusal."""
        __tracebackhide__ = True
        line = f"{tool}: {' '.join(map(str, words))}"
        self.note(line)
        reasons = [reason for reason, applies in (refusals or {}).items() if applies]
        while True:
            is_early = time.monotonic() < self.last_disconnect + GATEWAY_DELAY
            error, text = self._attempt(tool, words, call)
            reason = next((reason for reason in reasons if error in reason.errors), None)
            if reason or error != EBUSY or not is_early:
                break
            self.counts["repeated after a disconnect"] += 1
        if error == 0:
            certain = [reason.name for reason in reasons if reason.is_certain]
            assert not certain, f"{line}: succeeded in spite of {certain}"
            return True
        name = errorcode.get(error, error)
        assert reason, f"{line}: {name} is not expected here (only {[reason.name for reason in reasons]}): {text}"
        self.note(f"  refused with {name}: {reason.name}")
        self.counts[f"refused: {reason.name}"] += 1
        return False

    def ask(self, tool, words, call, refusals=None):
        """The JSON of a program, or what `call` returns. None after a refusal."""
        if not self.run(tool, [*words, "--format", "json"], call, refusals):
            return None
        return json.loads(self.output or "[]") if tool in self.programs else self.output

    # Comparisons

    def check_content(self, view, path=None):
        path = path or self.one_of("librbd", "nbd")

        def read():
            handle = self.connect(path, view, read_only=True)
            try:
                return handle.read(0, handle.size())
            finally:
                self.release(handle)

        if self.run(path, ["export", "--no-progress", self.spec(view), "-"], read, self.by_blocks(path, view.image)):
            assert_equal(f"{view} through {path}", self.output, view.data)
        else:
            self.check_content(view, self.one_of("nbd") or "nacre")

    def check_snapshot_list(self, image, tool):
        def call():
            with self.opened(image, read_only=True) as handle:
                users = [each for each in handle.list_snaps() if each["namespace"] == rbd.RBD_SNAP_NAMESPACE_TYPE_USER]
                return [each | {"protected": handle.is_protected_snap(each["name"])} for each in users]

        listed = self.ask(tool, ["snap", "ls", self.spec(image)], call, self.by_blocks(tool, image))
        if listed is not None:
            actual = [(each["name"], each["size"], each["protected"] in (True, "true")) for each in listed]
            assert actual == [(each.name, len(each.data), each.is_protected) for each in image.user_snapshots]

    def check_names(self, tool):
        library = rbd.RBD()
        names = self.ask(tool, ["ls", self.pool], lambda: library.list(self.io))
        assert sorted(names) == sorted(image.name for image in self.model.live)
        trash = self.ask(tool, ["trash", "ls", self.pool], lambda: list(library.trash_list(self.io)))
        assert {each["id"]: each["name"] for each in trash} == {each.trash_id: each.name for each in self.model.trashed}

    def check(self, *images):
        """What follows each command, whether it was refused or not."""
        self.check_names("librbd")
        for image in images:
            if image in self.model.live:
                self.check_snapshot_list(image, "librbd")
                for view in (image, *image.user_snapshots):
                    self.check_content(view)

    def audit(self, image):
        """Compares an image through all paths."""
        for path in ("librbd", "nbd", "rbd", "nacre"):
            if path not in self.left_out:
                is_cheap = path not in self.programs
                views = [image, *image.user_snapshots]
                for view in views if is_cheap else [self.pick(views)]:
                    self.check_content(view, path)
        self.check_snapshot_list(image, self.tool())

    def has_parent(self, view):
        if self.cluster:
            return bool(self.ask("nacre", ["info", self.spec(view)], None).get("parent"))
        snapshot = None if view is view.image else view.name
        with self.opened(view.image, snapshot=snapshot, read_only=True) as handle:
            try:
                return bool(handle.parent_id())
            except rbd.ImageNotFound:
                return False

    def check_nothing_is_left(self):
        def left():
            prefixes = ("rbd_data.", "rbd_header.", "rbd_id.")
            return [each.key for each in self.io.list_objects() if each.key.startswith(prefixes)]

        self.note(f"objects that are left: {left()}")
        wait_until("the objects of all images are removed", lambda: not left())
