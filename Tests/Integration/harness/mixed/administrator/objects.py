"""Steps of `nacre rados`, in a pool without images."""

import copy
from dataclasses import dataclass, field

import rados

from ..model import assert_equal
from .drawing import Deck
from .files import File, is_of

POOL = "objects"
NAMES = ("x", "y")
KEYS = ("k", "l")

deck = Deck()


@dataclass
class Object:
    data: bytes = b""
    attributes: dict = field(default_factory=dict)
    omap: dict = field(default_factory=dict)


class Objects(dict):
    """What the pool must contain, by name."""

    def __init__(self, connection):
        self.io = connection.open_ioctx(POOL)

    def made(self, name):
        return self.setdefault(name, Object())

    def check(self):
        assert sorted(each.key for each in self.io.list_objects()) == sorted(self)
        for name, expected in self.items():
            assert_equal(f"the object {name}", self.io.read(name, len(expected.data) + 1), expected.data)
            attributes = {key: value for key, value in self.io.get_xattrs(name) if not key.startswith("lock.")}
            with rados.ReadOpCtx() as operation:
                omap, _ = self.io.get_omap_vals(operation, "", "", len(KEYS) + 1)
                self.io.operate_read_op(operation, name)
                assert (attributes, dict(omap)) == (expected.attributes, expected.omap), f"the object {name}"


def some_object(a):
    """A name, and its object or None."""
    name = a.mostly(a.objects, NAMES)
    return name, a.objects.get(name)


def run(a, *arguments, **options):
    return a.run("--pool", POOL, *arguments, **options)


@deck.add("rados put", "rados append")
def put(a):
    name, (path, file) = a.pick(*NAMES), a.files.source("raw", "(new file)")
    is_put = a.command == "rados put"
    if run(a, name, path, succeeds=bool(file), is_repeatable=is_put):
        a.objects.made(name).data = (b"" if is_put else a.objects.made(name).data) + file.data


@deck.add("rados get")
def get(a):
    (name, found), path = some_object(a), a.files.destination()
    if run(a, name, path, succeeds=bool(found), is_repeatable=True):
        a.files[path] = File("raw", found.data)


@deck.add("rados truncate")
def truncate(a):
    """As in Ceph, this creates no object."""
    (name, found), size = some_object(a), a.pick(0, 100, 70_000)
    run(a, name, size, succeeds=True)
    if found:
        found.data = found.data[:size].ljust(size, b"\0")


@deck.add("rados create", "rados touch")
def create(a):
    name = a.pick(*NAMES)
    if run(a, name, succeeds=a.command == "rados touch" or name not in a.objects):
        a.objects.made(name)


@deck.add("rados rm")
def remove(a):
    name, found = some_object(a)
    if run(a, name, succeeds=bool(found), is_repeatable=True):
        del a.objects[name]


@deck.add("rados cp")
def copy_object(a):
    (name, found), other = some_object(a), a.pick(*NAMES)
    if run(a, name, other, succeeds=bool(found) and name != other, is_repeatable=True):
        a.objects[other] = copy.deepcopy(found)


def entries(a, found):
    """The attributes or the map, whichever the command is about."""
    return {} if not found else found.attributes if "xattr" in a.command else found.omap


@deck.add("rados setxattr", "rados setomapval")
def set_entry(a):
    name, key, value = some_object(a)[0], a.pick(*KEYS), f"value{a.step}"
    run(a, name, key, value, succeeds=True)
    entries(a, a.objects.made(name))[key] = value.encode()


@deck.add("rados getxattr", "rados getomapval")
def get_entry(a):
    name, found = some_object(a)
    key = a.mostly(entries(a, found), KEYS)
    if run(a, name, key, succeeds=key in entries(a, found)):
        assert entries(a, found)[key] in a.output


@deck.add("rados rmxattr", "rados rmomapkey")
def remove_entry(a):
    (name, found), key = some_object(a), a.pick(*KEYS)
    if run(a, name, key, succeeds=key in entries(a, found) or None):
        entries(a, found).pop(key, None)


@deck.add("rados clearomap")
def clear_map(a):
    name, found = some_object(a)
    if run(a, name, succeeds=bool(found)):
        found.omap.clear()


@deck.add("rados stat", "rados listxattr", "rados listomapkeys", "rados listomapvals", "rados listsnaps")
@deck.add("rados listwatchers", "rados lock list")
def show_object(a):
    name, found = some_object(a)
    run(a, name, succeeds=bool(found))


@deck.add("rados notify")
def notify(a):
    name, found = some_object(a)
    run(a, name, "hello", succeeds=bool(found))


@deck.add("rados watch")
def watch(a):
    a.run_until_stopped("--pool", POOL, some_object(a)[0])


@deck.add("rados set-alloc-hint")
def hint(a):
    """As in Ceph, this creates the object."""
    name = some_object(a)[0]
    run(a, name, 4096, 4096, succeeds=True)
    a.objects.made(name)


@deck.add("rados exec")
def call(a):
    run(a, some_object(a)[0], *a.pick(("lock", "list_locks"), ("rbd", "get_size"), ("none", "none")))


@deck.add("rados lock get")
def lock(a):
    name = some_object(a)[0]
    if run(a, name, a.pick(*KEYS), succeeds=name not in a.objects or None):
        a.objects.made(name)


@deck.add("rados lock info")
def show_lock(a):
    run(a, some_object(a)[0], a.pick(*KEYS))


@deck.add("rados lock break")
def break_lock(a):
    (name, found), key = some_object(a), a.pick(*KEYS)
    holders = a.nacre.json("rados", "--pool", POOL, "lock", "info", name, key)["lockers"] if found else []
    run(a, name, key, holders[0]["name"] if holders else "client.1", succeeds=bool(holders))


@deck.add("rados ls")
def list_objects(a):
    run(a, succeeds=True)
    assert sorted(a.output.decode().split()) == sorted(a.objects)


@deck.add("rados df", "rados lssnap")
def show_pool(a):
    run(a, succeeds=True)


@deck.add("rados lspools")
def list_pools(a):
    a.run(succeeds=True)


@deck.add("rados list-inconsistent-pg")
def list_inconsistent_groups(a):
    a.run(POOL, succeeds=True)
    assert a.output.strip() == b"[]"


@deck.add("rados list-inconsistent-obj")
def list_inconsistent_objects(a):
    a.run(a.pick("1.0", "2.1", "9.0"))


@deck.add("rados purge")
def purge(a):
    is_sure = a.chance(0.7)
    if a.run(POOL, *["--yes-i-really-really-mean-it"] * is_sure, succeeds=is_sure, is_repeatable=True):
        a.objects.clear()


@deck.add("rados export")
def export(a):
    path = a.files.destination()
    if run(a, path, succeeds=True, is_repeatable=True):
        a.files.adopt(path, "objects", copy.deepcopy(dict(a.objects)))


@deck.add("rados import")
def import_objects(a):
    path, file = a.files.source("objects", "rados export")
    if run(a, path, succeeds=is_of(file, "objects"), is_repeatable=True):
        a.objects.update(copy.deepcopy(file.meaning))


# Benchmarks share the pool of the busy image, and must leave its objects alone.


@deck.add("rados bench")
def bench(a):
    mode = a.pick(("write", "-b", 4096), ("write", "-b", 4096, "--no-cleanup"), ("seq",), ("rand",))
    a.run("--pool", "rbd", 1, *mode, "-t", 1, succeeds=mode[0] == "write" or None, is_repeatable=True)


@deck.add("rados cleanup")
def clean_up(a):
    a.run("--pool", "rbd")
