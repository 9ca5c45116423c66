"""`rbd device map --device-type vhost-user`. The images have different sizes, which tell them apart."""

import errno
import json
import os
import shutil
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.commands import Command
from harness.handover import renew
from harness.processes import wait_until
from harness.qemu import BootSectorMachine
from harness.single_host import SingleHost
from harness.vhost_user import FrontEnd, MappedDisks, as_user, is_served, mebibytes
from harness.workspace import NACRE

pytestmark = pytest.mark.soak("clients")
SERVICE, OWNER, OTHER = 65534, 65533, 65532


class Gateway(MappedDisks):
    """A gateway of the test, and the images `one` and `two`."""

    def __init__(self, images):
        self.images, self.data = images, images.workspace / "gateway"
        self.records, self.control = self.data / "vhost-user/disks.json", self.data / "vhost-user/control"
        self.options = ("--data", self.data, "--listen", images.workspace.address())
        super().__init__(images.rbd, "--gateway", self.data)
        images.create("one", "1M")
        images.create("two", "2M")
        self.start()

    def start(self):
        self.process = self.images.start_gateway("gateway", *self.options)

    def restart(self):
        self.process.kill()
        self.start()

    def change(self, *arguments):
        """Runs a command of `rbd` as soon as the gateway has closed the image."""
        wait_until("the image is unused", lambda: self.images.rbd(*arguments) is not None)


@pytest.fixture
def gateway(images):
    gateway = Gateway(images)
    yield gateway
    # A stop would reserve the open images for their clients, and so keep the pool.
    gateway.unmap("--all", "-o", "force")
    gateway.process.stop()


@pytest.mark.core
def test_disk_lasts_until_it_is_unmapped(gateway, images):
    one, two = gateway.add("one"), gateway.add("two")
    assert gateway.add("one") == one
    gateway.restart()
    with FrontEnd(one) as machine:
        assert (machine.mebibytes(), machine.is_read_only()) == (1, False)
        assert mebibytes(one) is None
        assert gateway.column("state") == ["connected", "idle"]
        assert f"process {os.getpid()} " in gateway.unmap.error("one", status=errno.EBUSY)
        assert machine.mebibytes() == 1
        gateway.unmap("-o", "force", one)
        assert machine.mebibytes() is None and not os.path.exists(one)
    assert gateway.add("one") == one and mebibytes(one) == 1
    gateway.unmap("one")
    images.rbd("rm", "one")
    gateway.restart()
    assert gateway.column("device") == [two] and mebibytes(two) == 2


@pytest.mark.core
def test_socket_follows_its_image(gateway, images):
    one = gateway.add("one")
    images.rbd("rename", "one", "renamed")
    images.rbd("rename", "two", "one")
    assert (gateway.column("image"), gateway.column("serial")) == (["renamed"], [f"{images.pool}/one"])
    assert "is not mapped" in gateway.unmap.error("one", status=errno.EINVAL)
    assert "same serial" in gateway.map.attempt("one").stderr
    two = gateway.add("one")
    assert (mebibytes(one), mebibytes(two)) == (1, 2)
    # This waits until the image is closed. After a kill, an open image would count as used.
    gateway.unmap(two)
    assert gateway.add("one") == two

    gateway.change("trash", "mv", "renamed")
    gateway.restart()
    assert gateway.column("state") == ["missing", "idle"] and mebibytes(one) is None
    gateway.unmap("one")
    assert gateway.column("device") == [one]
    images.rbd("trash", "restore", images.rbd.json("trash", "ls")[0]["id"])
    assert mebibytes(one) == 1
    gateway.change("rm", "renamed")
    gateway.unmap("--all")
    assert gateway.list.json() == []


def test_disks_honour_namespaces_readers_and_attachments(gateway, images):
    inner = f"{images.pool}/inner"
    images.rbd("namespace", "create", inner)
    images.rbd("create", "--size", "3M", f"{inner}/one")
    images.rbd("snap", "create", "one@old")
    images.rbd("resize", "--size", "4M", "one")
    number = int(images.rbd("attachment", "add", "two", "host"))
    gateway.map.error("two", status=errno.EROFS)
    disks = {
        "one": (4, False),
        f"{inner}/one": (3, False),
        "one@old": (1, True),
        "one@old --serial second": (1, True),
        "two --read-only": (2, True),
        f"two -o attachment={number},wait-for-space": (2, False),
        "one -o ro": (4, True),
    }
    for arguments, expected in disks.items():
        machine = images.workspace.enter_context(FrontEnd(gateway.add(*arguments.split())))
        assert (machine.mebibytes(), machine.is_read_only()) == expected, arguments
    assert "2 sockets" in gateway.unmap.error("one", status=errno.EINVAL)
    gateway.unmap("-o", "force", f"{inner}/one")
    assert gateway.column("namespace") == [""] * 6


