"""The calls of Rook and Manila. Neither runs itself."""

import errno
import json

import pytest
from harness.commands import Command
from harness.processes import wait_until

pytestmark = pytest.mark.soak("file-clients")


def test_calls_of_rook_get_the_answers_it_expects(files):
    fs, pool = files.clients.ceph.extended("fs"), "cephfs.files.data"
    group = fs.extended("subvolumegroup")
    group("create", "files", "csi", f"--pool_layout={pool}")
    group("pin", "files", "csi", "distributed", 1)
    group("resize", "files", "csi", "inf")
    fs("subvolume", "create", "files", "v", "--group_name", "csi", "--pool_layout", pool)
    group.refused("rm", "files", "csi", status=errno.ENOTEMPTY)
    group.refused("info", "files", "absent", status=errno.ENOENT)
    info = group.json("info", "files", "csi")
    assert (info["bytes_quota"], info["data_pool"]) == ("infinite", pool)


def test_calls_of_manila_get_the_answers_it_expects(files):
    files.create_key("manila", "mon", "allow r", "mgr", "allow rw")
    guest = {"auth_id": "guest", "tenant_id": "project"}
    with files.manager("manila") as call:
        for share in "one", "two":
            call("subvolume create", sub_name=share, size=1 << 30, namespace_isolated=True, mode="755")
        key = call("subvolume authorize", sub_name="one", access_level="rw", **guest)
        for level in "rw", "r":
            assert call("subvolume authorize", sub_name="two", access_level=level, **guest) == key
        assert json.loads(call("subvolume authorized_list", sub_name="two")) == [{"guest": "r"}]
        call("subvolume authorize", errno.EPERM, sub_name="one", auth_id="guest", tenant_id="other")

        (files.workspace / "guest.keyring").write_text(f"[client.guest]\nkey = {key}\n")
        one, two = (files.mount(files.path_of(share), "guest")[0] for share in ("one", "two"))
        (one / "file").write_text("text")
        run = Command(files.workspace)
        run.refused("touch", two / "file")
        for words in "deauthorize", "evict":
            call(f"subvolume {words}", sub_name="one", auth_id="guest")
        assert [each["client_metadata"]["root"] for each in files.sessions()] == [files.path_of("two")]
        assert run("ls", two) == ""
        assert json.loads(call("subvolume authorized_list", sub_name="one")) == []
        assert files.path_of("one") not in files.cluster.nacre("auth", "get", "client.guest")
        call("subvolume deauthorize", sub_name="two", auth_id="guest")
        files.cluster.nacre.refused("auth", "get", "client.guest", status=errno.ENOENT)

        # The driver tells errors apart by these words.
        assert "doesn't exist" in call("subvolume deauthorize", errno.ENOENT, sub_name="two", auth_id="guest")
        refusal = call("subvolume authorize", errno.EPERM, sub_name="one", auth_id="manila", tenant_id="project")
        assert "not allowed" in refusal.lower()


def test_manila_shrinks_and_deletes_a_share(files):
    """The driver tells errors apart by their words."""
    files.create_key("manila", "mon", "allow r", "mgr", "allow rw")
    with files.manager("manila") as call:
        call("subvolume create", sub_name="share", size=1 << 30, namespace_isolated=True, mode="755")
        with files.library(files.path_of("share")) as client:
            client.write(client.open("/file", "w", 0o644), b"text", 0)
        wait_until("the file counts", lambda: json.loads(call("subvolume info", sub_name="share"))["bytes_used"])
        refusal = call("subvolume resize", errno.EINVAL, sub_name="share", new_size=1, no_shrink=True)
        assert "would be lesser than" in refusal
        assert "does not exist" in call("subvolume snapshot info", errno.ENOENT, sub_name="share", snap_name="absent")
        call("subvolume snapshot rm", sub_name="share", snap_name="absent", force=True)
        assert "not allowed on subvolume" in call("clone status", errno.ENOTSUP, clone_name="share")
        call("subvolume rm", sub_name="share", force=True)
        assert "does not exist" in call("clone status", errno.ENOENT, clone_name="share")
        for query in "getpath", "authorized_list":
            assert "does not exist" in call(f"subvolume {query}", errno.ENOENT, sub_name="share")


def test_drivers_can_repeat_their_calls(files):
    files.create_key("driver", "mon", "allow r", "mgr", "allow rw")
    share = {"group_name": "team", "sub_name": "share"}
    with files.manager("driver") as call:
        for mode in "700", "750":
            call("subvolumegroup create", group_name="team", uid=7, gid=8)
            call("subvolume create", mode=mode, **share)
            call("subvolume snapshot create", snap_name="s", **share)
        info = json.loads(call("subvolume info", **share))
        assert (info["uid"], info["gid"], info["mode"]) == (7, 8, 0o40750)
        assert json.loads(call("subvolume snapshot ls", **share)) == [{"name": "s"}]
        for kind, setting in ("distributed", "0"), ("random", "0.01"), ("export", "0"):
            call("subvolumegroup pin", group_name="team", pin_type=kind, pin_setting=setting)
