"""Attachments and keys decide which NVMe host sees which image."""

import contextlib
import errno
import uuid

import pytest
from harness.commands import Command
from harness.disks import wait_until_closed
from harness.error_advice import follow, printed
from harness.nvme import DISCOVERY, DISCOVERY_LOG, Controller, NVMeError, Status, connect_lines, discover, host_nqn
from harness.processes import wait_until

pytestmark = pytest.mark.soak("nvme")

HOST, OTHER = host_nqn(1), host_nqn(2)
OLD, NEW = b"o" * 4096, b"n" * 4096
SURE = "--yes-i-really-mean-it"


class Site:
    """A cluster with the image `disk`, and an NVMe gateway at `address`."""

    def __init__(self, cluster):
        self.cluster, self.workspace, self.nacre, self.rbd = cluster, cluster.workspace, cluster.nacre, cluster.rbd
        cluster.create_pool("rbd")
        cluster.create_image("disk", "8M")
        cluster.write_image("rbd/disk", OLD)
        wait_until_closed(self.rbd, "disk")
        self.address = self.start_gateway("first")

    def start_gateway(self, name, *options):
        address = self.workspace.address()
        self.cluster.start_gateway(name, "--nvme-listen", address, *options)
        return address

    def admit(self, image, *options, host=HOST):
        """Returns the subsystem."""
        return self.rbd.json("attachment", "add", "--nvme", host, image, *options)["nvme"]["disks"][0]["subsystem"]

    def connect(self, subsystem, host=HOST, **options):
        return Controller(self.workspace, self.address, subsystem, host, **options)

    def read(self, subsystem, **options):
        controller = self.connect(subsystem, **options)
        data = controller.read(0, 4096)
        controller.disconnect()
        return data

    def discovered(self, host=HOST, **options):
        return {entry.subsystem for entry in discover(self.workspace, self.address, host, **options)}

    def assert_refused(self, subsystem, **options):
        with pytest.raises(NVMeError) as refusal:
            self.connect(subsystem, **options)
        assert (refusal.value.status, refusal.value.is_final) == (Status.INVALID_HOST, True)

    def delete_pool(self, name, *options):
        self.nacre("osd", "pool", "delete", name, name, "--yes-i-really-really-mean-it", *options)


@pytest.fixture
def site(own_cluster):
    return Site(own_cluster())


def is_cut_off(controller):
    with contextlib.suppress(ConnectionError, NVMeError):
        controller.read(0, 512)
        return False
    return True


@pytest.mark.core
def test_host_sees_its_own_disks_at_all_gateways(site, workspace):
    addresses = {site.address, site.start_gateway("second")}
    script = site.rbd("attachment", "add", "--nvme", HOST, "disk")
    assert script == site.rbd("attachment", "add", "--nvme", HOST, "disk") == site.nacre("nvme", "setup", HOST)
    lines = connect_lines(script)
    assert {line.address for line in lines} == addresses
    assert {entry.address for entry in discover(workspace, site.address, HOST)} == addresses
    assert f"nvme://{site.address}" in site.nacre("gateway", "ls")
    controllers = [Controller(workspace, line.address, line.subsystem, line.host) for line in lines]
    assert [each.read(0, 4096) for each in controllers] == [OLD, OLD]
    (disk,) = site.nacre.json("nvme", "setup", HOST)["disks"]
    assert bytes.fromhex(disk["uuid"].replace("-", "")) in controllers[0].identify(3, 1)
    assert site.discovered(OTHER) == set()
    site.assert_refused(disk["subsystem"], host=OTHER)

    site.rbd("attachment", "rm", "disk", HOST)
    wait_until("the host reads no more", lambda: all(map(is_cut_off, controllers)))
    assert site.discovered() == set() and site.nacre.json("nvme", "ls") == []
    site.assert_refused(disk["subsystem"])

    # The host may still try to reconnect, with outdated writes.
    assert site.admit("disk") != disk["subsystem"]
    site.assert_refused(disk["subsystem"])
    assert site.nacre.json("nvme", "setup", HOST)["disks"][0]["device"] == disk["device"]


