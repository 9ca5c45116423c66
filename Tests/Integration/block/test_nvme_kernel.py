"""Linux 6.1 and 6.12 use images through NVMe over TCP, with gateways on three hosts."""

import itertools
import json
import re
import time

import pytest
from harness.disks import MIB
from harness.faults import Firewalls
from harness.hosts import Hosts
from harness.nvme import connect_lines, host_nqn
from harness.nvme_guest import FIO, HOST, NVMeGuest, download_guests
from harness.nvme_link import LateLink
from harness.processes import wait_until
from harness.workspace import Workspace

pytestmark = pytest.mark.soak("nvme-kernels")

BOOT_SERVICE = "sed -n 's/^ExecStart=//p' /etc/systemd/system/nvme-nacre.service | sh"
PATH_FAILURE = (
    r"error recovery|Reconnecting in|failed to connect socket|Failed reconnect attempt|Successfully reconnected"
    r"|timeout|keep_?alive|failed to send request|receive failed|icresp|no usable path - requeuing"
)


class Site:
    """The first host has the cluster, the next three have a gateway each, and the last has the guest and the test."""

    def __init__(self, workspace):
        self.hosts = Hosts(workspace, 5)
        first = self.hosts[0]
        first.up("--mon-listen", first.address, "--osds", 3, "--busy-poll", 0)
        self.nacre, self.rbd = first.nacre, first.nacre.extended("rbd")
        self.gateway_hosts = {host.address: host for host in self.hosts[1:4]}
        self.gateways, self.attached, self._numbers = {}, [], itertools.count()
        for address, host in self.gateway_hosts.items():
            host.path = first.path
            self.start_gateway(address)

    def start_gateway(self, address):
        options = ("--nvme-listen", address, "--allow-remote", "--busy-poll", 0)
        self.gateways[address] = self.gateway_hosts[address].nacre.spawn(f"gateway-{address}", "nbd", *options)
        self.gateways[address].wait_for_output("^ready")

    def create(self, *options):
        name = f"disk{next(self._numbers)}"
        self.rbd("create", "--size", "64M", name, *options)
        return name

    def attach(self, image):
        """Returns the script for the host."""
        self.attached.append(image)
        return self.rbd("attachment", "add", "--nvme", HOST, image)

    def detach_all(self):
        while self.attached:
            self.rbd("attachment", "rm", self.attached.pop(), HOST)

    def content(self, image):
        return self.rbd("export", "--no-progress", image, "-", text=False)


@pytest.fixture(scope="module")
def site():
    download_guests()
    with Workspace() as workspace:
        site = Site(workspace)
        with site.hosts[-1].entered():
            yield site
        for gateway in site.gateways.values():
            gateway.stop()
        site.hosts.stop()


@pytest.fixture(scope="module", params=["6.12", "6.1"])
def machine(site, request):
    with Workspace() as workspace:
        yield NVMeGuest(workspace, request.param)


@pytest.fixture
def guest(machine, site):
    yield machine
    print(machine.sh("nvme disconnect-all; umount -l /mnt 2>/dev/null || true; : >/etc/nvme/discovery.conf; dmesg -c"))
    site.detach_all()
    site.nacre.attempt("nvme", "key", "rm", HOST)


def connect(site, guest, image):
    """Runs the printed script, and returns the device."""
    script = site.attach(image)
    guest.run_setup(script)
    guest.wait_for_paths(3)
    return guest.disk(connect_lines(script)[0].subsystem)


def writing_gateway(guest):
    def only_optimized():
        live = {address: path for address, path in guest.paths().items() if path.state == "live"}
        found = [address for address, path in live.items() if path.ana_state == "optimized"]
        return len(found) == 1 and found[0]

    return wait_until("one path is optimized", only_optimized)


def write_command(disk, letter):
    return f"yes {letter} | dd of={disk} bs=4k count=1 iflag=fullblock oflag=direct"


