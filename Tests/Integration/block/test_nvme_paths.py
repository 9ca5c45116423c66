"""An NVMe host has several paths to an image, and none of its writes is applied late."""

import contextlib
import errno
import urllib.request

import nbd
import pytest
from harness.connections import BLOCK, Connection, Link
from harness.disks import wait_until_closed
from harness.images import Images
from harness.nvme import (
    ANA_LOG,
    CHANGED_NAMESPACES_LOG,
    READ,
    WRITE_ZEROES,
    Controller,
    NVMeError,
    Status,
    host_nqn,
    range_command,
    retrying,
)
from harness.processes import wait_until

pytestmark = pytest.mark.soak("nvme")
OPTIMIZED, NON_OPTIMIZED = 1, 2


def block(byte):
    return bytes([byte]) * BLOCK


class Site:
    """A cluster with the NVMe gateways `a` and `b`."""

    def __init__(self, images):
        self.images, self.cluster, self.rbd, self.workspace = images, images.cluster, images.rbd, images.workspace
        self.addresses, self.metrics = ({name: self.workspace.address() for name in "ab"} for _ in range(2))
        for name, address in self.addresses.items():
            self.cluster.start_gateway(name, "--nvme-listen", address, "--metrics-listen", self.metrics[name])

    def create(self, *options):
        self.rbd("create", "--size", "16M", "disk", *options)
        return Host(self, 1)

    def create_clone(self):
        self.images.create("parent", "16M", block(9) * 4)
        self.rbd("snap", "create", "parent@s")
        self.images.clone("parent@s", "disk")
        return Host(self, 1)


class Host:
    """A host to which `disk` is attached."""

    def __init__(self, site, number, *options):
        self.site, self.name = site, host_nqn(number)
        attachment = site.rbd.json("attachment", "add", "--nvme", self.name, "disk", *options)
        self.attachment, self.subsystem = attachment["number"], attachment["nvme"]["disks"][0]["subsystem"]

    def connect(self, gateway, **options):
        """`gateway` is a name or an address."""
        address = self.site.addresses.get(gateway, gateway)

        def attempt():
            try:
                return Controller(self.site.workspace, address, self.subsystem, self.name, **options)
            except NVMeError as error:
                assert error.status == Status.CONTROLLER_BUSY
                return None

        return wait_until("the gateway admits the host", attempt)

    def write(self, path, gateway, byte, offset=0):
        """Returns the path that has written. On a busy machine, a former writer may have been fenced."""
        try:
            retrying(lambda: path.write(offset, block(byte)))
        except ConnectionError:
            path = self.connect(gateway)
            retrying(lambda: path.write(offset, block(byte)))
        return path


@pytest.fixture
def site(own_images):
    return Site(own_images)


def refusal(action):
    with pytest.raises(NVMeError) as caught:
        action()
    return caught.value.status, caught.value.is_final


@pytest.mark.parametrize(
    ("second", "options"), [pytest.param("b", (), marks=pytest.mark.core), ("a", ()), ("b", ("--image-shared",))]
)
def test_write_that_the_network_holds_back_is_not_applied(site, second, options):
    host, link = site.create(*options), Link(site.workspace, site.addresses[second])
    live = host.write(host.connect("a"), "a", 1)
    dead = host.connect(link.address, rearms=False)
    assert live.id != dead.id and [live.ana_state(), dead.ana_state()] == [OPTIMIZED, NON_OPTIMIZED]
    link.hold()
    late = dead.start_write(0, block(2))
    for byte in 2, 3:
        live.write(0, block(byte))
    link.release()
    dead.wait_for_event(ANA_LOG)
    live = host.write(live, "a", 4, offset=BLOCK)
    assert live.read(0, 2 * BLOCK) == block(3) + block(4)

    # A confirmation is of no use after another takeover.
    dead.rearms = True
    with pytest.raises((NVMeError, ConnectionError)):
        dead.finish(late)
    assert site.cluster.content("disk")[:BLOCK] == block(3)


def test_path_without_a_confirmation_is_closed(site):
    path = site.create().connect("a", rearms=False)
    with pytest.raises(ConnectionError):
        path.write(0, block(1))
    wait_until_closed(site.rbd, "disk")
    assert site.cluster.content("disk")[:BLOCK] == block(0)