def test_discovery_reports_changes(site):
    watcher = site.connect(DISCOVERY)
    watcher.enable_events()
    changes = (
        lambda: site.admit("disk"),
        lambda: site.start_gateway("second"),
        lambda: site.rbd("attachment", "rm", "disk", HOST),
    )
    for count, change in enumerate(changes, 1):
        change()
        watcher.wait_for_event(DISCOVERY_LOG, count)
    assert site.discovered() == set()


def test_thin_disks_report_their_data(site):
    site.rbd("snap", "create", "disk@s")
    disk, snapshot = site.connect(site.admit("disk")), site.connect(site.admit("disk@s"))
    disk.write(5 << 20, NEW * 2)
    wait_until("the disks are counted", lambda: (disk.used(), snapshot.used()) == (3 * 4096, 4096))
    disk.discard((0, 8 << 20))
    wait_until("the disk is empty", lambda: disk.used() == 0)

    # Of 2,048 objects, the first half is full.
    site.rbd("create", "--size", "8M", "--object-size", "4K", "many")
    many = site.connect(site.admit("many"))
    for offset in range(0, 4 << 20, 1 << 20):
        many.write(offset, NEW * 256)
    wait_until("the sample is counted", lambda: many.used() == 4 << 20)
    site.rbd("create", "--size", "1T", "large")
    large = site.connect(site.admit("large"))
    large.write(0, NEW)
    wait_until("the first object stands only for itself", lambda: large.used() == 4096)


def test_disks_follow_their_image(site):
    site.rbd("snap", "create", "disk@s")
    site.cluster.write_image("rbd/disk", NEW)
    wait_until_closed(site.rbd, "disk")
    head, snapshot = site.admit("disk"), site.admit("disk@s")

    def check():
        assert site.discovered() == {head, snapshot}
        assert (site.read(head), site.read(snapshot)) == (NEW, OLD)

    site.rbd("rename", "disk", "renamed")
    site.rbd("snap", "rename", "renamed@s", "renamed@t")
    site.cluster.create_image("disk")
    check()
    site.cluster.create_pool("far")
    site.rbd("namespace", "create", "far/n")
    site.rbd("migration", "prepare", "renamed", "far/n/moved")
    connected = [site.connect(head), site.connect(snapshot)]
    for step in "execute", "commit":
        check()
        site.rbd("migration", step, "far/n/moved")
    assert [each.read(0, 4096) for each in connected] == [NEW, OLD]
    check()
    site.delete_pool("rbd")
    check()
    disks = site.nacre.json("nvme", "setup", HOST)["disks"]
    assert [each["image"] for each in disks] == ["far/n/moved", "far/n/moved@t"]
    assert (site.admit("far/n/moved"), site.admit("far/n/moved@t")) == (head, snapshot)
    for each in connected:
        each.disconnect()
    wait_until_closed(site.rbd, "far/n/moved")
    assert HOST in site.rbd.error("trash", "mv", "far/n/moved", status=errno.EBUSY)
    site.delete_pool("far", "--without-check")
    wait_until("the disks are gone", lambda: not site.discovered())
    site.assert_refused(head)