def test_migration_keeps_the_image_and_never_swaps_snapshots(images, second_pool, gateway):
    # This uses an id up. So in the other pool, the second snapshot gets the id that the first one has here.
    images.rbd("snap", "create", "two@unused")
    images.rbd("snap", "create", "one@first")
    images.rbd("resize", "--size", "3M", "one")
    images.rbd("snap", "create", "one@second")
    head, first = gateway.add("one"), gateway.add("one@first")
    moved = f"{second_pool}/one"
    images.rbd("migration", "prepare", "one", moved)
    for step in "execute", "commit":
        images.rbd("migration", step, moved)
    assert (mebibytes(head), mebibytes(first)) == (3, None)
    assert gateway.add(moved) == head
    assert [mebibytes(gateway.add(f"{moved}@{name}")) for name in ("second", "first")] == [3, 1]
    cookies = gateway.column("cookie")
    assert cookies[1] == cookies[2]


def test_removed_snapshot_with_a_clone_is_missing(gateway, images):
    images.rbd("snap", "create", "one@old")
    for name in "one@old", "two":
        gateway.add(name)
    images.clone("one@old", "clone")
    images.rbd("snap", "rm", "one@old")
    assert gateway.column("state") == ["missing", "idle"]
    gateway.unmap("two")


def test_refusals_change_nothing(gateway, images, workspace):
    gateway.add("one")
    records, long = gateway.records.read_bytes(), workspace / ("d" * 75)
    long.mkdir()
    device, nbd = images.rbd.extended("device"), images.nacre.extended("nbd", "--listen", workspace.address())
    for command, arguments, status, text in (
        (gateway.map, "absent", errno.ENOENT, "absent"),
        (gateway.map, "one --owner 7", errno.EEXIST, "other options"),
        (gateway.map, "two --owner no-such-user", errno.EINVAL, "no user"),
        (gateway.map, "two --owner 4294967295", errno.EINVAL, "no user"),
        (gateway.map, f"two --serial {'x' * 21}", errno.EINVAL, "1 to 20"),
        (gateway.map, "two --cookie other", errno.ESTALE, "is not the image"),
        (gateway.map, "two -o attachment=9", errno.EPERM, "no attachment 9"),
        (gateway.map, "two -o io-timeout=1", errno.EINVAL, "does not apply"),
        (gateway.map, "two --device /dev/nbd0", errno.EINVAL, "does not apply"),
        (gateway.map, "--all", errno.EINVAL, "does not apply"),
        (gateway.unmap, "one -o ro", errno.EINVAL, "does not apply"),
        (gateway.unmap, "two --all", errno.EINVAL, "every disk"),
        (gateway.unmap, str(gateway.control), errno.EINVAL, "is not mapped"),
        (device, f"map two --owner 7 --gateway {gateway.data}", errno.EINVAL, "kernel devices"),
        (device, f"list --gateway {gateway.data}", errno.EINVAL, "kernel devices"),
        (device, "resize -t vhost-user one", errno.EINVAL, "does not apply"),
        (device, f"list -t vhost-user --gateway {gateway.options[-1]}", errno.EINVAL, "not a directory"),
        (device, f"list -t vhost-user --gateway {workspace.path}", errno.ENOENT, "no gateway answers"),
        (device, f"list -t vhost-user --gateway {long}", errno.ENAMETOOLONG, "107"),
        (nbd, f"--data {long}", errno.ENAMETOOLONG, "107"),
        (nbd, f"--data {gateway.data}", errno.EBUSY, "another gateway"),
        (nbd, "--data other --memory 1M", errno.EINVAL, "--memory"),
    ):
        assert text in command.error(*arguments.split(), status=status)
    newer = json.dumps({"version": 2, "action": {"list": {"resolves_names": False}}})
    for request in "", "garbage", "[" * 20000, newer:
        with FrontEnd(gateway.control) as client:
            client.sendall(request.encode())
            client.shutdown(socket.SHUT_WR)
            assert json.loads(client.recv(4096))["failure"]["errno"] == errno.EPROTO
    with FrontEnd(gateway.control):
        assert gateway.column("image") == ["one"]
    assert gateway.records.read_bytes() == records