def first_letter(guest, disk):
    return guest.sh(f"dd if={disk} of=/tmp/block bs=4k count=1 iflag=direct 2>/dev/null; head -c 1 /tmp/block")


def test_printed_script_gives_a_disk_for_ext4(site, guest):
    image = site.create()
    disk = connect(site, guest, image)
    guest.sh(f"mkfs.ext4 -q {disk}; mount -t ext4 {disk} /mnt; {FIO} --bsrange=4k-2m --size=12M")
    site.rbd("resize", "--size", "96M", image)
    wait_until("the disk has grown", lambda: int(guest.sh(f"blockdev --getsize64 {disk}")) == 96 * MIB)
    guest.sh(f"resize2fs {disk}; umount /mnt")

    guest.disconnect()
    guest.sh(BOOT_SERVICE)
    guest.wait_for_paths(3)
    # The service runs again and again, and must add no paths.
    guest.sh(BOOT_SERVICE)
    assert guest.sh("cat /sys/class/nvme/*/ctrl_loss_tmo").split() == ["off"] * 3
    (listed,) = json.loads(guest.sh("nvme list -o json"))["Devices"]
    assert (listed["ModelNumber"], listed["PhysicalSize"]) == ("Nacre", 96 * MIB)
    assert 12 * MIB < listed["UsedBytes"] < 48 * MIB
    disk = listed["DevicePath"]
    guest.sh(f"e2fsck -fn {disk}")
    controller = next(iter(guest.paths().values())).controller
    for report in (
        "id-ctrl",
        "id-ns -n 1",
        "ns-descs -n 1",
        "smart-log",
        "error-log",
        "fw-log",
        "effects-log",
        "ana-log",
    ):
        guest.sh(f"nvme {report} /dev/{controller}")
    guest.sh(f"nvme write-zeroes {disk} -s 0 -c 8191; nvme flush {disk}; blkdiscard -o {4 * MIB} {disk}")
    assert site.content(image).count(0) == 96 * MIB
    guest.assert_clean_log()


def test_discovery_needs_no_port_and_reports_new_disks(site, guest):
    address = next(iter(site.gateways))
    guest.sh(f"nvme discover -t tcp -a {address} -q {HOST} --persistent")
    # This is the netlink socket from which udev would read.
    socat = "$([ ! -d /initramfs ] || echo chroot /initramfs) socat"
    guest.sh(f"{socat} -u -T 60 SOCKET-RECV:16:2:15:x00000000000001000000 - >/tmp/events 2>&1 &")
    subsystem = connect_lines(site.attach(site.create()))[0].subsystem
    wait_until("Linux has the event", lambda: "NVME_AEN=0x70f002" in guest.sh("tr '\\0' ' ' </tmp/events"))
    assert subsystem in guest.sh(f"nvme discover -t tcp -a {address} -q {HOST}")


def test_service_gives_its_timeouts_to_paths_of_other_programs(site, guest):
    connect(site, guest, site.create())
    guest.disconnect()
    guest.sh(f"nvme connect-all -t tcp -a {next(iter(site.gateways))} -q {HOST}")
    guest.wait_for_paths(3)
    timeouts = "cat /sys/class/nvme/*/ctrl_loss_tmo"
    assert guest.sh(timeouts).split() == ["600"] * 3
    guest.sh("sh /etc/nvme/nacre/timeouts")
    assert guest.sh(timeouts).split() == ["off"] * 3


def test_load_continues_when_the_lock_is_disabled_and_enabled(site, guest):
    image = site.create()
    with guest.load(connect(site, guest, image)):
        for action in "disable", "enable", "disable":
            site.rbd("feature", action, image, "exclusive-lock")
            guest.wait_for_writes()