def test_snapshot_is_read_beside_any_writer(site):
    site.rbd("snap", "create", "disk@s")
    subsystem = site.admit("disk@s")
    site.cluster.write_image("rbd/disk", NEW)
    assert site.read(subsystem) == OLD
    assert f"{HOST} (reads @s)" in site.rbd("status", "disk")

    wait_until_closed(site.rbd, "disk")
    identifier = site.rbd.json("info", "disk")["id"]
    site.rbd("trash", "mv", "disk")
    assert site.discovered() == set()
    site.assert_refused(subsystem)
    site.rbd("trash", "restore", identifier)
    reader, other = site.connect(subsystem), site.connect(site.admit("disk@s", host=OTHER), OTHER)
    assert reader.is_read_only()
    site.rbd("attachment", "rm", "disk@s", OTHER)
    wait_until("the other host reads no more", lambda: is_cut_off(other))
    assert reader.read(0, 4096) == OLD

    reader.disconnect()
    other.disconnect()
    wait_until_closed(site.rbd, "disk")
    site.rbd("snap", "rm", "disk@s")
    site.rbd("snap", "create", "disk@s")
    assert site.discovered() == set() and site.rbd.json("attachment", "ls", "disk") == []
    site.assert_refused(subsystem)
    assert site.read(site.admit("disk@s")) == NEW


def test_reads_of_a_removed_snapshot_fail(site):
    """If the controller were closed, Linux 6.1 would hold the reads, and reconnect for ever."""
    site.rbd("snap", "create", "disk@s")
    reader = site.connect(site.admit("disk@s"))
    assert reader.read(0, 4096) == OLD
    site.rbd("snap", "rm", "disk@s")
    wait_until("the host reads no more", lambda: is_cut_off(reader))
    with pytest.raises(NVMeError) as refusal:
        reader.read(0, 4096)
    assert refusal.value.is_final
    reader.disconnect()


def test_disks_spread_over_the_gateways(site, workspace):
    addresses = [site.address, site.start_gateway("second")]
    controllers = []
    for number in range(24):
        site.rbd("create", "--size", "1M", f"d{number}")
        subsystem = site.admit(f"d{number}")
        controllers.append([Controller(workspace, address, subsystem, HOST) for address in addresses])
    assert {tuple(path.ana_state() for path in paths) for paths in controllers} == {(1, 2), (2, 1)}

    def states():
        (host,) = site.nacre.json("nvme", "ls")
        return [sorted(path["state"] for path in disk["paths"]) for disk in host["disks"]]

    wait_until("all paths are listed", lambda: states() == [["non-optimized", "optimized"]] * 24)
    assert "rbd/d7 " in site.nacre("nvme", "ls")


def test_gateway_without_rights_reports_a_path_error(own_cluster, workspace):
    site = Site(own_cluster(encrypted=True))
    site.cluster.create_pool("data")
    site.rbd("create", "--size", "1M", "--data-pool", "data", "split")
    keyring, rights = workspace / "narrow", 'profile rbd, allow command "nvme key fetch"'
    keyring.write_text(
        site.nacre("auth", "get-or-create", "client.narrow", "mon", rights, "osd", "profile rbd pool=rbd")
    )
    address, subsystem = site.start_gateway("narrow", "--id", "narrow", "--keyring", keyring), site.admit("split")
    narrow = Controller(workspace, address, subsystem, HOST)
    with pytest.raises(NVMeError) as refusal:
        narrow.read(0, 4096)
    assert (refusal.value.status, refusal.value.is_final, narrow.ana_state()) == (0x302, False, 3)
    assert site.read(subsystem) == bytes(4096)


def test_key_is_required_and_replaced(site, workspace):
    def key():
        return site.nacre.json("nvme", "setup", HOST)["key"]

    subsystem = site.admit("disk")
    site.admit("disk", "--read-only", host=OTHER)
    plain = site.connect(subsystem)
    assert SURE in site.nacre.error("nvme", "key", "create", HOST, status=errno.EPERM)
    site.nacre("nvme", "key", "create", HOST, SURE)
    site.assert_refused(subsystem)
    with pytest.raises(NVMeError):
        site.discovered()
    wait_until("the connection without TLS ends", lambda: is_cut_off(plain))
    first = key()
    assert site.discovered(key=first) == {subsystem}
    with pytest.raises(ConnectionError):
        site.connect(subsystem, OTHER, key=first)

    advice = printed(site.nacre, "nvme", "key", "rotate", HOST)
    old, new = site.connect(subsystem, key=first), site.connect(subsystem, key=key())
    follow(site.nacre, advice, "nvme key retire")
    wait_until("the connection with the old key ends", lambda: is_cut_off(old))
    with pytest.raises(ConnectionError):
        site.connect(subsystem, key=first)
    assert new.read(0, 4096) == OLD
    Command(workspace, "sh")("-n", "-c", site.nacre("nvme", "setup", HOST))

    assert SURE in site.nacre.error("nvme", "key", "rm", HOST, status=errno.EPERM)
    site.nacre("nvme", "key", "rm", HOST, SURE)
    assert site.read(subsystem) == OLD


