"""Several OSDs share each disk. No disk has two copies of a placement group."""

import re
import time
from types import SimpleNamespace

import pytest
from harness.cluster import Cluster
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.images import Images
from harness.loop_devices import LoopDevice, mount, unmount_at_exit
from harness.processes import TIMEOUT, wait_until
from harness.workspace import NACRE, SMALL_JOURNAL
from harness.writers import Writer

pytestmark = pytest.mark.soak("services")

DATA = random_bytes(64 * MIB)


def osds_by_disk(nacre):
    return {node["name"]: node["children"] for node in nacre.json("osd", "tree")["nodes"] if node["type"] == "disk"}


def wait_until_copies_are_apart(nacre):
    def are_apart():
        disks = {osd: disk for disk, osds in osds_by_disk(nacre).items() for osd in osds}
        groups = [[disks.get(osd) for osd in group["up"]] for group in nacre.json("pg", "ls")["pg_stats"]]
        return groups and all(len(group) == len(set(group) - {None}) == 3 for group in groups)

    wait_until("each group has three copies on different disks", are_apart)


class PairedCluster(Cluster):
    """Each disk has two OSDs."""

    def start_osd(self, number, *options, wait=True):
        return super().start_osd(number, "--disk", f"d{number // 2}", "--capacity", "4G", *options, wait=wait)


def test_image_stays_usable_when_all_osds_of_a_disk_are_killed(workspace, pytestconfig):
    cluster = PairedCluster(workspace, pytestconfig.getoption("monitors"), pytestconfig.getoption("encrypted"), osds=6)
    cluster.start()
    images = Images(cluster, "rbd", workspace)
    wait_until_copies_are_apart(cluster.nacre)
    cluster.wait_until_healthy()
    uri = images.create("disk", "128M", DATA)

    job = ("--rw=randrw", "--bs=4k", "--iodepth=8", "--size=32m")
    fio = images.start_fio("disk", 96 * MIB, *job, "--verify=crc32c", "--verify_backlog=64", "--verify_fatal=1")
    writer = Writer(workspace, uri, start=64 * MIB)
    for disk in range(3):
        osds = (f"osd.{2 * disk}", f"osd.{2 * disk + 1}")
        writer.wait_for_progress()
        cluster.kill(*osds)
        warning = re.compile(f"disk .*-d{disk} is down with {', '.join(osds)}")
        wait_until("the disk is reported", lambda warning=warning: warning.search(cluster.nacre("health", "detail")))
        writer.wait_for_progress(300)
        assert_same(images.read("disk")[: len(DATA)], DATA)
        cluster.start_again(*osds)
        cluster.wait_until_healthy()
    fio.finish()
    writer.finish()
    cluster.stop()


@pytest.fixture
def host(workspace):
    """Four disks of 4 GiB for `nacre up`. The third is a directory where a file system is mounted."""
    run, data, monitor, gateway = Command(workspace), workspace / "host", workspace.address(), workspace.address()
    disks = []
    for number in range(4):
        run("truncate", "--size=4G", f"disk{number}")
        disks.append(LoopDevice(workspace, f"disk{number}").path)
    run("mkfs.ext4", "-q", disks[2])
    mount(workspace, disks[2], workspace / "mounted")
    disks[2] = workspace / "mounted"
    for number in range(4):
        unmount_at_exit(workspace, data / f"disk.{number}")
    listeners = ("--mon-listen", monitor, "--nbd-listen", gateway, "--metrics-listen", "none")
    up = Command(workspace, NACRE, "up", *SMALL_JOURNAL, *listeners, "--data", data)
    nacre = Command(workspace, NACRE, env={"NACRE_MON": monitor})
    return SimpleNamespace(up=up, nacre=nacre, data=data, disks=disks, uri=f"nbd://{gateway}/rbd/disk")


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ("--osd-disk DISK --osds-per-disk 0", "--osds-per-disk is 0: give 1 to 64"),
        ("--osds-per-disk 2", "--osds-per-disk is for new disks: name them with --osd-disk"),
        ("--osd-disk DISK --osds-per-disk 9", "DISK has 4096 MiB: 9 OSDs take 4608 at least"),
    ],
)
def test_up_rejects_a_bad_number_of_osds_per_disk(host, options, text):
    output = host.up.refused(*options.replace("DISK", host.disks[0]).split())
    assert re.search(f"^nacre: .*{text.replace('DISK', host.disks[0])}", output, re.MULTILINE)


def kill_when_it_creates(process, path):
    """Polls without a pause, because the next step follows within milliseconds."""
    deadline = time.monotonic() + TIMEOUT
    while not path.exists():
        assert process.is_running and time.monotonic() < deadline, f"{path} was not created"
    process.kill()


def test_up_divides_disks_despite_kills_and_replaces_a_disk(host, workspace):
    run, nacre = Command(workspace), host.nacre

    def start(*options):
        process = host.up.spawn("up", *options)
        process.wait_for_output("^ready$")
        return process

    def check_data():
        assert_same(run("nbdcopy", host.uri, "-", text=False), DATA)

    options = (*(word for disk in host.disks[:3] for word in ("--osd-disk", disk)), "--osds-per-disk", 2)
    for step in ("disks", "osd.0/block", "osd.1/lock", "osd.3/block"):
        kill_when_it_creates(host.up.spawn("up", *options), host.data / step)
    up = start(*options)
    assert len(nacre.lines("osd", "ls")) == 6
    wait_until_copies_are_apart(nacre)
    capacities = {node["id"]: node["kb"] for node in nacre.json("osd", "df")["nodes"]}
    assert capacities[0] + capacities[1] < 4 << 20
    nacre("rbd", "create", "--size", "64M", "disk")
    (workspace / "data").write_bytes(DATA)
    run("nbdcopy", "data", host.uri)
    up.stop()

    output = host.up.refused("--osd-disk", host.disks[2], "--osds-per-disk", 3)
    assert re.search("^nacre: .*has 2 OSDs already, not 3", output, re.MULTILINE)

    # As after a reboot, it must mount the disks again.
    run("umount", host.data / "disk.0", host.data / "disk.1")
    up = start("--osd-disk", host.disks[3], "--osds-per-disk", 2)
    check_data()

    (osds,) = (osds for disk, osds in osds_by_disk(nacre).items() if disk.endswith("disk.2"))
    assert len(osds) == 2
    nacre("osd", "out", *osds)
    wait_until("the data has left the disk", lambda: nacre.succeeds("osd", "safe-to-destroy", *osds))
    wait_until("the OSDs are removed", lambda: all(nacre.succeeds("osd", verb, *osds) for verb in ("down", "purge")))
    assert "disk.2" not in nacre("osd", "tree")
    wait_until_copies_are_apart(nacre)
    check_data()
    up.stop()
