"""Compound operations of librados as data, which any cluster can be asked to run.

An operation is a tuple of a name and arguments. `Batch` has a method for each name. The method adds the operation, and
may return a function that gives its result and output after the request.
"""

import ctypes
from ctypes import byref, c_char_p, c_int, c_long, c_size_t, c_ubyte, c_uint64, c_void_p
from dataclasses import dataclass

from .native import checked, librados, wide

HEAD = 2**64 - 2
UNSET = 12345
librados.rados_create_write_op.restype = librados.rados_create_read_op.restype = c_void_p
librados.rados_get_last_version.restype = c_uint64
librados.rados_list_lockers.restype = c_long


@dataclass(frozen=True)
class Request:
    """`kind` is "read" or "write". Each of `operations` is a pair of an operation and its flags."""

    kind: str
    operations: tuple
    flags: int = 0
    # The index of the snapshot that is read.
    snapshot: int | None = None

    def __str__(self):
        def shown(value):
            return f"{value[:4]!r}*{len(value)}" if isinstance(value, bytes) and len(value) > 16 else repr(value)

        parts = [
            f"{name}({', '.join(map(shown, arguments))}){f' flags={flags:#x}' * bool(flags)}"
            for (name, *arguments), flags in self.operations
        ]
        place = "" if self.snapshot is None else f" at snapshot {self.snapshot}"
        return f"{self.kind}{place} [{'; '.join(parts)}]{f' flags={self.flags:#x}' * bool(self.flags)}"


def strings(values):
    return (c_char_p * len(values))(*values)


def lengths(values):
    return (c_size_t * len(values))(*map(len, values))


def omap_entries(iterator):
    key, value, key_length, length = c_void_p(), c_void_p(), c_size_t(), c_size_t()
    entries = []
    for _ in range(librados.rados_omap_iter_size(iterator)):
        checked(librados.rados_omap_get_next2(iterator, *map(byref, (key, value, key_length, length))))
        entries.append((ctypes.string_at(key, key_length.value), ctypes.string_at(value, length.value)))
    librados.rados_omap_get_end(iterator)
    return entries


