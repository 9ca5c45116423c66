"""Calls whose wrong results would look plausible."""

import contextlib
import os
import sqlite3
import sys
from decimal import Decimal

import pytest
from harness.commands import Command
from harness.disks import MIB
from harness.processes import wait_until

pytestmark = pytest.mark.soak("file-clients")


def test_write_fails_if_the_osds_would_refuse_it(files):
    other, _ = files.mount()
    grants = {"reads": "allow r tag cephfs data=files", "elsewhere": "allow rw namespace=x tag cephfs data=files"}
    for user, grant in grants.items():
        files.create_key(user, "mon", "allow r", "mds", "allow rw", "osd", grant)
        path, _ = files.mount(user=user, buffers=True)
        assert "not permitted" in Command(files.workspace, "cp").refused(__file__, path / user)
        assert (other / user).read_bytes() == b""


INSERT = """
import sqlite3, sys
for number in range(15):
    database = sqlite3.connect(sys.argv[1], timeout=600, isolation_level=None)
    database.execute("insert into rows values (?)", [number])
    database.close()
"""


def test_database_on_two_mounts_keeps_all_commits(files, pytestconfig):
    mounts = files.mount()[0], files.mount()[0]
    for step in range(pytestconfig.getoption("steps") or 2):
        names = [f"{step}.{number}" for number in range(3)]
        for name in names:
            with contextlib.closing(sqlite3.connect(mounts[0] / name)) as database:
                database.execute("create table rows (number)")
        for writer in [files.python("writer", INSERT, path / name) for name in names for path in mounts]:
            assert writer.wait() == 0
        for name in names:
            with contextlib.closing(sqlite3.connect(mounts[1] / name)) as database:
                assert database.execute("select count(*) from rows").fetchone() == (30,)


# Python's binding lacks these calls. It prints the error of the lookup, or the content of a file.
BY_NUMBER = """
import errno, sys
from ctypes import *
class Number(Structure):
    _fields_ = [("inode", c_uint64), ("snap", c_uint64)]
ceph, mount, inode, file = CDLL("libcephfs.so.2"), c_void_p(), c_void_p(), c_void_p()
ceph.ceph_mount_perms.restype = c_void_p
user, root = sys.argv[1].encode(), sys.argv[2].encode()
assert ceph.ceph_create(byref(mount), user) == ceph.ceph_conf_read_file(mount, None) == 0
assert ceph.ceph_conf_set(mount, b"keyring", user + b".keyring") == ceph.ceph_mount(mount, root) == 0
if status := ceph.ceph_ll_lookup_vino(mount, Number(*map(int, sys.argv[3:])), byref(inode)):
    print(errno.errorcode[-status])
else:
    assert ceph.ceph_ll_open(mount, inode, 0, byref(file), c_void_p(ceph.ceph_mount_perms(mount))) == 0
    data = create_string_buffer(100)
    assert ceph.ceph_ll_read(mount, file, c_int64(0), c_uint64(99), data) >= 0
    print(data.value.decode())
    ceph.ceph_ll_close(mount, file)
ceph.ceph_unmount(mount)
"""


@pytest.mark.parametrize("rank", [0, 1])
def test_files_of_a_snapshot_are_found_by_number(files, rank):
    if rank:
        files.add_rank()
    files.create_tree("/tree", rank=rank)
    path, _ = files.mount()
    (path / "else").mkdir()
    for user, root in ("all", "/"), ("tree", "/tree"), ("else", "/else"):
        files.authorize(user, root, "rw")
    for name in "changed", "removed":
        (path / "tree" / name).write_text("old")
    (path / "tree/.snap/s").mkdir()
    for name in "changed", "later":
        (path / "tree" / name).write_text("newer")
    with files.library() as client:
        numbers = {name: client.stat(f"/tree/{name}").st_ino for name in ("changed", "removed", "later")}
        snap = client.stat("/tree/.snap/s/changed").st_dev
    (path / "tree/removed").unlink()

    def read(name, user="all", root="/"):
        return files.clients.run(sys.executable, "-c", BY_NUMBER, user, root, numbers[name], snap).strip()

    assert read("changed") == read("changed", "tree", "/tree") == read("removed") == "old"
    if files.is_nacre:
        assert read("changed", "else", "/else") == "EACCES"
        assert read("later") == "ESTALE"
        (path / "tree/.snap/s").rmdir()
        assert read("changed") == "ESTALE"


def test_files_with_hard_links_are_found_by_number(files):
    with files.library() as client:
        client.mkdir("/web", 0o755)
        for name in "/web/f", "/web/c":
            client.write(client.open(name, "w", 0o644), name.encode(), 0)
        client.link("/web/f", "/web/g")
        client.unlink("/web/g")
        client.link("/web/c", "/outside")
        numbers = {name: client.stat(name).st_ino for name in ("/web/f", "/web/c")}
    files.authorize("web", "/web", "rw")
    for name, number in numbers.items():
        assert files.clients.run(sys.executable, "-c", BY_NUMBER, "web", "/web", number, 2**64 - 2).strip() == name


def test_recursive_time_follows_a_change_far_below(files):
    files.create_tree("/d")
    (writer, _), (backup, _) = files.mount(), files.mount()
    (writer / "d/x/y/z").mkdir(parents=True)

    def oldest():
        paths = [mount / name for mount in (writer, backup) for name in ("", "d", "d/x")]
        return min(Decimal(os.getxattr(path, "ceph.dir.rctime").decode()) for path in paths) * 10**9

    for text in "created", "changed":
        oldest()
        (writer / "d/x/y/z/f").write_text(text)
        changed = (backup / "d/x/y/z/f").stat().st_ctime_ns
        wait_until("all directories above show it", lambda changed=changed: oldest() >= changed)


def test_truncating_a_sparse_file_costs_what_it_has(files):
    # One request for each possible object would take longer than a command may. Ceph sends those.
    far = 15 << 40 if files.is_nacre else 8 << 30
    run = Command(files.workspace)
    for name, options in ("plain", []), ("isolated", ["--namespace-isolated"]):
        files.fs("subvolume", "create", "files", name, *options)
        path, _ = files.mount(files.path_of(name))
        offsets = 0, 5 * MIB, 9 * MIB, far
        with open(path / "cut", "w+b") as cut, open(path / "kept", "w+b") as kept:
            for offset in offsets:
                for file in cut, kept:
                    os.pwrite(file.fileno(), b"x", offset)
            files.fs("subvolume", "snapshot", "create", "files", name, "s")
            cut.truncate(6 * MIB)
            run("dd", "if=/dev/zero", f"of={cut.name}", "bs=1", "count=1", f"seek={far + 1}", "conv=notrunc,fsync")
            (snapshot,) = (path / ".snap").iterdir()
            with open(snapshot / "cut", "rb") as former:
                for file, expected in (cut, b"xx\0\0"), (kept, b"xxxx"), (former, b"xxxx"):
                    assert b"".join(os.pread(file.fileno(), 1, offset) for offset in offsets) == expected
    files.check()
