"""The advice in errors about the disks and the services of a host leads out."""

import pytest
from harness.debian import Container, build_package
from harness.error_advice import follow, printed, recommended
from harness.hosts import Hosts
from harness.osd_disks import new_disk
from harness.processes import wait_until
from harness.workspace import Workspace

pytestmark = [pytest.mark.soak("advice"), pytest.mark.timeout(900)]

SMALL = ("--journal-size", "64M")


def plug_new(system, name):
    return system.plug(new_disk(system.workspace, name, "1G"), name)


@pytest.fixture(scope="module")
def package():
    with Workspace() as workspace:
        yield build_package(workspace)


def test_advice_works_for_new_host(workspace, hosts, package):
    system = Container(workspace, hosts[0], package)
    nacre, first, second = system.nacre, plug_new(system, "sdb"), plug_new(system, "sdc")
    system.run("mkfs.ext4", "-q", first)
    setup = nacre.extended(*recommended(nacre.refused("disk", "add", first), "up --setup", *SMALL))
    follow(system.run, setup.refused("--osd-disk", first), "blkdiscard")
    setup("--osd-disk", first)
    system.systemctl("enable", "--now", "nacre")
    message = setup.refused("--osd-disk", second)
    assert "osd.1 is up" in follow(nacre, message, "disk add", second, *SMALL)
    follow(system.run, message, "systemctl stop")
    setup("--osd-disk", second)


def test_advice_works_for_host_without_services(workspace, hosts, package):
    system = Container(workspace, hosts[0], package)
    disk = plug_new(system, "sdb")
    up = recommended(system.nacre.refused("disk", "add", disk), "up --osd-disk", disk, "--data", "/srv/data", *SMALL)
    system.nacre.spawn("up", *up).wait_for_output("^ready$")
    assert system.run("findmnt", "-no", "TARGET", disk) == "/srv/data/osd.0\n"


def test_disk_moves_and_its_former_host_is_reset(workspace, hosts, package):
    first, second = (Container(workspace, host, package) for host in hosts[:2])
    first.set_up("--mon-listen", first.address, "--osd-disk", plug_new(first, "sdb"))
    first.nacre("osd", "pool", "set", "rbd", "size", 1, "--yes-i-really-mean-it")
    moved = new_disk(workspace, "moved", "1G")
    second.join(first, "--osd-disk", second.plug(moved, "sdx"), "--osd-disk", plug_new(second, "sdy"))
    first.nacre("rados", "-p", "rbd", "put", "object", "/etc/hostname")
    second.cut_power()
    second.pull("sdx")
    wait_until("the disk runs on the other host", lambda: first.nacre("disk", "add", first.plug(moved, "sdx")))
    second.boot()
    wait_until("all OSDs are up", lambda: second.nacre.json("osd", "stat")["num_up_osds"] == 3)
    follow(second.nacre, second.nacre.refused("disk", "rm", "osd.1"), "disk eject")
    assert "run this command on host1" in second.nacre.refused("disk", "rm", "osd.1")

    reset = second.nacre.extended("reset", "--yes-i-really-mean-it")
    message = reset.refused()
    for command in "host drain", "host rm":
        follow(first.nacre, message, command)
    reset()
    assert first.nacre("rados", "-p", "rbd", "get", "object", "-") == "host1\n"


@pytest.fixture(scope="module")
def shared_system(package):
    with Workspace() as workspace:
        system = Container(workspace, Hosts(workspace)[0], package)
        system.set_up(*(word for name in ("sdb", "sdc", "sdd") for word in ("--osd-disk", plug_new(system, name))))
        system.nacre("rados", "-p", "rbd", "put", "object", "/etc/hostname")
        yield system


@pytest.fixture
def system(shared_system):
    """A host with three disks. Each test leaves it healthy, with three disks and their data."""
    shared_system.wait_until_healthy()
    yield shared_system
    shared_system.wait_until_healthy()
    assert len(shared_system.disks()) == 3
    assert shared_system.nacre("rados", "-p", "rbd", "get", "object", "-") == "host1\n"


def test_advice_works_for_needed_disk(system):
    message = system.nacre.refused("disk", "rm", "/dev/sdd")
    assert "removed" in follow(system.nacre, message, "disk replace", "/dev/sdd", plug_new(system, "new"), *SMALL)


def test_advice_works_for_ejected_disk_with_a_damaged_file_system(system):
    nacre, before = system.nacre, set(system.disks())
    add = recommended(printed(nacre, "disk", "eject", "/dev/sdb"), "disk add", "/dev/sdb")
    # e2fsck does not repair this without asking.
    for request in "clri <7>", "ssv state 2":
        system.run("debugfs", "-w", "-R", request, "/dev/sdb")
    # Its status is 1 after a repair.
    assert system.run.attempt(*recommended(nacre.refused(*add), "e2fsck"), "-y").returncode == 1
    nacre(*add)
    assert set(system.disks()) == before


def test_advice_works_for_disk_of_a_purged_osd(system):
    nacre, disk, before = system.nacre, plug_new(system, "purged"), set(system.disks())
    add = nacre.extended("disk", "add", disk, *SMALL)
    add()
    (osd,) = set(system.disks()) - before
    nacre("osd", "out", osd)
    system.systemctl("stop", f"nacre-osd@{osd}")
    wait_until("the OSD is removed", lambda: nacre.succeeds("osd", "purge", osd))
    follow(nacre, add.refused(), "disk rm")
    assert "add --wipe" in add.refused()
    add("--wipe", "--yes-i-really-mean-it")
    follow(nacre, nacre.refused("disk", "replace", disk, "/dev/sdb"), "disk rm", disk)


def test_advice_works_for_ejected_directory(system):
    system.run("mkdir", "/srv/osd")
    system.nacre("disk", "add", "/srv/osd", *SMALL)
    follow(system.nacre, system.nacre.refused("disk", "eject", "/srv/osd"), "disk rm", "/srv/osd")


def test_advice_works_for_backup_directory_of_root(system):
    system.run("mkdir", "/srv/backups")
    add = ("backup", "target", "add", "nas", "/srv/backups")
    follow(system.run, printed(system.nacre, *add), "chown")
    assert "chown" not in printed(system.nacre, *add)


def test_advice_works_for_key_for_a_new_file_system(system):
    system.nacre("auth", "enable")
    system.systemctl("restart", "nacre")
    # Ceph's packages, which have the mount helper, create it.
    system.run("mkdir", "-p", "/etc/ceph")
    follow(system.nacre, printed(system.nacre, "fs", "volume", "create", "files"), "fs authorize")
    system.nacre("fs", "ls", "--id", "files", "--keyring", "/etc/ceph/ceph.client.files.keyring")