@pytest.mark.core
def test_acknowledged_write_survives_a_crash_of_the_gateway_and_all_osds(site):
    host = site.create()
    path, data = host.connect("a"), bytes(range(256)) * 1024
    # The write covers two objects.
    offset = (4 << 20) - BLOCK
    path.write(offset, data)
    osds = [f"osd.{number}" for number in site.cluster.osds]
    site.cluster.kill("a", *osds)
    site.cluster.start_again(*osds)
    assert host.write(host.connect("b"), "b", 1).read(offset, len(data)) == data


@pytest.mark.timed
@pytest.mark.parametrize("fault", ["kill", "freeze", "stop"])
def test_hosts_of_a_shared_image_leave_a_failed_gateway(site, within, fault):
    hosts = [site.create("--image-shared"), Host(site, 2)]
    old, new = ([host.connect(name) for host in hosts] for name in "ab")
    for index in 0, 1, 0, 1:
        old[index].write(index * BLOCK, block(1))
    assert [path.events for path in old] == [[ANA_LOG]] * 2, "the hosts have displaced each other"

    getattr(site.cluster.daemons["a"], fault)()
    late = old[0].start_write(0, block(2)) if fault == "freeze" else None
    for index in 1, 0:
        with within(3):
            hosts[index].write(new[index], "b", 3, index * BLOCK)
    if late:
        site.cluster.daemons["a"].resume()
        with pytest.raises(ConnectionError):
            old[0].finish(late)
    else:
        site.cluster.start_again("a")
    assert new[0].read(0, 2 * BLOCK) == block(3) * 2
    assert hosts[0].write(hosts[0].connect("a"), "a", 4).read(0, BLOCK) == block(4)


@pytest.mark.parametrize("is_clone", [False, True])
def test_lock_is_disabled_under_a_connected_host(site, is_clone):
    source = site.create_clone() if is_clone else site.create()
    old = source.write(source.connect("a"), "a", 1)
    if is_clone:
        assert "migrate it" in site.rbd.error("feature", "disable", "disk", "exclusive-lock", status=errno.EOPNOTSUPP)
        for step in "prepare", "execute", "commit":
            site.rbd("migration", step, "disk")
    site.rbd("feature", "disable", "disk", "exclusive-lock")
    target = Host(site, 2)
    new = target.write(target.connect("b"), "b", 2, BLOCK)
    for byte in 4, 5:
        retrying(lambda byte=byte: old.write(0, block(byte)))
        new.write(BLOCK, block(byte))
        assert old.read(0, 2 * BLOCK) == new.read(0, 2 * BLOCK) == block(byte) * 2

    site.rbd("attachment", "rm", "disk", source.name)
    site.rbd("feature", "enable", "disk", "exclusive-lock")
    assert target.write(new, "b", 6).read(0, BLOCK) == block(6)
    assert "1 exclusive lock" in site.rbd("lock", "ls", "disk")


def test_path_that_has_missed_the_end_of_the_lock_is_fenced(site):
    """It would skip the objects that it knows as absent, although another host has written them."""
    site.rbd("create", "--size", "512M", "--object-size", "1M", "disk")
    source = Host(site, 1)
    old = source.write(source.connect("a"), "a", 1)
    for _ in range(3):
        old.discard((1 << 20, 500 << 20))
    site.cluster.daemons["a"].freeze()
    disable = site.rbd.spawn("disable", "feature", "disable", "disk", "exclusive-lock")
    wait_until("the feature is gone", lambda: "exclusive-lock" not in site.rbd.json("info", "disk")["features"])
    disable.kill()

    target = Host(site, 2)
    new = target.write(target.connect("b"), "b", 2, 9 << 20)
    zero = old.queues[0].start(range_command(WRITE_ZEROES, 8 << 20, 2 << 20))
    site.cluster.daemons["a"].resume()
    with pytest.raises((NVMeError, ConnectionError)):
        old.finish(zero)
    assert new.read(9 << 20, BLOCK) == block(2)


def test_paths_that_write_at_once_agree_on_one(site):
    host = site.create()
    paths = [host.connect(name) for name in "aab"]
    writes = [(path, path.start_write(0, block(1))) for path in paths]
    outcomes = []
    for path, write in writes:
        with contextlib.suppress(NVMeError):
            path.finish(write)
        outcomes.append(write.status_field >> 1)
    assert set(outcomes) - {Status.ANA_TRANSITION} == {Status.SUCCESS}
    assert sorted(path.ana_state() for path in paths) == [OPTIMIZED, NON_OPTIMIZED, NON_OPTIMIZED]


