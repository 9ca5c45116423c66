"""The usage and the quotas that clients see."""

import errno
import os

import pytest
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until

pytestmark = pytest.mark.soak("file-clients")


def totals(path):
    return tuple(int(os.getxattr(path, f"ceph.dir.{name}")) for name in ("rbytes", "rfiles", "rsubdirs"))


def test_recursive_totals_count_all_below_a_directory(files):
    files.create_tree("/tree")
    path, _ = files.mount()
    (path / "tree/x/y").mkdir(parents=True)
    for count, name in enumerate(["/tree/x/first", "/tree/x/y/second"], 1):
        # The unmount reports the size to the server.
        with files.library() as client:
            client.write(client.open(name, "w", 0o644), bytes(100), 0)
        wait_until("the file counts", lambda count=count: totals(path / "tree/x") == (100 * count, count, 2))
    wait_until("the root counts it too", lambda: totals(path) == (200, 2, 4))
    (path / "tree/.snap/s").mkdir()
    (path / "tree/x/y/second").unlink()
    wait_until("the removal counts", lambda: totals(path / "tree") == (100, 1, 3))
    # Ceph does not keep the totals of a snapshot.
    if files.is_nacre:
        assert totals(path / "tree/.snap/s/x") == (200, 2, 2)


@pytest.mark.parametrize("ranks", [1, 2])
def test_subvolumes_share_the_quota_of_their_group(files, ranks):
    if ranks > 1:
        files.add_rank()
    group, truncate = files.clients.ceph.extended("fs", "subvolumegroup"), Command(files.workspace, "truncate", "-s")
    group("create", "files", "team", f"--size={40 * MIB}")
    roots = []
    for name in "one", "two":
        files.fs("subvolume", "create", "files", name, "--group_name", "team")
        roots.append(files.fs("subvolume", "getpath", "files", name, "--group_name", "team").strip())
    file = files.mount(roots[1])[0] / "file"
    with files.library(roots[0]) as client:
        client.write(client.open("/file", "w", 0o644), b"x", 30 * MIB)

    def is_refused(size):
        error = truncate.attempt(size, file).stderr
        truncate(0, file)
        return "quota" in error

    wait_until("the file counts", lambda: group.json("info", "files", "team")["bytes_used"] > 30 * MIB)
    wait_until("the other subvolume has only the rest", lambda: is_refused(20 * MIB))
    wait_until("it can use the rest", lambda: not is_refused(5 * MIB))
    group.refused("resize", "files", "team", "--no-shrink", MIB, status=errno.EINVAL)
    files.fail_over()
    assert group.json("info", "files", "team")["bytes_quota"] == 40 * MIB
    group("resize", "files", "team", "--no-shrink", 80 * MIB)
    wait_until("the mount has the new quota", lambda: not is_refused(20 * MIB))
    files.check()


def test_subvolume_above_its_quota_is_cloned_and_resized(files):
    subvolume, data = files.fs.extended("subvolume"), random_bytes(9 * MIB)
    subvolume("create", "files", "source")
    with files.library(files.path_of("source")) as client:
        client.mkdir("/sub", 0o755)
        client.write(client.open("/sub/file", "w", 0o644), data, 0)
    subvolume("resize", "files", "source", 8 * MIB)
    subvolume("snapshot", "create", "files", "source", "s")
    files.clone("source", "s", "copy")
    path, _ = files.mount(files.path_of("copy") + "/sub")
    assert_same((path / "file").read_bytes(), data)

    def capacity():
        status = os.statvfs(path)
        return status.f_blocks * status.f_frsize

    assert capacity() == 8 * MIB
    assert "quota" in Command(files.workspace, "truncate").refused("-s", 9 * MIB, path / "second")
    subvolume("resize", "files", "copy", 40 * MIB)
    wait_until("the mount has the new quota", lambda: capacity() == 40 * MIB)
    (path / "second").write_bytes(data)


def test_one_attribute_sets_both_quotas(files):
    import cephfs  # The smoke tests run without it.

    files.fs("subvolume", "create", "files", "anna")
    with files.library() as client:
        root = files.path_of("anna")
        client.setxattr(root, "ceph.quota", b"max_bytes=100000000 max_files=100", 0)
        client.setxattr(root, "ceph.quota", b"max_files=50", 0)
        with pytest.raises(cephfs.InvalidValue):
            client.setxattr(root, "ceph.quota", b"max_bytes=1 max_files=many", 0)
        assert client.getxattr(root, "ceph.quota") == b"max_bytes=100000000 max_files=50"
