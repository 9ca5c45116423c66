"""Subvolumes with their quotas, snapshots, clones and keys."""

import errno
import json
import os

import pytest
import rados
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until


@pytest.mark.long
def test_quota_snapshots_and_clones(files, workspace):
    subvolume = files.fs.extended("subvolume")
    subvolume("create", "files", "mail", "--size", "20M" if files.is_nacre else 20 * MIB)
    root = files.path_of("mail")
    (top, _), (mail, _) = files.mount(), files.mount(root, buffers=True)
    old, run = random_bytes(6 * MIB), Command(workspace)
    (mail / "box").mkdir()
    (mail / "box/gone").write_text("gone")
    with open(mail / "box/file", "wb", buffering=0) as file:
        # The client still buffers this when another one takes the snapshot.
        file.write(old)
        (top / "volumes/_nogroup/mail/.snap/monday").mkdir()
        file.truncate(MIB)
        os.pwrite(file.fileno(), b"new", 0)
    (mail / "box/gone").unlink()
    files.fail_over()
    # Ceph keeps the files one directory further down, where the snapshot has a longer name.
    (monday,) = os.listdir(mail / ".snap")
    assert (root, monday) == ("/volumes/_nogroup/mail", "monday") or not files.is_nacre
    assert_same((mail / f"box/.snap/{monday}/file").read_bytes(), old)
    assert sorted(os.listdir(mail / f".snap/{monday}/box")) == ["file", "gone"]
    assert "Read-only" in run.refused("touch", mail / f".snap/{monday}/x")
    assert "not permitted" in run.refused("mkdir", mail / "box/.snap/s")
    assert "cross-device" in run.refused("ln", f"{top}{root}/box/file", top / "link")
    assert "quota" in run.refused("dd", "if=/dev/zero", f"of={mail}/large", "bs=1M", "count=100")

    files.clone("mail", "monday", "copy")
    assert_same((top / files.path_of("copy")[1:] / "box/file").read_bytes(), old)
    # Ceph updates the usage some seconds later.
    assert subvolume.json("info", "files", "copy")["bytes_used"] == len(old) + 4 or not files.is_nacre
    files.check()

    assert "has snapshots" in subvolume.error("rm", "files", "mail", status=errno.ENOTEMPTY)
    subvolume("snapshot", "rm", "files", "mail", "monday")
    run("umount", mail, top)
    for name in "mail", "copy":
        wait_until("no client writes", lambda name=name: subvolume.succeeds("rm", "files", name))
    wait_until("the objects are purged", lambda: not files.objects())
    files.check()


def test_key_for_an_isolated_subvolume_reaches_no_other_name_or_data(files):
    import cephfs  # The smoke tests run without it.

    for name, options in ("anna", ["--namespace-isolated"]), ("bert", []):
        files.fs("subvolume", "create", "files", name, *options)
    anna, bert = files.path_of("anna"), files.path_of("bert")
    warning = files.authorize("bert", bert, "rw", anna, "r")
    if files.is_nacre:
        assert "data is not isolated" in warning
        assert "not isolated" not in files.authorize("anna", anna, "rw")
    else:
        # Ceph's `fs authorize` knows no namespaces.
        files.fs("subvolume", "authorize", "files", "anna", "anna")
        files.create_key("anna")
    for user, root in ("anna", anna), ("bert", bert):
        (files.mount(root, user)[0] / "file").write_text(user)
    with files.library(anna, "bert") as client:
        assert client.read(client.open("/file", "r"), 0, 10) == b"anna"
        with pytest.raises(cephfs.PermissionDenied):
            client.open("/file", "w")
    for root in "/", bert:
        with pytest.raises(cephfs.Error), files.library(root, "anna"):
            pass

    name, *others = wait_until("the file is written", files.objects)
    # Ceph has a file with the settings of each subvolume.
    assert not others or not files.is_nacre
    files.cluster.nacre(
        "auth", "get-or-create", "client.vms", "mon", "profile rbd", "osd", "profile rbd", "-o", "vms.keyring"
    )
    # On Ceph, `profile rbd` without a pool reaches all pools.
    for user in ["anna", "vms"] if files.is_nacre else ["anna"]:
        key = ("--id", user, "--keyring", f"{user}.keyring")
        assert "not permitted" in files.clients.rados.refused(*key, "-p", "cephfs.files.data", "stat", name)
        assert "not permitted" in files.clients.rados.refused(*key, "-p", "cephfs.files.meta", "stat", "table.0")
        files.clients.ceph.refused(*key, "fs", "subvolume", "ls", "files", status=errno.EACCES)


@pytest.mark.only_nacre("Ceph keeps the grants")
def test_removal_is_silent_and_ends_the_grants(files):
    subvolume = files.fs.extended("subvolume")
    subvolume("create", files.name, "brief")
    subvolume("authorize", files.name, "brief", "visitor")
    assert subvolume("rm", files.name, "brief") == ""
    files.cluster.nacre.refused("auth", "get", "client.visitor", status=errno.ENOENT)


def test_calls_of_ceph_csi(files):
    caps = ("mon", "allow r", "mgr", "allow rw", "osd", "allow rw tag cephfs metadata=*")
    files.cluster.nacre("auth", "get-or-create", "client.csi", *caps, "-o", "csi.keyring")
    conf = {"keyring": str(files.workspace / "csi.keyring")}
    with rados.Rados(conffile=str(files.clients.conf), rados_id="csi", conf=conf) as connection:

        def call(words, status=0, **arguments):
            command = {"prefix": f"fs {words}", "format": "json", "vol_name": "files", "group_name": "csi", **arguments}
            code, output, message = connection.mgr_command(json.dumps(command), b"")
            assert (code, bool(message)) == (-status, bool(status)), message
            return output.decode()

        assert json.loads(connection.mon_command('{"prefix": "fs dump", "format": "json"}', b"")[1])["filesystems"]
        with connection.open_ioctx("cephfs.files.meta") as pool:
            pool.set_namespace("csi")
            pool.write_full("csi.volumes.default", b"")
        assert call("subvolumegroup create") == call("subvolume create", sub_name="v", size=MIB, mode="777") == ""
        path = call("subvolume getpath", sub_name="v")
        assert (path if files.is_nacre else os.path.dirname(path)) == "/volumes/csi/v"
        call("subvolume resize", sub_name="v", new_size=str(2 * MIB))
        info = json.loads(call("subvolume info", sub_name="v"))
        assert (info["bytes_quota"], info["mode"], info["state"]) == (2 * MIB, 0o40777, "complete")
        call("subvolume metadata set", sub_name="v", key_name="csi.storage.k8s.io/pv_name", value="pv 1")
        assert json.loads(call("subvolume metadata ls", sub_name="v")) == {"csi.storage.k8s.io/pv_name": "pv 1"}
        call("subvolume snapshot create", sub_name="v", snap_name="s")
        call("subvolume rm", sub_name="v", retain_snapshots=True)
        call("subvolume getpath", errno.ENOENT, sub_name="v")
        call("subvolume snapshot clone", sub_name="v", snap_name="s", target_sub_name="c", target_group_name="csi")
        wait_until(
            "it is copied", lambda: json.loads(call("clone status", clone_name="c"))["status"]["state"] == "complete"
        )
        call("subvolume snapshot rm", sub_name="v", snap_name="s")
        assert json.loads(call("subvolume ls")) == [{"name": "c"}]
        call("subvolume rm", errno.ENOENT, sub_name="v")
        call("subvolume rm", sub_name="v", force=True)
        call("subvolume create", errno.EINVAL, sub_name="x", pool_layout="other")