class Batch:
    def __init__(self, kind, version):
        self.kind, self.version = kind, version
        self.handle = c_void_p(getattr(librados, f"rados_create_{kind}_op")())

    def add(self, name, *arguments):
        getattr(librados, f"rados_{self.kind}_op_{name}")(self.handle, *arguments)

    def add_with_result(self, name, *arguments, output=lambda: None):
        result = c_int(UNSET)
        self.add(name, *arguments, byref(result))
        return lambda: (result.value, output())

    # Both kinds

    def assert_exists(self):
        self.add("assert_exists")

    def assert_version(self, difference):
        """Clusters number versions differently, so the argument is relative to the object's version."""
        self.add("assert_version", *wide(max(0, self.version() + difference)))

    def cmpext(self, offset, data):
        return self.add_with_result("cmpext", data, *wide(len(data), offset))

    def cmpxattr(self, name, operator, value):
        self.add("cmpxattr", name, operator, value, *wide(len(value)))

    def omap_cmp(self, key, operator, value):
        return self.add_with_result("omap_cmp2", key, operator, value, *wide(len(key), len(value)))

    def call(self, group, method, data):
        if self.kind == "write":
            return self.add_with_result("exec", group, method, data, *wide(len(data)))
        buffer, used = ctypes.create_string_buffer(4096), c_size_t()
        arguments = (group, method, data, *wide(len(data)), buffer, *wide(4096), byref(used))
        return self.add_with_result("exec_user_buf", *arguments, output=lambda: buffer.raw[: used.value])

    # Writing

    def create(self, is_exclusive):
        self.add("create", int(is_exclusive), None)

    def write(self, offset, data):
        self.add("write", data, *wide(len(data), offset))

    def write_full(self, data):
        self.add("write_full", data, *wide(len(data)))

    def writesame(self, offset, length, data):
        self.add("writesame", data, *wide(len(data), length, offset))

    def append(self, data):
        self.add("append", data, *wide(len(data)))

    def remove(self):
        self.add("remove")

    def truncate(self, size):
        self.add("truncate", *wide(size))

    def zero(self, offset, length):
        self.add("zero", *wide(offset, length))

    def setxattr(self, name, value):
        self.add("setxattr", name, value, *wide(len(value)))

    def rmxattr(self, name):
        self.add("rmxattr", name)

    def omap_set(self, entries):
        keys, values = list(entries), list(entries.values())
        self.add("omap_set2", strings(keys), strings(values), lengths(keys), lengths(values), *wide(len(keys)))

    def omap_rm_keys(self, keys):
        self.add("omap_rm_keys2", strings(keys), lengths(keys), *wide(len(keys)))

    def omap_rm_range(self, first, end):
        self.add("omap_rm_range2", first, *wide(len(first)), end, *wide(len(end)))

    def omap_clear(self):
        self.add("omap_clear")

    def alloc_hint(self, object_size, write_size, flags):
        self.add("set_alloc_hint2", *wide(object_size, write_size), flags)

    # Reading

    def stat(self):
        size = c_uint64()
        return self.add_with_result("stat", byref(size), None, output=lambda: size.value)

    def read(self, offset, length):
        # The length 0 stands for the whole object.
        buffer, count = ctypes.create_string_buffer(length or 1 << 20), c_size_t()
        arguments = (*wide(offset, length), buffer, byref(count))
        return self.add_with_result("read", *arguments, output=lambda: ctypes.string_at(buffer, count.value))

    def checksum(self, algorithm, offset, length, chunk):
        start, buffer = b"\xff" * (8 if algorithm == 1 else 4), ctypes.create_string_buffer(1 << 16)
        arguments = (algorithm, start, *wide(len(start), offset, length, chunk), buffer, *wide(len(buffer)))
        return self.add_with_result("checksum", *arguments, output=lambda: buffer.raw.rstrip(b"\0"))

    def getxattrs(self):
        iterator = c_void_p()

        def attributes():
            name, value, length, found = c_char_p(), c_void_p(), c_size_t(), []
            while librados.rados_getxattrs_next(iterator, byref(name), byref(value), byref(length)) == 0 and name.value:
                # The stored form of a lock has times and addresses.
                if not name.value.startswith(b"lock."):
                    found.append((name.value, ctypes.string_at(value, length.value)))
            librados.rados_getxattrs_end(iterator)
            return found

        return self.add_with_result("getxattrs", byref(iterator), output=attributes)

    def _list_omap(self, name, *arguments):
        iterator, more = c_void_p(), c_ubyte()
        outputs = (byref(iterator), byref(more))
        return self.add_with_result(name, *arguments, *outputs, output=lambda: (omap_entries(iterator), more.value))

    def omap_get_vals(self, after, prefix, most):
        return self._list_omap("omap_get_vals2", after, prefix, *wide(most))

    def omap_get_keys(self, after, most):
        return self._list_omap("omap_get_keys2", after, *wide(most))

    def omap_get_vals_by_keys(self, keys):
        iterator = c_void_p()
        arguments = (strings(keys), *wide(len(keys)), lengths(keys), byref(iterator))
        return self.add_with_result("omap_get_vals_by_keys2", *arguments, output=lambda: omap_entries(iterator))


EVERYTHING = (("stat",), ("read", 0, 1 << 20), ("getxattrs",), ("omap_get_vals", b"", b"", 100))


