"""Hosts are removed, restored from old backups, or killed."""

import re
import shutil
import subprocess

import pytest
from harness.commands import Command
from harness.disks import MIB, Fio, assert_same, random_bytes
from harness.processes import wait_until
from harness.workspace import NACRE, TOP

pytestmark = pytest.mark.soak("hosts")

IMAGE = "rbd/vm"
URI = f"nbd://127.0.0.1/{IMAGE}"


def start_load(host):
    uses = host.process.output.count(f"uses {IMAGE}")
    job = ("--ioengine=nbd", f"--uri={URI}", "--rw=randrw", "--bs=4k", "--iodepth=8")
    fio = Fio(host.run, *job, "--size=16M", "--verify=crc32c", "--verify_backlog=64")
    wait_until("fio has the image open", lambda: host.process.output.count(f"uses {IMAGE}") > uses)
    return fio


def wait_for_down_osds(host, count):
    wait_until(f"{count} OSDs are down", lambda: f"{count} osds down" in host.nacre("health"))


@pytest.mark.core
def test_removed_host_loses_access_and_the_others_get_new_keys(hosts, workspace):
    first, second, third = hosts
    hosts.start()
    first.nacre("rbd", "create", "--size", "16M", IMAGE)
    first.nacre("auth", "get-or-create", "client.vms", "mon", "profile rbd", "osd", "profile rbd", "-o", "vms")
    old_keyring = shutil.copy(first.path / "keyring", workspace / "old-keyring")
    drain_third_host(first)

    second.process.stop()
    wait_for_down_osds(first, 1)
    assert "would miss its new key" in first.nacre.refused("host", "rm", "host3", "--yes-i-really-mean-it")
    second.up()
    first.wait_until_healthy()

    fio = start_load(second)
    # The command gives daemons at least five seconds to store their new keys. It is interrupted before that.
    removal = first.nacre.spawn("removal", "host", "rm", "host3")
    with pytest.raises(subprocess.TimeoutExpired):
        removal.child.wait(3)
    removal.kill()

    def repeat_removal():
        result = first.nacre.attempt("host", "rm", "host3")
        return result.returncode == 0 and result.stdout + result.stderr

    assert "nacre auth rotate client.vms" in wait_until("the host is removed", repeat_removal)
    assert_has_no_access(third, first.nacre("auth", "get-key", "client.admin").strip())
    assert_key_is_rejected(first, "client.admin", old_keyring)
    assert "host3" not in first.nacre("osd", "tree")
    fio.finish()

    for host in (first, second):
        host.restart()
        host.nacre("host", "ls")
    assert (second.path / "osd.1/block").exists() and not (second.path / "osd.0").exists()


def drain_third_host(first):
    assert "places for 2 of the 3 copies" in first.nacre.refused("host", "drain", "host3")
    assert re.search("host drain host3. first", first.nacre.refused("host", "rm", "host3"))
    first.nacre("osd", "pool", "set", "rbd", "size", 2)
    first.nacre("host", "drain", "host3")
    assert {host["host"]: host["state"] for host in first.nacre.json("host", "ls")}["host3"] == "drained"


def assert_key_is_rejected(host, entity, keyring):
    assert keyring.exists()
    options = ("-m", "10.77.1.1,10.77.1.2", "-n", entity, "-k", keyring, "--connect-timeout", 3)
    host.run.refused(NACRE, "auth", "get", "client.admin", *options)


def assert_has_no_access(host, new_admin_key):
    assert_key_is_rejected(host, "client.admin", host.path / "keyring")
    assert_key_is_rejected(host, "client.nbd.host3", host.path / "keyring")
    assert_key_is_rejected(host, "mon.host3", host.path / "mon.host3/maps/keyring")
    assert_key_is_rejected(host, "osd.2", host.path / "osd.0/keyring")
    host.run.refused("grep", "-rlaF", "-D", "skip", "-e", new_admin_key, host.path, status=1)
    host.run.refused("timeout", 2, "nbdinfo", "--size", URI)


