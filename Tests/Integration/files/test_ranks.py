"""Several active metadata servers."""

import errno
import os
import stat

import pytest
from harness.commands import Command
from harness.disks import MIB
from harness.processes import wait_until
from harness.workspace import TOP


@pytest.fixture
def ranks(files):
    """Two ranks and a standby. The subvolume `/mail` belongs to rank 1."""
    files.add_rank()
    files.create_tree("/mail", size=20 * MIB, mode=0o750, rank=1)
    return files


def rank_of(files, name):
    return files.fs.json("subvolume", "info", "files", name)["rank"]


HOLDER = """
import fcntl, os, signal, sys
for path in sys.argv[1:]:
    fcntl.flock(os.open(path, os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
print("locked")
signal.pause()
"""


@pytest.mark.long
def test_client_keeps_its_locks_if_it_changes_monitors_during_a_takeover(ranks):
    (path, process), cluster = ranks.mount(), ranks.cluster
    ranks.fs("set", "files", "session_timeout", 3600)
    names = "file", "mail/file"
    ranks.python("holder", HOLDER, *(path / name for name in names)).wait_for_output("locked")
    process.suspend()
    # All tests share the monitor of Ceph, so there the client only misses the start of the takeover.
    for name in cluster.monitors if ranks.is_nacre else []:
        cluster.restart(f"mon.{name}", kill=True)
    cluster.kill(ranks.active(rank=1))
    wait_until("a successor waits", lambda: "reconnect" in cluster.nacre("mds", "stat"))
    process.resume()
    ranks.active(rank=1)
    other, _ = ranks.mount()
    for name in names:
        assert Command(ranks.workspace, "flock", "-n", "-E", 9).attempt(other / name, "true").returncode == 9


@pytest.mark.long
def test_mounts_cross_ranks_and_survive_their_takeovers(ranks, workspace):
    (one, _), (two, _), run = ranks.mount(buffers=True), ranks.mount(), Command(workspace)
    assert stat.S_IMODE((one / "mail").stat().st_mode) == 0o750
    run("cp", "-a", TOP / "docs", one)
    run("mv", two / "docs", two / "mail")
    (one / "mail/.snap/monday").mkdir()
    inner, _ = ranks.mount("/mail/docs")
    with open(one / "mail/open", "w") as file:
        file.write("kept")
        for rank in 1, 0:
            ranks.fail_over(rank)
    for path in inner, one / "mail/docs", two / "mail/.snap/monday/docs":
        run("diff", "-r", TOP / "docs", path)
    assert (two / "mail/open").read_text() == "kept" and os.listdir(one) == ["mail"]
    # Ceph updates the usage too late to stop this writer, unless one write alone exceeds the quota.
    extent = ["count=100"] if ranks.is_nacre else ["count=1", "seek=99"]
    assert "quota" in run.refused("dd", "if=/dev/zero", f"of={one}/mail/large", "bs=1M", *extent)
    assert len(ranks.sessions()) == 3
    assert "0=" in ranks.cluster.nacre("mds", "stat") and "1=" in ranks.cluster.nacre("mds", "stat")
    ranks.check()


@pytest.mark.long
@pytest.mark.only_nacre("it tests that a subvolume in use does not move, and on Ceph it does")
def test_rank_is_removed_and_added_while_a_client_stays(ranks, workspace):
    (stays, _), (leaves, _), run = ranks.mount(), ranks.mount("/mail"), Command(workspace)
    run("cp", "-a", TOP / "docs", leaves)
    assert os.listdir(stays) == ["mail"]
    assert "unmount it" in ranks.fs.error("subvolume", "pin", "files", "mail", "export", 0, status=errno.EBUSY)
    run("umount", stays)
    stays, _ = ranks.mount()
    ranks.fs("set", "files", "max_mds", 1)
    wait_until("the client is named", lambda: "'mail' waits to leave rank 1" in ranks.fs("status"))
    run("umount", leaves)
    wait_until("the rank is gone", lambda: "2 up:standby" in ranks.cluster.nacre("mds", "stat"))
    run("diff", "-r", TOP / "docs", stays / "mail/docs")

    ranks.fs("set", "files", "max_mds", 2)
    ranks.active(rank=1)
    ranks.fs("subvolume", "create", "files", "web", "--path", "/web", "--namespace-isolated")
    assert rank_of(ranks, "web") == 1 and "not isolated" not in ranks.authorize("web", "/web", "rw")
    web, _ = ranks.mount("/web", "web")
    (web / "page").write_text("text")
    assert (stays / "web/page").read_text() == "text"
    ranks.check()
    ranks.fs("subvolume", "rm", "files", "web")
    assert os.listdir(stays) == ["mail"]


@pytest.mark.long
@pytest.mark.only_nacre("on Ceph, a new client blocks while a rank has failed")
def test_other_ranks_serve_while_one_has_no_server(ranks):
    path, _ = ranks.mount()
    (path / "mail/file").write_text("kept")
    lost = ranks.active(rank=1)
    (standby,) = {"mds.a", "mds.b", "mds.c"} - {ranks.active(), lost}
    ranks.cluster.stop(standby)
    ranks.cluster.kill(lost)
    if ranks.is_nacre:
        wait_until("health names the rank", lambda: "rank 1 of 'files'" in ranks.cluster.nacre("health", "detail"))
        assert "has no server" in ranks.fs.error("subvolume", "info", "files", "mail", status=errno.EAGAIN)
    for number in range(6):
        with ranks.library() as client:
            client.mkdir(f"/{number}", 0o755)
    ranks.cluster.start_again(lost)
    assert (path / "mail/file").read_text() == "kept"
