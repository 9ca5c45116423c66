"""`nacre up` creates a cluster for several hosts, and other hosts join it with a token."""

import re
import shlex
import shutil
import time

import pytest
from harness.commands import Command
from harness.osd_disks import new_disk
from harness.processes import TIMEOUT, wait_until
from harness.workspace import NACRE

pytestmark = pytest.mark.soak("hosts")


def refused_up(host, *options):
    """Returns the error message of a `nacre up` that fails."""
    output = host.run.refused(NACRE, "up", "--data", host.path, *options)
    (message,) = re.findall("^nacre: (.*)", output, re.MULTILINE)
    return message


def start_before_address(host):
    """Starts a host whose address is assigned later, as at boot."""
    host.remove_address()
    host.up(wait=False)
    host.process.wait_for_output(f"waits for its address {host.address}")
    host.add_address(host.address)
    host.wait_until_ready()


@pytest.fixture
def first(hosts):
    """The first host of a cluster, with two OSDs."""
    hosts[0].up("--mon-listen", hosts[0].address, "--osds", 2)
    return hosts[0]


@pytest.mark.parametrize(
    ("address", "reason"),
    [
        ("10.77.1.99", " is no address of this host"),
        ("0.0.0.0", " is no address of this host"),
        ("no.such.host", ": the host name is not known"),
    ],
)
def test_wrong_monitor_address_is_rejected_before_anything_is_created(hosts, address, reason):
    assert refused_up(hosts[0], "--mon-listen", address).startswith(f"--mon-listen {address}:6789{reason}")
    assert not hosts[0].path.exists()