def test_bad_files_lose_no_record(gateway):
    one, two = Path(gateway.add("one")), gateway.add("two")
    records, obstacle = gateway.records.read_bytes(), Path(f"{gateway.records}.new")
    gateway.records.write_bytes(records[:-1])
    gateway.restart()
    assert "damaged" in gateway.map.error("one", status=errno.EIO)
    assert gateway.records.read_bytes() == records[:-1]

    gateway.records.write_bytes(records)
    one.unlink()
    one.touch()
    gateway.restart()
    assert gateway.column("state") == ["failed", "idle"] and mebibytes(two) == 2
    one.unlink()
    assert mebibytes(gateway.add("one")) == 1

    obstacle.mkdir()
    gateway.unmap.error("one")
    gateway.map.error("one", "--read-only")
    assert mebibytes(one) == 1 and len(list(one.parent.glob("*.sock"))) == 2
    obstacle.rmdir()


def test_parallel_commands_mix_nothing_up_and_leak_nothing(gateway):
    def cycle(number):
        path = gateway.add(("one", "two")[number % 2], "--read-only", "--serial", number)
        assert [mebibytes(path) for _ in range(3)] == [1 + number % 2] * 3
        gateway.unmap(path)

    def resources():
        return sum(len(os.listdir(f"/proc/{gateway.process.child.pid}/{kind}")) for kind in ("fd", "task"))

    cycle(0)
    before, count = resources(), 100
    with ThreadPoolExecutor(32) as threads:
        list(threads.map(cycle, range(count)))
    assert gateway.list.json() == []
    wait_until("threads and descriptors are released", lambda: resources() < before + count // 2)


def test_only_the_owner_connects(gateway, images, workspace):
    workspace.path.chmod(0o700)
    assert f"{workspace.path} is closed" in gateway.map.attempt("one", "--owner", OWNER).stderr
    workspace.path.chmod(0o711)
    (one,), two = gateway.column("device"), gateway.add("two")
    assert (os.stat(one).st_uid, os.stat(one).st_mode & 0o777) == (OWNER, 0o600)
    run, program = Command(workspace, env=images.cluster.env), shutil.copy(NACRE, workspace / "nacre")

    def check():
        assert is_served(run, OWNER, one) and not is_served(run, OTHER, one) and not is_served(run, OWNER, two)
        disks = MappedDisks(as_user(run, OWNER).extended(program, "rbd"), "--gateway", gateway.data)
        assert "only root" in disks.unmap.error(one, status=errno.EACCES)

    check()
    gateway.process.stop()
    key = ("--keyring", shutil.copy(images.cluster.keyring, gateway.data)) if images.cluster.keyring else ()
    run("chown", "-R", SERVICE, gateway.data)
    gateway.process = as_user(run, SERVICE).spawn("service", program, "nbd", *key, *gateway.options, umask=0)
    gateway.process.wait_for_output("^ready")
    check()


def test_disks_are_listed_and_unmapped_while_the_cluster_hangs(own_images):
    gateway, cluster = Gateway(own_images), own_images.cluster
    one, osds = gateway.add("one"), [cluster.daemons[f"osd.{number}"] for number in cluster.osds]
    waiting = gateway.add("two", "--read-only")
    for osd in osds:
        osd.freeze()
    patient = own_images.workspace.enter_context(FrontEnd(waiting))
    assert gateway.column("state")[0] == "unknown"
    with FrontEnd(one) as machine:
        wait_until("the gateway opens the image", lambda: gateway.column("state")[0] == "connected")
        gateway.unmap.error(one, status=errno.EBUSY)
        gateway.unmap.error("-o", "force", "one", status=errno.ETIMEDOUT)
        gateway.unmap("-o", "force", one)
        assert machine.mebibytes() is None
    gateway.map.error("one", status=errno.ETIMEDOUT)
    # The first attempt to open the image fails, and the connection must outlast that.
    gateway.process.wait_for_output(f"{waiting}: ")
    for osd in osds:
        osd.resume()
    assert patient.mebibytes() == 2
    two = gateway.add("two")
    assert {mebibytes(two) for _ in range(20)} == {2} and gateway.column("image") == ["two", "two"]
    gateway.change("rm", "one")
    gateway.process.stop()


def test_machine_survives_restarts_and_a_forced_unmap(workspace):
    host = SingleHost(workspace, "--capacity", "1G")
    host.up()
    host.nacre("rbd", "create", "--size", "8M", "disk")
    BootSectorMachine.install(workspace, f"nbd://{host.gateway}/rbd/disk")
    disks = MappedDisks(host.nacre.extended("rbd"), "--gateway", host.path)
    machine = BootSectorMachine(workspace, disks.add("disk"), processors=2)
    machine.wait_for_progress()
    renew(host.process)
    machine.wait_for_progress()
    for end in "stop", "kill":
        getattr(host.process, end)()
        host.up()
        machine.wait_for_progress()
    disks.unmap("-o", "force", "disk")
    MappedDisks(Command(workspace, NACRE, "rbd", env={"NACRE_CONF": host.path / "cluster.conf"})).add("disk")
    machine.wait_for_progress()
    machine.finish()
    host.process.stop()