def back_up(host, workspace):
    host.process.stop()
    Command(workspace, "cp")("-a", host.path, "backup")
    host.up()


def restore(host, workspace):
    shutil.rmtree(host.path)
    Command(workspace, "cp")("-a", "backup", host.path)


def test_host_restored_from_before_the_others_joined_catches_up(hosts, workspace):
    first, second, third = hosts
    first.up("--mon-listen", first.address, "--osds", 1)
    back_up(first, workspace)
    second.join(first)
    third.join(second)
    third.wait_for_quorum(3)
    first.wait_until_healthy()
    data = random_bytes(4 * MIB)
    first.nacre("rbd", "create", "--size", "4M", IMAGE)
    second.write_image(IMAGE, data)

    first.process.kill()
    restore(first, workspace)
    first.up()
    assert first.nacre.json("rbd", "ls") == ["vm"]
    assert_same(first.read_image(IMAGE), data)
    third.wait_for_quorum(3)
    second.wait_until_healthy()
    assert "osd.0 comes back with an older copy" in second.nacre("log", "last", 100)


def test_restored_osd_does_not_serve_old_data_while_the_newest_copy_is_away(hosts, workspace):
    first, second, third = hosts
    hosts.start()
    first.nacre("rbd", "create", "--size", "4M", IMAGE)
    second.write_image(IMAGE, random_bytes(4 * MIB, "old"))
    back_up(first, workspace)
    second.wait_until_healthy()

    # Only the first two hosts get the new data. Then the first forgets it, and the second starts without its OSD.
    third.process.stop()
    wait_for_down_osds(second, 1)
    data = random_bytes(4 * MIB, "new")
    second.write_image(IMAGE, data)
    first.process.stop()
    second.process.stop()
    restore(first, workspace)
    (osd,) = second.path.glob("osd.*")
    away = osd.rename(workspace / "away")
    for host in hosts:
        host.up(wait=False)
    for host in hosts:
        host.wait_until_ready()
    wait_until("groups are unavailable", lambda: "PG_AVAILABILITY" in second.nacre.json("health")["checks"])
    first.run.refused("timeout", 8, "nbdcopy", URI, "old")

    second.process.stop()
    away.rename(osd)
    second.up()
    assert_same(first.read_image(IMAGE), data)
    second.wait_until_healthy()


def apply_documented_rule(host, workspace):
    """Runs the commands of docs/operate/hosts.md that put two copies on each of two hosts."""
    page = (TOP / "docs/operate/hosts.md").read_text()
    script = re.search("^nacre osd getcrushmap -o map.*?(?=^```)", page, re.M | re.S)[0]
    host.client("sh")("-ec", f'nacre() {{ "$0" "$@"; }}\n{script}', NACRE)


@pytest.mark.soak("failures")
def test_either_of_two_hosts_with_data_may_fail_if_a_third_has_a_monitor(hosts, workspace):
    first, second, small = hosts
    first.up("--mon-listen", first.address, "--osds", 2)
    second.join(first, "--osds", 2)
    small.join(first, "--osds", 0)
    assert not (small.path / "osd.0").exists()
    small.wait_for_quorum(3)
    apply_documented_rule(first, workspace)
    assert small.nacre.json("osd", "pool", "get", "rbd", "min_size")["min_size"] == 2
    small.wait_until_healthy()
    assert {len(group["acting"]) for group in first.nacre.json("pg", "ls")["pg_stats"]} == {4}
    first.nacre.json("pg", "dump")

    first.nacre("rbd", "create", "--size", "32M", IMAGE)
    for victim, survivor in ((first, second), (second, first)):
        fio = start_load(survivor)
        victim.process.kill()
        wait_for_down_osds(small, 2)
        survivor.run("nbdinfo", URI)
        # These objects are beyond the range of fio.
        survivor.run("qemu-io", "-f", "raw", "-c", "write -P 7 16M 16M", "-c", "read -P 7 16M 16M", URI)
        fio.finish()
        victim.up()
        small.wait_until_healthy()
