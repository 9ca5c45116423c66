"""The directories of all monitors are lost, and the monitors are rebuilt from the OSDs."""

import errno
import shutil

import pytest
from harness.disks import MIB, assert_same, random_bytes
from harness.erasure import ErasurePool, Pool
from harness.processes import kill_all, wait_until

SURE = "--yes-i-really-mean-it"
SIZE = 6 * MIB


class Images:
    """Images, snapshots and clones, with the content that each must have."""

    def __init__(self, host):
        self.host = host
        self.rbd = host.nacre.extended("rbd")
        self.expected = {}

    def write(self, image, size):
        data = random_bytes(size, f"{image} {len(self.expected)}")
        self.host.write_image(image, data)
        self.expected[image] = data + self.expected.get(image, b"")[size:]

    def add_family(self, image, *options):
        self.rbd("create", "--size", f"{SIZE // MIB}M", "--object-size", "512K", *options, image)
        self.write(image, SIZE)
        self.add_generation(image, "first", *options)

    def add_generation(self, image, name, *options):
        snapshot, clone = f"{image}@{name}", f"{image}-{name}"
        self.rbd("snap", "create", snapshot)
        self.rbd("clone", *options, snapshot, clone)
        self.expected[snapshot] = self.expected[clone] = self.expected[image]
        self.write(image, 3 * MIB)
        self.write(clone, MIB)

    def verify(self, host):
        for image, data in self.expected.items():
            assert_same(host.read_image(image), data)


def monitor_directories(host):
    return list(host.path.glob("mon.*"))


def lose_monitors(hosts, attic):
    """Kills all hosts, and moves the directories of their monitors away."""
    kill_all([host.process for host in hosts if not host.process.was_ended])
    for host in hosts:
        (attic / host.name).mkdir(parents=True)
        for directory in monitor_directories(host):
            shutil.move(directory, attic / host.name)


def start_all(first, *others):
    for host in first, *others:
        host.up(wait=False)
        if host is first:
            wait_until("the rebuilt monitor serves", lambda: first.nacre.succeeds("mon", "dump"))
    for host in first, *others:
        host.wait_until_ready()
    first.wait_for_quorum(3)
    first.wait_until_healthy()


def set_pg_num(host, pool, count):
    host.nacre("osd", "pool", "set", pool, "pg_num", count)
    wait_until(
        f"{pool} has {count} PGs", lambda: host.nacre.json("osd", "pool", "get", pool, "pg_num")["pg_num"] == count
    )


def entities(host):
    return {entry["entity"] for entry in host.nacre.json("auth", "ls")["auth_dump"]}


@pytest.mark.long
def test_all_monitors_are_lost_twice(hosts, workspace):
    one, two, three = hosts
    hosts.start()
    one.nacre("osd", "pool", "set", "rbd", "pg_autoscale_mode", "off")
    images = Images(one)
    images.add_family("rbd/vm")
    one.nacre("auth", "get-or-create", "client.early", "mon", "profile rbd")
    backup = ("monitors.backup", "--key-file", "monitors.key")
    assert "keep it outside the cluster" in one.nacre("mon", "backup", "-o", *backup)

    # The backup becomes old. The third host misses a split and a pool.
    one.nacre("auth", "get-or-create", "client.late", "mon", "profile rbd")
    coded = ErasurePool(one.nacre, "coded", groups=4, domain="host")
    images.add_family("rbd/archive", "--data-pool", "coded")
    coded.fold()
    three.process.stop()
    set_pg_num(one, "rbd", 80)
    one.nacre("osd", "pool", "create", "more", 8, "--autoscale-mode", "off")
    images.rbd("pool", "init", "more")
    images.add_family("more/disk")
    images.add_generation("rbd/vm", "second")

    rebuild = one.nacre.extended("mon", "rebuild", "--data", one.path)
    assert "has a monitor" in rebuild.error(SURE, status=errno.EEXIST)
    lose_monitors(hosts, workspace / "attic1")
    assert SURE in rebuild.error("--backup", *backup, status=errno.EPERM)
    plan = rebuild.json("--backup", *backup, "--dry-run")
    assert not monitor_directories(one)
    output = rebuild("--backup", *backup, "--plan", plan["digest"], SURE)
    assert "client.early" in output and "client.late" not in output
    start_all(one, two, three)
    assert "client.early" in entities(two) and "client.late" not in entities(two)
    images.verify(three)

    # The second loss follows a merge, and has no backup.
    images.add_generation("rbd/archive", "second", "--data-pool", "coded")
    images.add_generation("rbd/vm", "third")
    set_pg_num(one, "more", 4)
    set_pg_num(one, "coded", 8)
    images.rbd("snap", "create", "more/disk@gone")
    images.write("more/disk", 2 * MIB)
    images.rbd("snap", "rm", "more/disk@gone")
    lose_monitors(hosts, workspace / "attic2")
    output = two.nacre("mon", "rebuild", "--data", two.path, SURE)
    assert "Keys that come back: client.admin, osd.1." in output
    start_all(two, one, three)
    images.verify(one)
    assert not coded.deep_scrub() and not Pool(one.nacre, "more").deep_scrub()
    images.add_generation("rbd/vm", "fourth")

    # An old monitor returns, in the place of a new one.
    three.process.stop()
    (current,) = monitor_directories(three)
    shutil.move(current, workspace / "current")
    (old,) = (workspace / "attic2" / three.name).iterdir()
    shutil.move(old, three.path)
    three.up()
    wait_until("all OSDs are up", lambda: two.nacre.json("osd", "stat")["num_up_osds"] == 3)
    assert len(two.voters()) == 2
    images.write("rbd/archive", 2 * MIB)
    images.verify(three)
