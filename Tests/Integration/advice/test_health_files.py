"""The advice about file systems leads out."""

import pytest
from harness.files import FileSystem
from harness.health_advice import Advice, renew_pool
from harness.processes import wait_until

pytestmark = pytest.mark.soak("advice")

# Writes to its cache, and stays mounted.
WRITER = """
import cephfs, signal
client = cephfs.LibCephFS(conffile="ceph.conf")
client.mount()
client.write(client.open("busy", "w", 0o644), b"unsent", 0)
print("written")
signal.pause()
"""


@pytest.fixture
def files(own_cluster, workspace):
    """A file system with one server. Its file `kept` must survive the test."""
    cluster = own_cluster(osd_options=("--busy-poll", 0))
    cluster.stop("nbd")
    renew_pool(cluster.nacre)
    files = FileSystem(cluster, workspace)
    with files.library() as client:
        client.write(client.open("kept", "w", 0o644), b"content", 0)
        client.sync_fs()
    yield files
    cluster.wait_until_healthy()
    with files.library() as client:
        assert client.read(client.open("kept", "r"), 0, 100) == b"content"


def test_advice_works_for_missing_servers(files):
    cluster, nacre = files.cluster, files.cluster.nacre
    cluster.kill("mds.a")
    advice = Advice(nacre, "MDS_ALL_DOWN")
    cluster.start_daemon("first", *advice.words("mds"))
    advice.wait_for_end()
    cluster.stop("first")
    cluster.start_again("mds.a")
    wait_until("it serves again", lambda: files.active() == "mds.a")

    files.fs("set", "files", "max_mds", 2)
    advice = Advice(nacre, "MDS_UP_LESS_THAN_MAX")
    advice.run("fs set", name=advice.find("file system '(.+)'"), number=1)
    advice.wait_for_end()

    files.fs("set", "files", "max_mds", 2)
    advice = Advice(nacre, "MDS_UP_LESS_THAN_MAX")
    cluster.start_daemon("second", *advice.words("mds"))
    advice.wait_for_end()

    files.active(rank=1)
    cluster.kill("second")
    advice = Advice(nacre, "FS_WITH_FAILED_MDS")
    cluster.start_daemon("third", *advice.words("mds"))
    advice.wait_for_end()


def test_advice_works_for_stopped_hosts(hosts):
    hosts.start()
    fs = hosts[0].nacre.extended("fs")
    fs("volume", "create", "files")
    fs("set", "files", "max_mds", 3)
    for rank, check in enumerate(["MDS_ALL_DOWN", "FS_WITH_FAILED_MDS"]):
        wait_until("all ranks are active", lambda: hosts[0].nacre("mds", "stat").count("up:active") == 3)
        name = fs.json("status")["mdsmap"][rank]["name"]
        stopped, other, _ = sorted(hosts, key=lambda host, name=name: host.name != name)
        stopped.process.stop()
        advice = Advice(other.nacre, check)
        stopped.up(*advice.words("up")[1:])
        other.wait_until_healthy()
    assert fs.json("check", "files")["found"] == 0


def test_advice_works_for_late_release(files):
    """The client cannot write its cache back, because the data pool lacks an OSD."""
    cluster, nacre = files.cluster, files.cluster.nacre
    files.fs("set", "files", "session_timeout", 20)
    nacre("osd", "pool", "set", "cephfs.files.data", "min_size", 3)
    cluster.stop("osd.2")
    holder = files.python("holder", WRITER)
    holder.wait_for_output("written")
    waiter = files.python("waiter", WRITER)
    advice = Advice(nacre, "MDS_CLIENT_LATE_RELEASE")
    assert "writes are lost" in advice.text
    advice.run("fs client evict", name="files", id=advice.find(r"files: client\.(\d+)"))
    advice.wait_for_end()
    cluster.start_again()
    waiter.wait_for_output("written")
    holder.kill()
    waiter.kill()
