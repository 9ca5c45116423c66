"""Subvolumes are restored from their snapshots, under their own names."""

import errno
import os

import pytest
from harness.commands import Command
from harness.disks import MIB
from harness.processes import wait_until

pytestmark = pytest.mark.soak("file-clients")

TRASH = "/volumes/_nogroup/anna/.trash"


def write(files, text, user=None):
    with files.library(files.path_of("anna"), user) as client:
        client.write(client.open("/file", "w", 0o644), text.encode(), 0)


def read(files, user=None):
    with files.library(files.path_of("anna"), user) as client:
        return client.read(client.open("/file", "r"), 0, 100).decode()


def save(files, name, user=None):
    """Takes a snapshot in which the file has the snapshot's name as its content."""
    write(files, name, user)
    files.fs("subvolume", "snapshot", "create", "files", "anna", name)


def remove_but_retain_snapshots(files):
    files.fs("subvolume", "rm", "files", "anna", "--retain-snapshots")
    # Ceph refuses until it has purged the files.
    if not files.is_nacre:
        with files.library() as client:
            wait_until("it is purged", lambda: client.getxattr(TRASH, "ceph.dir.entries") == b"0")


def restore(files, name, user=None):
    remove_but_retain_snapshots(files)
    files.clone("anna", name, "anna")
    assert read(files, user) == name


def snapshots(files):
    return sorted(each["name"] for each in files.fs.json("subvolume", "snapshot", "ls", "files", "anna"))


def test_subvolume_is_restored_again_and_again(files):
    subvolume = files.fs.extended("subvolume")
    subvolume("create", "files", "anna", "--size", 1 << 24, "--mode", 750, "--uid", 7, "--gid", 8)
    save(files, "first")
    save(files, "second")
    subvolume.refused("snapshot", "clone", "files", "anna", "first", "anna", status=errno.EEXIST)
    restore(files, "first")
    subvolume.refused("rm", "files", "anna", status=errno.ENOTEMPTY)
    save(files, "third")
    files.fail_over()
    for name in "second", "third":
        restore(files, name)
    info = subvolume.json("info", "files", "anna")
    assert (info["bytes_quota"], info["mode"], info["uid"], info["gid"]) == (1 << 24, 0o40750, 7, 8)
    assert subvolume.json("ls", "files") == [{"name": "anna"}]
    assert snapshots(files) == ["first", "second", "third"]
    for name in snapshots(files):
        subvolume("snapshot", "rm", "files", "anna", name)
    assert read(files) == "third"
    subvolume("rm", "files", "anna")
    assert subvolume.json("ls", "files") == []
    files.check()


def test_subvolume_that_is_created_again_is_empty_and_keeps_its_snapshots(files):
    files.fs("subvolume", "create", "files", "anna")
    save(files, "first")
    remove_but_retain_snapshots(files)
    files.fs("subvolume", "create", "files", "anna")
    assert not os.listdir(files.mount(files.path_of("anna"))[0])
    assert snapshots(files) == ["first"]
    files.clone("anna", "first", "copy")
    assert (files.mount(files.path_of("copy"))[0] / "file").read_text() == "first"
    files.check()


def test_restoring_a_sparse_file_costs_what_it_has(files):
    # One request for each possible object would take too long for the test. Ceph even writes the holes.
    offsets = 0, 9 * MIB, 15 << 40 if files.is_nacre else 20 * MIB
    files.fs("subvolume", "create", "files", "anna", "--namespace-isolated")
    with files.library(files.path_of("anna")) as client:
        for offset in offsets:
            client.write(client.open("/sparse", os.O_WRONLY | os.O_CREAT, 0o644), b"x", offset)
    save(files, "first")
    # The write waits for the truncation. Then two of the objects exist only in the snapshot.
    with files.library(files.path_of("anna")) as client:
        client.write(client.open("/sparse", "w"), b"y", 0)
    restore(files, "first")
    with files.library(files.path_of("anna")) as client:
        file = client.open("/sparse", "r")
        assert [client.read(file, offset, 2) for offset in offsets] == [b"x\0", b"x\0", b"x"]


@pytest.mark.only_nacre("on Ceph, a restored subvolume has a new path")
def test_restored_subvolume_keeps_its_path_and_key_while_its_rank_is_removed(files):
    subvolume = files.fs.extended("subvolume")
    files.add_rank()
    with files.library() as client:
        client.mkdir("/home", 0o755)
    subvolume("create", "files", "anna", "--path", "/home/anna", "--namespace-isolated")
    assert subvolume.json("info", "files", "anna")["rank"] == 1
    files.authorize("anna", "/home/anna", "rw")
    for name in "first", "second":
        save(files, name, "anna")
        restore(files, "first", "anna")
    files.fs("set", "files", "max_mds", 1)
    wait_until("the rank is gone", lambda: "2 up:standby" in files.cluster.nacre("mds", "stat"))
    assert snapshots(files) == ["first", "second"]
    top, _ = files.mount()
    assert (top / "home/anna/file").read_text() == "first"
    restore(files, "second", "anna")
    files.clone("anna", "first", "copy", "--path", "/home/copy")
    assert [(top / "home" / name / "file").read_text() for name in ("anna", "copy")] == ["second", "first"]
    files.check()
    for name in snapshots(files):
        subvolume("snapshot", "rm", "files", "anna", name)
    for name in "anna", "copy":
        subvolume("rm", "files", name)
    assert not os.listdir(top / "home")
    Command(files.workspace, "umount")(top)
    wait_until("the objects are purged", lambda: not files.objects("--all"))


@pytest.mark.only_nacre("Ceph's `fs authorize` knows no namespaces")
def test_key_is_authorized_again_for_a_new_subvolume_at_its_path(files):
    for index, options in enumerate([["--namespace-isolated"], ["--namespace-isolated"], []]):
        files.fs("subvolume", "create", "files", "anna", *options)
        assert ("must mount again" in files.authorize("anna", files.path_of("anna"), "rw")) == (index > 0)
        write(files, "text", "anna")
        assert read(files, "anna") == "text"
        files.fs.refused("authorize", "files", "client.anna", files.path_of("anna"), "r", status=errno.EINVAL)
        files.fs("subvolume", "rm", "files", "anna")