def test_removed_attachment_ends_all_io_of_its_host_only(site):
    host, other, reader = site.create("--image-shared"), Host(site, 2), Host(site, 3, "--read-only")
    number = int(site.rbd("attachment", "add", "disk", "machine"))
    client = Connection(site.workspace, site.cluster.gateways["a"], f"disk@@attachment={number}")
    with pytest.raises(nbd.Error):
        Connection(site.workspace, site.cluster.gateways["a"], f"disk@@attachment={host.attachment}")
    active, idle, kept, reading = host.connect("a"), host.connect("b"), other.connect("a"), reader.connect("b")
    active.write(0, block(1))
    assert client.write(2) == "ok" and reading.read(0, BLOCK) == block(2)
    kept.write(0, block(3))
    for each in host, reader:
        site.rbd("attachment", "rm", "disk", each.attachment)
    for path in active, idle, reading:
        assert refusal(lambda path=path: path.write(0, block(4))) == (Status.WRITE_PROTECTED, True)
        assert refusal(lambda path=path: path.read(0, BLOCK))[1]
    assert client.read() == 3 and client.write(5) == "ok"
    kept.write(0, block(6))


def test_paths_follow_commands_on_a_clone(site):
    host = site.create_clone()
    path, standby = host.connect("a"), host.connect("b")
    reader = Connection(site.workspace, site.cluster.gateways["b"], "disk")
    assert reader.read() == standby.read(0, BLOCK)[0] == 9
    path.write(0, block(1))
    assert reader.read() == standby.read(0, BLOCK)[0] == 1

    (lock,) = site.rbd.json("lock", "ls", "disk")
    site.cluster.create_pool("other")
    commands = [
        ("lock", "rm", "disk", lock["id"], lock["locker"]),
        ("flatten", "disk"),
        ("resize", "--size", "32M", "disk"),
        ("rename", "disk", "renamed"),
        ("migration", "prepare", "renamed", "other/moved"),
        ("migration", "execute", "other/moved"),
        ("migration", "commit", "other/moved"),
    ]
    for byte, command in enumerate(commands, 2):
        site.rbd(*command)
        path.write(0, block(byte))
        assert standby.read(0, 2 * BLOCK) == block(byte) + block(9), command
    standby.wait_for_event(CHANGED_NAMESPACES_LOG)
    host.write(standby, "b", 20, offset=30 << 20)


@pytest.mark.timed
def test_frozen_reader_of_a_clone_does_not_delay_a_failover(site, within):
    host = site.create_clone()
    old, new = host.connect("a"), host.connect("b")
    reader = Connection(site.workspace, site.cluster.gateways["a"], "disk")
    assert reader.read(BLOCK) == 9
    old.write(8 << 20, block(1))
    assert reader.read(BLOCK) == 9
    site.cluster.daemons["a"].freeze()
    with within(3):
        host.write(new, "b", 2, BLOCK)
    site.cluster.daemons["a"].resume()
    assert reader.read(BLOCK) == 2


def test_host_cannot_return_to_an_image_that_was_rolled_back(site):
    host = site.create()
    site.rbd("snap", "create", "disk@s")
    host.write(host.connect("a"), "a", 1).lose()
    host.connect("b").disconnect()
    wait_until_closed(site.rbd, "disk")
    site.images.refused(errno.EBUSY, "may reconnect", "snap", "rollback", "disk@s")
    site.rbd("attachment", "rm", "disk", host.attachment)
    site.rbd("snap", "rollback", "disk@s")
    assert Host(site, 1).connect("a").read(0, BLOCK) == block(0)
    assert refusal(lambda: Controller(site.workspace, site.addresses["a"], host.subsystem, host.name))[1]


def test_readers_leave_watches_to_the_writer_and_to_commands(site):
    host, reader = site.create(), Host(site, 2, "--read-only")

    def connect_many():
        for _ in range(200):
            Controller(site.workspace, site.addresses["b"], reader.subsystem, reader.name, queues=0)

    assert refusal(connect_many) == (Status.CONTROLLER_BUSY, False)
    host.connect("a").write(0, block(1))
    site.rbd("snap", "create", "disk@s")