@pytest.mark.parametrize("options", ["-g", "-G", "-g -G --nr-io-queues=1 --nr-write-queues=1", "--disable-sqflow"])
def test_disk_works_with_each_option_of_connect(site, guest, options):
    line = connect_lines(site.attach(site.create()))[0]
    guest.sh(f"{line.text} {options}")
    disk = guest.disk(line.subsystem)
    guest.sh(f"""
        head -c {MIB + 4096} /dev/urandom >/tmp/data
        dd if=/tmp/data of={disk} bs=1M oflag=direct
        dd if={disk} bs={MIB + 4096} count=1 iflag=direct | cmp - /tmp/data
    """)
    guest.assert_clean_log()


def test_snapshot_is_read_only(site, guest):
    image = site.create()
    disk = connect(site, guest, image)
    guest.sh(write_command(disk, "a"))
    site.rbd("snap", "create", f"{image}@first")
    guest.sh(write_command(disk, "b"))
    snapshot = connect(site, guest, f"{image}@first")
    assert guest.sh(f"blockdev --getro {snapshot}") == "1"
    assert "Write Protected" in guest.fails(f"nvme write-zeroes {snapshot} -s 0 -c 0")
    assert [first_letter(guest, snapshot), first_letter(guest, disk)] == ["a", "b"]
    guest.assert_clean_log()


def test_detached_host_gets_errors_until_it_connects_again(site, guest):
    image = site.create()
    disk = connect(site, guest, image)
    guest.sh(write_command(disk, "a"))
    site.detach_all()
    guest.fails(write_command(disk, "b"))
    assert site.content(image)[:1] == b"a"
    script = site.attach(image)
    guest.fails(write_command(disk, "b"))
    guest.run_setup(script)
    guest.sh(write_command(guest.disk(connect_lines(script)[0].subsystem), "c"))
    assert site.content(image)[:1] == b"c"


@pytest.mark.parametrize("options", [(), ("--image-shared",)], ids=["exclusive", "shared"])
def test_held_write_replaces_nothing(site, guest, workspace, options):
    image = site.create(*options)
    direct, other, _ = connect_lines(site.attach(image))
    link = LateLink(workspace, other.address, site.hosts[-1].address)
    guest.sh(f"nvme connect -t tcp -a 10.0.2.2 -s {link.address.split(':')[1]} -n {other.subsystem} -k 600 -c 600")
    disk = guest.disk(other.subsystem)
    link.hold()
    guest.sh(f"rm -f /tmp/written; ({write_command(disk, 'a')} && touch /tmp/written) >/dev/null 2>&1 &")
    wait_until("the network holds the write", lambda: b"a\n" * 2048 in link.held)
    link.cut()
    guest.sh(direct.text)
    wait_until("the host has repeated the write", lambda: guest.sh("ls /tmp/written"))
    guest.sh(write_command(disk, "b"))

    # Soon after a takeover, other paths refuse all writes. That must not be what stops this one.
    time.sleep(3)
    assert not link.was_closed and not link.late_replies
    link.release()
    wait_until("the gateway has handled the write", lambda: link.was_closed or link.late_replies)
    assert first_letter(guest, disk) == "b"
    guest.sh(write_command(disk, "c"))
    assert site.content(image)[:1] == b"c"
    guest.assert_clean_log(PATH_FAILURE)


@pytest.mark.timed
def test_load_continues_when_gateways_are_killed_and_stopped(site, guest, check_times):
    with guest.load(connect(site, guest, site.create())) as load:
        for ending in "kill", "kill", "stop":
            address = writing_gateway(guest)
            getattr(site.gateways[address], ending)()
            try:
                guest.wait_for_writes()
            finally:
                site.start_gateway(address)
            guest.wait_for_paths(3)
    guest.assert_clean_log(PATH_FAILURE)
    assert not check_times or load.pause < 3


@pytest.mark.timed
@pytest.mark.parametrize("fault", ["frozen", "unplugged"])
def test_load_continues_when_a_gateway_is_silent(site, guest, check_times, fault):
    with guest.load(connect(site, guest, site.create())) as load:
        address = writing_gateway(guest)
        gateway, host = site.gateways[address], site.gateway_hosts[address]
        begin, end = (gateway.freeze, gateway.resume) if fault == "frozen" else (host.disconnect, host.reconnect)
        begin()
        try:
            guest.wait_for_writes()
        finally:
            end()
        guest.wait_for_paths(3)
    guest.assert_clean_log(PATH_FAILURE)
    assert not check_times or load.pause < int(guest.sh("cat /sys/module/nvme_core/parameters/io_timeout"))