def test_host_name_that_resolves_to_loopback_is_rejected(hosts, workspace):
    """Debian's installer writes such a line."""
    (workspace / "hosts").write_text("127.0.0.1 localhost\n127.0.1.1 host1\n")
    run = hosts[0].run.extended("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', "hosts")
    error = run.refused(NACRE, "up", "--data", hosts[0].path, "--mon-listen", "host1")
    assert re.search("^nacre: --mon-listen host1:6789: here host1 is 127.0.1.1, .*: 10.77.1.1$", error, re.MULTILINE)


def test_first_host_needs_a_monitor(hosts):
    assert "a cluster begins with a monitor" in refused_up(hosts[0], "--no-mon")


def test_local_cluster_keeps_its_osds_when_it_opens_to_other_hosts(hosts):
    host = hosts[0]
    host.up("--osds", 2)
    host.run(NACRE, "auth", "enable", "--keyring", host.path / "keyring")
    host.restart()
    host.process.stop()
    host.up("--mon-listen", host.address)
    assert host.nacre.json("osd", "ls") == [0, 1]


def test_printed_variables_lead_to_the_cluster(first, workspace):
    assignments = shlex.split(first.process.wait_for_output("^    export (.*)")[1])
    first.run("env", *assignments, NACRE, "status")


def test_used_and_truncated_tokens_are_rejected(hosts, first):
    _, second, third = hosts
    token = first.invite()
    second.up("--join", token)
    assert "auth invite" in refused_up(third, "--join", token)
    assert "no whole token" in refused_up(third, "--join", token[:-5])


def kill_while_joining(host, token, step):
    """Kills the host as soon as a file exists or a line is printed. Steps are short, so this polls quickly."""
    host.process = host.run.spawn(host.name, NACRE, "up", "--data", host.path, "--join", token)
    deadline = time.monotonic() + TIMEOUT
    while not (host.path / step).exists() and f"\n{step}" not in f"\n{host.process.output}":
        assert host.process.is_running and time.monotonic() < deadline, f"the host did not reach {step}"
    host.process.kill()


@pytest.mark.core
def test_host_that_is_killed_at_each_step_joins_once(hosts, first):
    second, token = hosts[1], first.process.wait_for_output(r" --join (\S+)$")[1]
    files = ("keyring", "cluster.conf", "mon.host2", "mon.host2/maps", "osd.0", "osd.0/lock", "osd.0/block")
    for step in (*files, "ready mon", "ready osd", "ready nbd"):
        kill_while_joining(second, token, step)
    second.up()

    assert "invited" not in first.nacre("auth", "ls")
    assert second.nacre.json("osd", "ls") == [0, 1, 2]
    assert sum("host2" in line for line in second.nacre.lines("mon", "dump")) == 1
    assert "auth invite" in refused_up(hosts[2], "--join", token)


def test_hosts_of_the_same_name_get_different_monitors(hosts, first, workspace):
    _, second, third = hosts
    token = first.invite()
    second.up("--join", token)
    second.process.stop()
    own_path, third.path, third.run = third.path, workspace / "clone", third.run_as(second.name)
    third.join(first, "--osds", 0)
    second.up("--join", token)
    first.wait_for_quorum(3)
    assert sorted(first.voters()) == ["a", "host2", "host2-2"]

    # A backup of the monitor's directory is ignored.
    third.process.stop()
    shutil.copytree(third.path / "mon.host2-2", third.path / "mon.host2-2.bak")
    start_before_address(third)
    first.wait_for_quorum(3)

    third.process.stop()
    error = refused_up(third, "--mon-listen", "10.77.1.9")
    assert error.startswith("--mon-listen 10.77.1.9:6789 is no address of this host: it has 127.0.0.1, 10.77.1.3")
    assert "all copies of an object may lie on one host: 2 hosts for 3 copies" in first.nacre("health")

    # A new host takes the address of the clone.
    third.path, third.run = own_path, third.run_as(third.name)
    third.join(second)
    third.wait_until_healthy()


def test_disks_that_are_not_empty_are_rejected(hosts, first, workspace):
    second, token, run = hosts[1], first.invite(), Command(workspace)
    disk, directory = new_disk(workspace, "disk", "2G").path, workspace / "directory"
    directory.mkdir()

    def error(*disks):
        return refused_up(second, "--join", token, *(word for each in disks for word in ("--osd-disk", each)))

    run("mkfs.ext4", "-q", "-L", "precious", disk)
    assert f"{disk} holds a file system (ext4) called 'precious'" in error(disk)
    run("wipefs", "--quiet", "--all", disk)
    assert f"{disk} holds data at byte" in error(disk)
    run("blkdiscard", "--force", "--zeroout", disk)
    run("sh", "-c", 'echo "label: gpt" | sfdisk --quiet --no-reread --no-tell-kernel "$0"', disk)
    assert f"{disk} holds a partition table (gpt)" in error(directory, disk)
    run("blkdiscard", "--force", "--zeroout", disk)
    (directory / "file").touch()
    assert "directory holds 'file'" in error(disk, directory)

    # The failures have used up neither the token nor the disks.
    (directory / "file").unlink()
    second.up("--join", token, "--osd-disk", disk, "--osd-disk", directory)


def test_each_disk_gets_an_osd_and_a_missing_disk_is_not_replaced(hosts, first, workspace):
    _, second, third = hosts
    second.join(first)
    disk, directory = new_disk(workspace, "disk", "2G"), workspace / "directory"
    directory.mkdir()
    third.join(second, "--osd-disk", disk.path, "--osd-disk", directory)
    assert sorted(path.name for path in third.path.glob("osd.*")) == ["osd.3", "osd.4"]
    assert "refused" not in second.process.output + third.process.output
    # The disk is mounted only in the namespace of the process, so the mount ends with it, as at a reboot.
    assert (directory / "block").exists() and not (third.path / "osd.3/block").exists()
    third.wait_until_healthy()
    assert "chooseleaf_firstn" in third.nacre("osd", "crush", "rule", "dump", "--format", "json")

    third.process.stop()
    start_before_address(third)
    third.wait_until_healthy()

    third.process.stop()
    disk.detach()
    wait_until("the disk is detached", lambda: not Command(workspace, "losetup")("--associated", "disk"))
    third.up()
    third.process.wait_for_output(f"the OSD in {third.path}/osd.3 has ended: its disk is not there")
    assert not (third.path / "osd.3/block").exists()


def test_reinstalled_host_takes_its_disk_back(hosts, first, workspace):
    def wait_for_osds(count):
        wait_until(f"{count} OSDs are up", lambda: first.nacre.json("osd", "stat")["num_up_osds"] == count)

    _, second, third = hosts
    second.join(first)
    disk = new_disk(workspace, "disk", "2G").path
    third.join(first, "--osd-disk", disk)
    first.wait_for_quorum(3)
    third.process.stop()
    shutil.rmtree(third.path)
    wait_for_osds(3)
    third.join(first, "--osd-disk", disk)
    wait_for_osds(4)
    third.restart()
    wait_for_osds(4)
    assert first.nacre.json("osd", "ls") == [0, 1, 2, 3]
