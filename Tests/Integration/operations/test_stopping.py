"""The cluster stops and starts as a whole, and a setup can be repeated."""

import errno

import nbd
import pytest
from harness.debian import Container
from harness.images import connect
from harness.manual import Page
from harness.processes import wait_until
from harness.services import start_cluster


def flags(nacre):
    return {"noout", "pausewr", "noscrub"}.intersection(nacre.json("osd", "dump")["flags"].split(","))


def test_cluster_stops_after_its_guests_and_starts_with_all_osds(own_cluster):
    cluster = own_cluster()
    nacre = cluster.nacre
    nacre("osd", "set", "noscrub")
    with connect(cluster.create_image("rbd/vm")) as guest:
        guest.pwrite(b"data", 0)
        assert "'rbd/vm' is in use" in nacre.error("cluster", "stop", status=errno.EBUSY)
    ((stop, start),) = Page("operate/stopping.md").blocks("By command")
    for _ in range(2):
        nacre(*stop.split()[1:])
    assert flags(nacre) == {"noout", "pausewr", "noscrub"}
    assert "`nacre cluster start`" in (status := nacre("status")) and "osd unset" not in status
    cluster.stop("osd.2")
    nacre("cluster", "start", "--after-boot")
    assert "without osd.2" in nacre.refused("cluster", "start", "--wait", 0, status=errno.ETIMEDOUT)
    cluster.start_again("osd.2")
    for _ in range(2):
        nacre(*start.split()[1:])
    assert flags(nacre) == {"noscrub"}
    assert cluster.read_image("rbd/vm")[:4] == b"data"


@pytest.mark.soak("services")
@pytest.mark.timeout(900)
def test_hosts_that_power_off_wait_for_the_last_guest(workspace, hosts, package):
    first, second, third = start_cluster(workspace, hosts, package)
    first.nacre("rbd", "create", "--size", "4M", "vm")
    # The client runs outside, because the systems have no QEMU.
    guest = nbd.NBD()
    guest.connect_uri(f"nbd+unix:///rbd/vm?socket={third.socket}")
    unit = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=true\nTimeoutStopSec=infinity\n"
    unit += "ExecStop=sh -c 'until [ -e /run/guest-ended ]; do sleep 0.2; done'\n"
    (third.root / "etc/systemd/system/incus.service").write_text(unit)
    third.sh("systemctl daemon-reload", "systemctl start incus")
    guest.pwrite(b"first", 0)

    third.begin_power_off()
    first.begin_power_off()
    first.wait_for_power_off()
    second.begin_power_off()
    wait_until(
        "the second host waits", lambda: "waits, because 'rbd/vm'" in second.run("journalctl", "-u", "nacre-shutdown")
    )
    guest.pwrite(b"last!", 0)
    guest.shutdown()
    third.run("touch", "/run/guest-ended")
    for system in second, third:
        system.wait_for_power_off()

    for system in first, second:
        system.boot()
    wait_until("the OSDs of the late host stay in", lambda: flags(first.nacre) == {"noout"})
    third.boot()
    first.wait_until_healthy()
    assert first.nacre("rbd", "export", "vm", "-")[:5] == "last!"


@pytest.mark.soak("services")
def test_setup_beside_ceph_can_be_repeated(workspace, hosts, package):
    first, second = (Container(workspace, host, package) for host in list(hosts)[:2])
    for system in first, second:
        system.sh("mkdir -p /var/lib/ceph/mon/ceph-a")
    setup = ("up", "--setup", "--if-needed", "--journal-size", "64M", "--osds", 1)
    for _ in range(2):
        outputs = [first.nacre(*setup, "--mon-listen", first.address)]
        first.systemctl("enable", "--now", "nacre")
        outputs.append(second.nacre(*setup, "--join", first.invite()))
        second.systemctl("enable", "--now", "nacre")
    assert all(output.startswith("unchanged") for output in outputs)
    first.nacre.refused(*setup, "--mon-listen", first.address, "--ports", "9000-9100", status=errno.EBUSY)
    first.nacre("config", "set", "global", "ceph_clients", "true")
    first.systemctl("restart", "nacre")
    for host in list(hosts)[:2]:

        def ports(host=host):
            return {int(line.split()[3].rpartition(":")[2]) for line in host.run.lines("ss", "-Hltn")}

        wait_until("all daemons listen", lambda ports=ports: ports() >= {6790, 7600})
        assert ports().isdisjoint({3300, 6789, 9283, *range(6800, 7569)})