def test_users_of_images_neither_admit_hosts_nor_read_keys(own_cluster, workspace):
    site = Site(own_cluster(encrypted=True))
    keyring = workspace / "user.keyring"
    site.nacre("auth", "get-or-create", "client.user", "mon", "profile rbd", "osd", "profile rbd", "-o", keyring)
    user = ("--id", "user", "--keyring", keyring)
    site.rbd.error("attachment", "add", "--nvme", HOST, "disk", *user, status=errno.EACCES)
    assert "attachments" not in site.rbd.json("status", "disk")
    site.nacre("nvme", "key", "create", HOST)
    site.nacre.error("nvme", "setup", HOST, *user, status=errno.EACCES)

    gateway = ("nbd", "--listen", "none", "--nvme-listen", workspace.address())
    advice = site.nacre.refused(*gateway, *user, status=errno.EPERM)
    site.nacre("auth", "caps", "client.user", "mon", advice.split("'")[-2], "osd", "profile rbd")
    site.address = site.start_gateway("second", *user)
    subsystem, setup = site.admit("disk"), site.nacre.json("nvme", "setup", HOST)
    assert site.address in setup["gateways"] and site.read(subsystem, key=setup["key"]) == OLD

    # The monitors keep their record, and it gives no access.
    site.rbd("attachment", "rm", "disk", HOST, *user)
    site.assert_refused(subsystem, key=setup["key"])


def test_refusals_change_nothing(site):
    add = site.rbd.extended("attachment", "add")
    for name in "web", "nqn.", "nqn.a b", "nqn.a;b", "nqn." + "a" * 220:
        assert "/etc/nvme/hostnqn" in add.error("--nvme", name, "disk", status=errno.EINVAL)
    assert "--nvme" in add.error("disk", HOST, status=errno.EINVAL)
    for image in "missing", "disk@missing":
        add.error("--nvme", HOST, image, status=errno.ENOENT)
    site.nacre.error("nvme", "setup", HOST, status=errno.ENOENT)
    listen = site.nacre.extended("nbd", "--listen", "none", "--nvme-listen")
    listen.refused(site.address, status=errno.EADDRINUSE)
    listen.error("localhost", status=errno.EINVAL)
    for option in "--shared", "--exclusive", "--only-exports", "--nvme-public-addr=0.0.0.0":
        listen.error(site.address, option, status=errno.EINVAL)
    site.cluster.stop("first")
    wait_until("the gateway has left", lambda: "nvme://" not in site.nacre("gateway", "ls"))
    assert "--nvme-listen" in add.error("--nvme", HOST, "disk", status=errno.ENXIO)
    assert "attachments" not in site.rbd.json("status", "disk") and site.nacre.json("nvme", "ls") == []


def test_paths_leave_watches_for_other_clients(site, workspace):
    for name, more in ("second", 7), ("third", 6):
        site.start_gateway(name, *(f"--nvme-listen={workspace.address()}" for _ in range(more)))
    for number in [*range(8), 0]:
        site.admit("disk", "--read-only", host=host_nqn(number))
    assert "128 paths" in site.rbd.error("attachment", "add", "--nvme", host_nqn(8), "disk", status=errno.EDQUOT)


