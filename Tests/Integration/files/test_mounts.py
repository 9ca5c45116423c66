"""Files through ceph-fuse and libcephfs."""

import errno
import fcntl
import os
import random
import sys

import pytest
from harness.cluster import Cluster
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.files import FileSystem
from harness.osd_disks import mount_new_disk
from harness.processes import wait_until
from harness.single_host import SingleHost
from harness.workspace import TOP


def errno_of(function, *arguments):
    with pytest.raises(OSError) as raised:
        function(*arguments)
    return raised.value.errno


def test_two_mounts_see_the_same_tree(files, workspace):
    (one, _), (two, _) = files.mount(), files.mount()
    run = Command(workspace)
    run("cp", "-a", TOP / "docs", one)
    run("diff", "-r", TOP / "docs", two / "docs")
    assert (two / "docs/objects/s3.md").stat().st_mtime_ns == (TOP / "docs/objects/s3.md").stat().st_mtime_ns

    odd = os.fsdecode(b"\xff \n\xc3\xa4" + b"x" * 250)
    (one / odd).write_text("one")
    os.link(two / odd, two / "link")
    (two / "symlink").symlink_to("link")
    os.setxattr(one / "link", "user.color", b"red")
    os.chmod(two / "link", 0o600)
    assert (one / "symlink").read_text() == "one" and os.getxattr(two / odd, "user.color") == b"red"
    assert ((one / odd).stat().st_nlink, (one / odd).stat().st_mode & 0o777) == (2, 0o600)
    if files.is_nacre:
        assert errno_of(os.setxattr, one / "link", "ceph.dir.pin", b"1") == errno.EOPNOTSUPP
    assert errno_of(os.rmdir, two / "docs") == errno.ENOTEMPTY

    with open(one / "link", "r+") as first, open(two / "link", "r+") as second:
        fcntl.lockf(first, fcntl.LOCK_EX)
        assert errno_of(fcntl.lockf, second, fcntl.LOCK_SH | fcntl.LOCK_NB) == errno.EAGAIN
        files.fail_over()
        assert errno_of(fcntl.lockf, second, fcntl.LOCK_SH | fcntl.LOCK_NB) == errno.EAGAIN
        run("rm", "-r", *two.iterdir())
        assert first.read() == "one"
    assert not list(one.iterdir())
    # After a takeover, FUSE may keep an unlinked file in its cache.
    run("umount", one, two)
    wait_until("the objects are purged", lambda: not files.objects())
    files.check()


def test_caches_of_libcephfs_stay_right(files):
    (one, _), (two, _) = files.mount(buffers=True), files.mount(buffers=True)
    (two / "busy").mkdir()
    for count in range(5):
        assert len(os.listdir(one / "busy")) == count
        (two / f"busy/{count}").touch()

    for count in range(20):
        here, there = one / f"here{count}", one / f"there{count}"
        for directory in here, there:
            directory.mkdir()
            (directory / "new").touch()
        os.link(there / "new", here / "link")
        os.rename(here / "new", here / "link")
        os.link(there / "new", here / "second")

    with files.library() as client:
        client.mkdir("/own", 0o755)
        client.mkdir("/own/same", 0o755)
        client.rename("/own/same", "/own/same")
        # On Ceph, this client no longer finds the directory.
        if files.is_nacre:
            assert client.stat("/own/same").st_mode == 0o40755

    (one / "timed").mkdir()
    os.utime(one / "timed", (1, 1))
    (one / "timed/new").touch()
    assert (two / "timed").stat().st_mtime > 1

    files.create_tree("/v", size=1)
    (one / "v/file").touch()
    (one / "v/.snap/s").mkdir()
    assert os.listdir(one / "v/.snap/s") == ["file"]
    (one / "v/.snap/s").rmdir()


@pytest.mark.long
def test_open_file_outlives_its_subvolume(files):
    path, _ = files.mount()
    files.fs("subvolume", "create", "files", "v")
    with open(f"{path}{files.path_of('v')}/file", "wb+", buffering=0) as file:
        file.write(b"before")
        files.fs("subvolume", "rm", "files", "v")
        assert not os.listdir(path / "volumes/_nogroup")
        if not files.is_nacre:
            wait_until("Ceph has unlinked the files", lambda: not os.listdir(path / "volumes/_deleting"))
        file.write(b" and after")
        os.fsync(file.fileno())
        assert os.pread(file.fileno(), 16, 0) == b"before and after"
        file.truncate(6)
        assert (os.fstat(file.fileno()).st_size, os.fstat(file.fileno()).st_nlink) == (6, 0)
    wait_until("the objects are removed", lambda: not files.objects())