class Subject:
    """One object of one cluster, with snapshots of its own. An action is a `Request`, or a method with arguments."""

    def __init__(self, connection, rados, name):
        self.io, self.rados, self.name = connection.io, rados, name.encode()
        self.snapshots = []
        self.removed = set()
        self._set_context()

    def _set_context(self):
        ids = [each for each in reversed(self.snapshots) if each not in self.removed]
        newest = wide(max(self.snapshots, default=0))
        array = (c_uint64 * len(ids))(*ids)
        checked(librados.rados_ioctx_selfmanaged_snap_set_write_ctx(self.io, *newest, array, len(ids)))

    def _snapshot(self, index):
        """A snapshot that exists, or None."""
        ids = [each for each in self.snapshots if each not in self.removed]
        return ids[index % len(ids)] if ids and index is not None else None

    def _version(self):
        exists = librados.rados_stat(self.io, self.name, None, None) == 0
        # Ceph keeps the version of a removed object that has snapshots. So use one that is too high in both.
        return librados.rados_get_last_version(self.io) if exists else 1 << 40

    def act(self, action):
        """Returns the overall result, and the results of the operations."""
        if isinstance(action, Request):
            return self._operate(action, self.name)
        return getattr(self, action[0])(*action[1:]), []

    def _operate(self, request, name):
        librados.rados_ioctx_snap_set_read(self.io, *wide(self._snapshot(request.snapshot) or HEAD))
        batch, outputs = Batch(request.kind, self._version), []
        for (method, *arguments), flags in request.operations:
            outputs.append(getattr(batch, method)(*arguments))
            if flags:
                batch.add("set_flags", flags)
        time = [None] if request.kind == "write" else []
        operate = getattr(librados, f"rados_{request.kind}_op_operate")
        result = operate(batch.handle, self.io, name, *time, request.flags)
        results = [output and output() for output in outputs]
        getattr(librados, f"rados_release_{request.kind}_op")(batch.handle)
        librados.rados_ioctx_snap_set_read(self.io, *wide(HEAD))
        return result, results

    def _content(self, name, snapshot=None):
        result, outputs = self._operate(Request("read", tuple((each, 0) for each in EVERYTHING), 0, snapshot), name)
        if result < 0:
            return {"existence": result}
        size, data, attributes, (omap, _) = (output for _, output in outputs)
        return {"existence": 0, "size": size, "data": data, "attributes": attributes, "omap": omap}

    def state(self):
        """All that can be read of the object and its snapshots."""
        lockers = self.lockers()
        state = self._content(self.name) | {"lockers": lockers if isinstance(lockers, tuple) else None}
        for index in range(len(self.snapshots) - len(self.removed)):
            state |= {f"{part} of snapshot {index}": value for part, value in self._content(self.name, index).items()}
        return state

    def snapshot(self):
        snapshot = c_uint64()
        checked(librados.rados_ioctx_selfmanaged_snap_create(self.io, byref(snapshot)))
        self.snapshots.append(snapshot.value)
        self._set_context()
        return 0

    def remove_snapshot(self, index):
        if not (snapshot := self._snapshot(index)):
            return 0
        self.removed.add(snapshot)
        self._set_context()
        return librados.rados_ioctx_selfmanaged_snap_remove(self.io, *wide(snapshot))

    def rollback(self, index):
        snapshot = self._snapshot(index)
        return librados.rados_ioctx_selfmanaged_snap_rollback(self.io, self.name, *wide(snapshot)) if snapshot else 0

    def lock(self, cookie, tag, flags):
        """A lock with a tag is shared."""
        if tag is None:
            return librados.rados_lock_exclusive(self.io, self.name, b"lock", cookie, b"", None, flags)
        return librados.rados_lock_shared(self.io, self.name, b"lock", cookie, tag, b"", None, flags)

    def unlock(self, cookie):
        return librados.rados_unlock(self.io, self.name, b"lock", cookie)

    def _lockers(self):
        exclusive = c_int()
        buffers = [(ctypes.create_string_buffer(1024), c_size_t(1024)) for _ in range(4)]
        outputs = [argument for buffer, length in buffers for argument in (buffer, byref(length))]
        count = librados.rados_list_lockers(self.io, self.name, b"lock", byref(exclusive), *outputs)
        return count, exclusive.value, *(buffer.raw[: length.value].split(b"\0") for buffer, length in buffers)

    def lockers(self):
        count, exclusive, tag, _, cookies, _ = self._lockers()
        return (count, exclusive, tag[0], cookies[:count]) if count > 0 else count

    def break_lock(self, cookie):
        client = self._lockers()[3][0] or b"client.1"
        return librados.rados_break_lock(self.io, self.name, b"lock", client, cookie)

    def getxattr(self, name):
        buffer = ctypes.create_string_buffer(4096)
        result = librados.rados_getxattr(self.io, self.name, name, buffer, *wide(len(buffer)))
        return result if result < 0 else (result, buffer.raw[:result])

    def copy(self):
        """`rados cp`, which lets the OSD copy. Returns its status, and the copy."""
        target = self.name + b".copy"
        status = self.rados.attempt("cp", self.name.decode(), target.decode()).returncode
        return status, self._content(target)