def test_writes_that_wait_for_a_limit_are_not_applied_late(site):
    host = site.create()
    dead = host.write(host.connect("a"), "a", 1)
    site.rbd("config", "image", "set", "disk", "rbd_qos_write_iops_limit", 1)
    dead.rearms = False
    writes = [dead.start_write(0, block(2)) for _ in range(60)]
    live = host.write(host.connect("b"), "b", 3)
    assert not dead.is_answered(writes[-1])
    wait_until("a waiting write has taken the image", lambda: dead.ana_state() == OPTIMIZED)
    host.write(live, "b", 4, offset=BLOCK)
    assert site.cluster.content("disk")[:BLOCK] == block(3)


def test_reports_show_the_host(site):
    path = site.create().connect("a", source="127.0.0.9")
    path.write(0, block(1))
    path.finish(site.cluster.stall("osd.0", lambda: path.start_write(0, block(2))))
    assert "127.0.0.9:" in site.rbd("status", "disk")
    wait_until("the gateway lists the host", lambda: "127.0.0.9:" in str(site.cluster.nacre.json("gateway", "ls")))
    assert "write" in site.cluster.nacre("slow", "disk")
    with urllib.request.urlopen(f"http://{site.metrics['a']}/metrics") as page:
        lines = page.read().decode().splitlines()
    assert any("disk" in line and "write" in line and line.endswith(f" {2 * BLOCK}") for line in lines)


def test_abandoned_reads_give_back_their_share_of_a_limit(site):
    host = site.create()
    site.rbd("config", "image", "set", "disk", "rbd_qos_read_iops_limit", 1)
    live = host.connect("a")
    # These would take a quarter of an hour.
    for _ in range(8):
        abandon_reads(host.connect("a"), 0)
    assert live.read(0, BLOCK) == block(0)


def abandon_reads(path, offset):
    for _ in range(120):
        path.queues[0].start(range_command(READ, offset, BLOCK), length=BLOCK)
    path.ana_state()
    path.lose()


def test_reads_of_an_inactive_pg_stop_no_others(own_cluster, workspace):
    site = Site(Images(own_cluster(osds=3), "rbd", workspace))
    cluster = site.cluster
    cluster.create_pool("single")
    cluster.nacre("config", "set", "mon", "mon_allow_pool_size_one", "true")
    cluster.nacre("osd", "pool", "set", "single", "size", 1, "--yes-i-really-mean-it")
    site.rbd("create", "--size", "16M", "disk", "--data-pool", "single", "--object-size", "1M")
    cluster.write_image("disk", block(1) * 4096)
    host = Host(site, 1)
    prefix = site.rbd.json("info", "disk")["block_name_prefix"]
    primaries = [cluster.primary("single", f"{prefix}.{index:016x}") for index in range(16)]
    served = next(index for index, osd in enumerate(primaries) if osd != primaries[0]) << 20
    cluster.stop(f"osd.{primaries[0]}")

    # A host resets its paths after each timeout. Together, these reads exceed a gateway's window.
    for _ in range(20):
        for name in "ab":
            abandon_reads(host.connect(name), 0)
    for name in "ab":
        path = host.connect(name)
        waiting = path.queues[0].start(range_command(READ, 0, BLOCK), length=BLOCK)
        assert path.read(served, BLOCK) == block(1) and not path.is_answered(waiting)
    cluster.start_again(f"osd.{primaries[0]}")
    assert path.finish(waiting).data == block(1)


def test_disks_spread_over_the_gateways_and_prefer_the_hosts_own(site):
    own = site.addresses["c"] = site.workspace.address().replace("127.0.0.1", "127.0.0.9")
    site.cluster.start_gateway("c", "--nvme-listen", own)
    host = site.create()
    wait_until(
        "the monitors know all gateways", lambda: own.split(":")[1] in site.cluster.nacre("nvme", "setup", host.name)
    )

    def preferred(source):
        (name,) = (name for name in "abc" if host.connect(name, source=source).ana_state() == OPTIMIZED)
        return name

    remote = set()
    for index in range(12):
        site.rbd("create", "--size", "1M", f"disk{index}")
        disks = site.rbd.json("attachment", "add", "--nvme", host.name, f"disk{index}")["nvme"]["disks"]
        host.subsystem = disks[0]["subsystem"]
        assert preferred("127.0.0.9") == "c"
        remote.add(preferred("127.0.0.5"))
    assert len(remote) > 1