@pytest.mark.long
def test_random_writes_and_truncations_of_two_clients_equal_a_model(files, pytestconfig):
    generator, model = random.Random(pytestconfig.getoption("seed")), bytearray()
    with files.library() as one, files.library() as two:
        opened = [(client, client.open("/file", os.O_RDWR | os.O_CREAT, 0o644)) for client in (one, two)]
        for step in range(300):
            client, file = generator.choice(opened)
            offset, length = generator.randrange(9 * MIB), generator.randrange(1, 200_000)
            action = generator.randrange(5)
            if action == 0:
                client.ftruncate(file, offset)
                model = model[:offset].ljust(offset, b"\0")
            elif action < 3:
                data = generator.randbytes(length)
                client.write(file, data, offset)
                model = model.ljust(offset, b"\0")
                model[offset : offset + length] = data
            else:
                assert_same(client.read(file, offset, length), bytes(model[offset : offset + length]))
                assert client.fstat(file).st_size == len(model)
            if step == 150:
                files.fail_over()
    files.check()


DELIVERY = """
import itertools, os, sys
for number in itertools.count():
    name = f"{sys.argv[2]}.{number}"
    with open(f"{sys.argv[1]}/tmp/{name}", "x") as file:
        file.write(name * 100)
        file.flush()
        os.fsync(file.fileno())
    os.rename(f"{sys.argv[1]}/tmp/{name}", f"{sys.argv[1]}/new/{name}")
    print(name)
"""


@pytest.mark.long
def test_delivered_mail_survives_the_loss_of_all_daemons_and_clients(files):
    mounts = [files.mount(buffers=True), files.mount()]
    for name in "tmp", "new":
        (mounts[0][0] / name).mkdir()
    writers = [files.python(f"writer{n}", DELIVERY, path, n) for n, (path, _) in enumerate(mounts)]

    def wait_for_deliveries():
        for writer in writers:
            goal = writer.output.count("\n") + 30
            wait_until("mail is delivered", lambda writer=writer, goal=goal: writer.output.count("\n") > goal)
            assert writer.is_running

    wait_for_deliveries()
    files.fail_over()
    wait_for_deliveries()
    # A server that was only paused starts anew.
    paused = files.active()
    files.cluster.daemons[paused].suspend()
    files.active(other_than=paused)
    files.cluster.daemons[paused].resume()
    wait_for_deliveries()
    wait_until("it stands by", lambda: "1 up:standby" in files.cluster.nacre("mds", "stat"))

    # The next server need not wait long for the clients that are killed.
    files.shorten_timeout()
    files.cluster.kill()
    delivered = [name for writer in writers for name in writer.output.split("\n")[:-1]]
    for _, process in mounts:
        process.kill()
    files.cluster.start_again()
    # Ceph's clients refuse to mount while its map has no active server.
    if not files.is_nacre:
        files.active()
    path, _ = files.mount()
    assert all((path / "new" / name).read_text() == name * 100 for name in delivered)
    files.check()


CLIENT = """
import cephfs, signal, sys
client = cephfs.LibCephFS(conffile="/dev/null", conf={"mon_host": sys.argv[1], "keyring": "all.keyring"}, auth_id="all")
client.mount()
client.mkdir(sys.argv[2], 0o755)
print("created")
if sys.argv[3:]:
    signal.pause()
"""


@pytest.mark.long
@pytest.mark.only_nacre("Ceph waits for such a client")
def test_nobody_waits_for_the_client_on_a_lost_host(hosts):
    hosts.start()
    fs = hosts[0].nacre.extended("fs")
    fs("volume", "create", "files")
    fs("authorize", "files", "client.all", "/", "rw", "-o", "all.keyring")
    fs("set", "files", "session_timeout", 3600)
    lost = next(host for host in hosts if host.name == fs.json("status")["mdsmap"][0]["name"])
    other = next(host for host in hosts if host is not lost)
    client = (sys.executable, "-u", "-c", CLIENT, f"v2:{other.address}:6789")
    lost.run.spawn("client", *client, "/before", "stay").wait_for_output("created")
    lost.disconnect()
    wait_until("a standby takes over", lambda: "evicts" in "".join(host.process.output for host in hosts))
    assert other.run(*client, "/after") == "created\n"
    lost.reconnect()


UNMOUNT = """
import cephfs, sys
conf = {"debug_client": "2", "log_to_stderr": "true", "client_shutdown_timeout": "3600"}
client = cephfs.LibCephFS(conffile=sys.argv[1], conf=conf)
client.mount()
print("has mounted")
open(sys.argv[2]).read()
client.shutdown()
print("has unmounted")
"""


@pytest.mark.long
@pytest.mark.only_nacre("on Ceph, the unmount still waits when the successor is active")
def test_unmount_during_a_takeover_leaves_no_session(files):
    name, pipe = files.active(), files.workspace / "pipe"
    os.mkfifo(pipe)
    client = files.python("client", UNMOUNT, files.clients.conf, pipe)
    client.wait_for_output("has mounted")
    files.cluster.daemons[name].suspend()
    pipe.write_text("")
    client.wait_for_output("_close_mds_session")
    files.cluster.kill(name)
    client.wait_for_output("has unmounted")
    assert files.sessions() == []


