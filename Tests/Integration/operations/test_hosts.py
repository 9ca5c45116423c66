"""Three hosts, made by `nacre up` and `nacre up --join`. Any of them may fail, including the first."""

import re
import shutil
import stat

import pytest
from harness.disks import Fio
from harness.processes import wait_until


def wait_for_gateways(host):
    def serving():
        return [gateway for gateway in host.nacre.json("gateway", "ls") if gateway["state"] == "serves"]

    wait_until("three gateways serve", lambda: len(serving()) == 3)


def wait_for_known_monitors(host):
    def known():
        return re.search("^mon_host = (.*)", (host.path / "cluster.conf").read_text(), re.MULTILINE)[1].split(",")

    wait_until(f"{host.name} knows all monitors", lambda: len(known()) == 3)


def assert_serves(host):
    assert host.run("nbdinfo", "--size", "nbd://127.0.0.1/rbd/vm") == f"{32 << 20}\n"


@pytest.fixture
def cluster(hosts):
    """The hosts of a healthy cluster with the image `vm`."""
    hosts.start()
    wait_for_gateways(hosts[0])
    for host in hosts:
        wait_for_known_monitors(host)
    hosts[0].nacre("rbd", "create", "--size", "32M", "vm")
    return hosts


@pytest.mark.long
def test_monitors_vote_once_there_are_three(hosts):
    first, second, third = hosts
    first.up("--mon-listen", first.address, "--osds", 1)
    second.join(first)
    # Of two voters, either could stop both.
    assert len(first.voters()) == 1
    third.join(second)
    third.wait_for_quorum(3)
    first.wait_until_healthy()
    wait_for_gateways(first)

    first.nacre("rbd", "create", "--size", "32M", "vm")
    for host in hosts:
        host.run("nbdinfo", "--size", f"nbd+unix:///rbd/vm?socket={host.path}/nbd.sock")
        wait_for_known_monitors(host)


@pytest.mark.timed
def test_clients_see_no_error_when_another_host_is_killed(cluster, within):
    for number, victim in enumerate(cluster):
        client, other = cluster[(number + 1) % 3], cluster[(number + 2) % 3]
        image = f"rbd/vm{number}"
        client.nacre("rbd", "create", "--size", "32M", image)
        job = (
            "--ioengine=nbd",
            f"--uri=nbd://127.0.0.1/{image}",
            "--rw=randrw",
            "--bs=4k",
            "--iodepth=8",
            "--size=32M",
        )
        fio = Fio(client.run, *job, "--verify=crc32c", "--verify_backlog=64")
        client.process.wait_for_output(f"uses {image}")

        victim.process.kill()
        with within(10):
            client.nacre("status")
            other.nacre("status")
        wait_until("the host is missed", lambda client=client: "1 osds down" in client.nacre("health"))
        # A write needs only the remaining hosts.
        other.run("qemu-io", "-f", "raw", "-c", "write 0 4k", "nbd://127.0.0.1/rbd/vm")

        victim.up()
        victim.wait_for_quorum(3)
        client.wait_until_healthy()
        fio.finish()


@pytest.mark.long
@pytest.mark.timed
@pytest.mark.waits
def test_commands_do_not_wait_for_a_disconnected_host(cluster, within):
    first, second, _ = cluster
    first.disconnect()
    wait_until("the other hosts have a quorum", lambda: second.nacre.succeeds("status"))
    with within(2):
        result = second.nacre.attempt("status")
    assert result.returncode == 0 or "no quorum" in result.stderr

    wait_until("the host knows that it is alone", lambda: "no quorum" in first.nacre.attempt("status").stderr)
    with within(2.5):
        assert "no quorum" in first.nacre.refused("status")
    first.reconnect()
    first.wait_until_healthy()


@pytest.mark.long
def test_hosts_serve_through_key_rotation_restarts_and_the_loss_of_an_osd(cluster, workspace):
    first, second, third = cluster
    first.nacre("auth", "rotate", "client.admin", "-o", workspace / "new")
    # This host has only the old key of the administrator.
    second.restart()
    assert_serves(second)
    for host in cluster:
        shutil.copyfile(workspace / "new", host.path / "keyring")

    # A gateway that serves gets its new key when the monitors ask for it.
    first.nacre("auth", "rotate", "client.nbd.host3")
    first.restart()
    wait_for_gateways(first)
    key = first.nacre("auth", "get-key", "client.nbd.host3").strip()
    wait_until("host3 stores its new key", lambda: key in (third.path / "keyring").read_text())
    for host in cluster:
        assert_serves(host)

    first.nacre("auth", "rotate", "client.nbd.host3")
    first.nacre("auth", "rotate", "osd.2")
    third.restart()
    assert_serves(third)
    first.wait_until_healthy()

    # The last administrator stays. The key of a monitor recovers a lost key.
    refusal = first.nacre.refused("auth", "rm", "client.admin")
    assert refusal.startswith("nacre: nobody but client.admin may change keys")
    keyring = second.path / "mon.host2/maps/keyring"
    assert stat.S_IMODE(keyring.stat().st_mode) == 0o600
    second.nacre("-n", "mon.host2", "-k", keyring, "auth", "get", "client.admin", "-o", workspace / "found")
    assert (workspace / "found").read_text() == (workspace / "new").read_text()

    assert_restarts_without(first, second)
    assert_serves_without_osd(first, third)


def assert_restarts_without(first, second):
    """A host that restarts finds the third monitor while the first is down."""
    first.process.kill()
    second.restart()
    second.nacre("status")
    first.up()
    first.wait_until_healthy()


def assert_serves_without_osd(first, third):
    """A host that has lost its only OSD keeps its monitor and its gateway."""

    def remove():
        first.nacre("osd", "down", 2)
        return first.nacre.succeeds("osd", "purge", 2, "--yes-i-really-mean-it")

    wait_until("osd.2 is removed", remove)
    third.process.wait_for_output("this host goes on without an OSD")
    assert_serves(third)
    assert len(third.voters()) == 3
    third.restart()
    assert_serves(third)