def test_gateway_that_reaches_no_osd_is_left(site, guest):
    firewalls = Firewalls()
    with guest.load(connect(site, guest, site.create())):
        address = writing_gateway(guest)
        firewalls.reject(site.gateway_hosts[address], site.hosts[:1], "tcp reset")
        try:
            wait_until("another path is optimized", lambda: writing_gateway(guest) != address)
            guest.wait_for_writes()
        finally:
            firewalls.heal()
        guest.wait_for_paths(3)
    guest.assert_clean_log(PATH_FAILURE)


def test_round_robin_settles_on_one_path(site, guest):
    disk = connect(site, guest, site.create())
    guest.sh(f"echo round-robin >/sys/block/{disk.removeprefix('/dev/')}/device/iopolicy")

    def uses_one_path():
        before = guest.paths()
        guest.wait_for_writes(150)
        return sum(path.writes > before[address].writes for address, path in guest.paths().items()) == 1

    with guest.load(disk):
        wait_until("one path has all writes", uses_one_path)
        address = writing_gateway(guest)
        site.gateways[address].kill()
        site.start_gateway(address)
        wait_until("one path has all writes again", uses_one_path)
    guest.assert_clean_log(PATH_FAILURE)


@pytest.mark.timed
@pytest.mark.parametrize("machine", ["6.12"], indirect=True)
def test_load_continues_while_the_tls_key_is_replaced(site, guest, check_times):
    # On a busy machine, encryption can occupy the emulated processors for seconds.
    delays = () if check_times else ("long keepalive RTT",)
    guest.sh("tlshd -s >/dev/console 2>&1 &")
    site.nacre("nvme", "key", "create", HOST)
    disk = connect(site, guest, site.create())
    line = connect_lines(site.nacre("nvme", "setup", HOST))[0]
    guest.sh(f"mkfs.ext4 -q {disk}; mount -t ext4 {disk} /mnt; {FIO} --bsrange=4k-1m; umount /mnt")
    guest.assert_clean_log(*delays)

    def keys_in_use():
        return set(guest.sh("cat /sys/class/nvme/*/tls_key").split())

    (old,) = keys_in_use()
    with guest.load(disk):
        site.nacre("nvme", "key", "rotate", HOST)
        # nvme-cli fails for a path that exists.
        guest.run_setup("set +e\n" + site.nacre("nvme", "setup", HOST))
        site.nacre("nvme", "key", "retire", HOST)
        wait_until("no path has the old key", lambda: old not in keys_in_use())
        guest.wait_for_paths(3)
    guest.assert_clean_log(PATH_FAILURE, *delays)

    # During a boot, nvme-cli's udev rule imports the keys.
    guest.disconnect()
    guest.sh("keyctl clear %:.nvme; nvme tls --import --keyfile /etc/nvme/tls-keys")
    guest.sh(BOOT_SERVICE)
    guest.wait_for_paths(3)
    (key,) = keys_in_use()
    guest.disconnect()

    guest.fails(re.sub(r" --tls\b", "", line.text))
    assert "is not allowed" in guest.sh("dmesg -c")
    # The other host could connect without TLS, but not with this host's key.
    other = connect_lines(site.rbd("attachment", "add", "--nvme", host_nqn(2), site.create()))[0]
    address, port = other.address.split(":")
    target = f"transport=tcp,traddr={address},trsvcid={port},nqn={other.subsystem},hostnqn={other.host}"
    guest.fails(f"echo {target},hostid={other.host[-36:]},tls,tls_key={int(key, 16)} >/dev/nvme-fabrics")
    assert "is not allowed" in guest.sh("dmesg -c")