@pytest.mark.long
def test_evicted_client_cannot_write_and_its_synced_data_stays(files):
    (one, process), (two, _) = files.mount(buffers=True), files.mount()
    files.shorten_timeout()
    data = random_bytes(5 * MIB)
    script = "import os, sys, signal; f = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT); "
    script += "os.write(f, open('data', 'rb').read()); os.fdatasync(f); print('synced'); signal.pause()"
    (files.workspace / "data").write_bytes(data)
    files.python("writer", script, one / "file").wait_for_output("synced")
    process.suspend()
    assert_same((two / "file").read_bytes(), data)
    assert len(files.sessions()) == 1
    process.resume()
    assert not Command(files.workspace, "timeout", 5, "cp", "/etc/passwd").succeeds(one / "file")
    process.kill()
    assert_same((two / "file").read_bytes(), data)


@pytest.mark.long
def test_full_pool_refuses_new_files_and_allows_removals(files):
    path, _ = files.mount()
    for name in "abc":
        with open(path / name, "wb") as file:
            file.write(random_bytes(MIB, name))
            os.fsync(file.fileno())
    # On Ceph, all requests wait while the metadata pool is full.
    pools = ["meta", "data"] if files.is_nacre else ["data"]
    for pool in pools:
        files.cluster.nacre("osd", "pool", "set-quota", f"cephfs.files.{pool}", "max_objects", 1)
    run = Command(files.workspace)
    wait_until("they are full", lambda: f"{len(pools)} pool(s) full" in files.cluster.nacre("health"))
    if files.is_nacre:
        wait_until("creating fails", lambda: "No space" in run.attempt("mktemp", "-p", path).stderr)
    assert "No space" in run.refused("dd", "if=/dev/zero", f"of={path}/a", "count=1", "seek=9000", "conv=notrunc,fsync")
    files.fail_over()
    if not files.is_nacre:
        # A new client would test its rights with a write, which waits for space.
        files.clients.conf.write_text(files.clients.conf.read_text() + "client_check_pool_perm = false\n")
    other, _ = files.mount()
    assert_same((other / "b").read_bytes(), random_bytes(MIB, "b"))
    run("rm", *path.iterdir())
    run("umount", path, other)
    wait_until("the objects are purged", lambda: not files.objects())


@pytest.fixture
def small_files(workspace, pytestconfig, request):
    """A file system whose OSDs are full after less than 1 GiB."""
    if pytestconfig.getoption("real_ceph"):
        files = request.getfixturevalue("files")
        used = files.ceph.json("df")["stats"]["total_used_raw_ratio"]
        # An OSD of Ceph is full only at the highest of these ratios.
        for level, default in ("nearfull", 0.85), ("backfillfull", 0.9), ("full", 0.95):
            command = files.ceph.extended("osd", f"set-{level}-ratio")
            request.addfinalizer(command.extended(default))
            command(used + 0.02)
        return files
    cluster = Cluster(workspace, pytestconfig.getoption("monitors"), pytestconfig.getoption("encrypted"))
    for number in cluster.osds:
        mount_new_disk(workspace, cluster.path / f"osd.{number}", "1G")
    cluster.start()
    return FileSystem(cluster, workspace)


@pytest.mark.long
def test_full_osds_refuse_writes_and_allow_removals(small_files, workspace):
    files, run = small_files, Command(workspace)
    path, _ = files.mount(buffers=True)
    assert "No space" in run.refused("dd", "if=/dev/zero", f"of={path}/large", "bs=1M", "count=4096", "conv=fsync")
    assert "pool 'cephfs.files.data' is full (no space)" in files.cluster.nacre("health", "detail")
    (path / "large").unlink()
    write = ("dd", "if=/dev/zero", f"of={path}/next", "bs=1M", "count=64", "conv=fsync")
    wait_until("there is space again", lambda: run.succeeds(*write))


@pytest.mark.long
@pytest.mark.only_nacre("it tests `nacre up`")
def test_one_command_creates_a_file_system_on_a_host(workspace):
    host = SingleHost(workspace)
    host.up()
    files = FileSystem(host, workspace, servers=())
    assert "mount -t ceph 127.0.0.1:" in files.fs("volume", "create", "files")
    with files.library() as client:
        client.mkdir("/kept", 0o755)
    assert "belongs to file system 'files'" in host.nacre.error("osd", "pool", "rename", "cephfs.files.data", "other")
    assert "32" in files.fs.error("set", "files", "max_mds", 33, status=errno.EINVAL)
    assert "does not exist" in files.fs.error("subvolume", "ls", "absent", status=errno.ENOENT)
    assert "cannot name" in files.fs.error("volume", "create", "a b", status=errno.EINVAL)
    assert files.clients.ceph.json("fs", "ls")[0]["data_pools"] == ["cephfs.files.data"]
    files.clients.run.refused("timeout", 20, "ceph", "tell", "mds.0", "session", "ls", status=errno.ENOENT)
    host.process.stop()
    host.up()
    with files.library() as client:
        client.rmdir("/kept")
    files.fs.error("volume", "rm", "files", status=errno.EPERM)
    files.fs("volume", "rm", "files", "--yes-i-really-mean-it")
    assert "cephfs" not in host.nacre("osd", "pool", "ls")
    host.process.stop()