def test_wildcard_listeners_announce_reachable_addresses(hosts, workspace):
    first, second, client = hosts
    hosts.add_second_network()
    second.ip("addr", "add", "fd77::2/64", "dev", "eth0", "nodad")
    first.up("--mon-listen", first.address, "--osds", 1, "--nvme-listen", "::", "--nvme-listen", "127.0.0.1:4421")
    second.join(first, "--nvme-listen", "0.0.0.0", "--nvme-listen", "fd77::2")
    client.join(first)
    client.wait_for_quorum(3)
    first.nacre("osd", "pool", "create", "vms", 8)
    first.nacre("rbd", "create", "--size", "8M", "vms/disk")
    add = first.nacre.extended("rbd", "attachment", "add", "--nvme", HOST, "vms/disk")
    follow(first.nacre, add.error(status=errno.ENOKEY), "nvme key create")
    others = {"10.77.1.2:4420", "fd77::2:4420"}
    assert {line.address for line in connect_lines(add())} == {"10.77.1.1:4420", *others}

    options = {"key": add.json()["nvme"]["key"], "source": "0.0.0.0"}
    with client.entered():
        for port in 4420, 8009:
            entries = discover(workspace, f"10.77.2.1:{port}", HOST, **options)
            assert {entry.address for entry in entries} == {"10.77.2.1:4420", *others}
        assert Controller(workspace, "10.77.1.2:4420", entries[0].subsystem, HOST, **options).size() == 8 << 20
        for port in 4420, 8009:
            with pytest.raises((NVMeError, ConnectionError)):
                discover(workspace, f"10.77.1.1:{port}", OTHER, source=client.address)


@pytest.mark.core
@pytest.mark.long
def test_attachment_is_bound_to_one_host_id(own_cluster):
    site = Site(own_cluster())
    ours, theirs = uuid.UUID(int=0x0102 << 100), uuid.UUID(int=7)
    add = site.rbd.extended("attachment", "add", "--nvme", HOST, "disk")
    subsystem = site.admit("disk")
    host, twin = (site.connect(subsystem, host_id=each) for each in (ours, theirs))
    script = add("--host-id", f"{str(ours).upper()}\n")
    assert f"--hostid={ours}" in connect_lines(script)[0].text and f"{ours} /etc/nvme/hostid" in script
    with pytest.raises(ConnectionError):
        twin.write(0, NEW)
    site.assert_refused(subsystem, host_id=theirs)
    host.write(4096, NEW)
    site.address = site.start_gateway("second")
    site.assert_refused(subsystem, host_id=theirs)
    assert site.read(subsystem, host_id=ours) == OLD

    assert site.admit("disk", "--wait-for-space") == subsystem
    (row,) = site.rbd.json("attachment", "ls", "disk")
    assert (row["host_id"], row["wait_for_space"]) == (str(ours), True)
    add.error("--host-id", "web", status=errno.EINVAL)
    follow(site.nacre, add.error("--host-id", theirs, status=errno.EEXIST), "rbd attachment rm", "disk", HOST)
    successor = site.admit("disk", "--host-id", theirs)
    for each in subsystem, successor:
        site.assert_refused(each, host_id=ours)
    assert site.read(successor, host_id=theirs) == OLD


def test_writes_of_an_attachment_wait_for_space(own_cluster):
    site = Site(own_cluster())
    host = site.connect(site.admit("disk", "--wait-for-space"))
    host.write(0, NEW)
    site.nacre("osd", "pool", "set-quota", "rbd", "max_bytes", "1K")
    wait_until("the quota is reached", lambda: "POOL_FULL" in site.cluster.health_checks())
    request = host.start_write(4 << 20, NEW)
    wait_until("the write waits", lambda: "CLIENT_AWAITS_SPACE" in site.cluster.health_checks())
    site.nacre("osd", "pool", "set-quota", "rbd", "max_bytes", 0)
    host.finish(request)
    assert host.read(4 << 20, 4096) == NEW
