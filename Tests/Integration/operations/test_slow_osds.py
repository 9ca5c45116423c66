"""An OSD with a sick disk or a lossy link is demoted and set aside, and returns. Clients verify their data."""

import re
import time

import pytest
from harness.disks import Fio
from harness.erasure import Pool
from harness.health import wait_for_check, wait_for_health_ok
from harness.host_clusters import PG_NUM, POOL, NacreHosts
from harness.processes import wait_until
from harness.single_writer import SingleWriter

pytestmark = pytest.mark.soak("slow-osds")

# Seconds for which a test watches that a step is not taken. The monitors would take it well within this time.
WATCH = 15


class Scene(NacreHosts):
    """Three hosts, and a client on one of them. `sick` is the OSD that tests slow, and `other` is on the third host."""

    def start(self):
        super().start()
        self.other, self.sick = map(self.osd_of, self.assign_roles())
        self.pool = Pool(self.admin, POOL)
        # Small objects reach all PGs.
        self.rbd("create", "--size", "16M", "--object-size", "128K", f"{POOL}/vm")
        self.writer = SingleWriter(self.on(self.client), self.uri("vm"))

    def slow_disk(self):
        self.disks[self.sick].imitate("dying")

    def set_action(self, action):
        self.admin("config", "set", "mon", "mon_osd_slow_action", action)

    def log(self):
        return self.admin("log", "last", 500)

    def has(self, **fields):
        """Whether the sick OSD has these fields in `osd dump`."""
        self.writer.check()
        record = self.osd_records()[self.sick]
        return all(record.get(name) == value for name, value in fields.items())

    def wait_for(self, **fields):
        wait_until(f"osd.{self.sick} has {fields}", lambda: self.has(**fields))

    def wait_until_aside(self):
        self.wait_for(slow="set-aside", up=0)
        self.writer.wait_for_progress()

    def assert_keeps(self, seconds=WATCH, **fields):
        end = time.monotonic() + seconds

        def has_kept():
            assert self.has(**fields), f"osd.{self.sick} no longer has {fields}:\n{self.log()}"
            return time.monotonic() >= end

        wait_until(f"osd.{self.sick} has kept {fields}", has_kept, longest_pause=1)

    def primaries(self):
        return {group["pgid"]: group["acting_primary"] for group in self.pool.groups()}

    def wait_until_demoted(self):
        self.wait_for(slow="demoted", up=1)
        healthy = set(self.osds) - {self.sick}
        wait_until("the healthy OSDs are the primaries", lambda: set(self.primaries().values()) == healthy)

    def finish(self):
        """The client has the right data, no healthy OSD was taken for slow, and all daemons stop cleanly."""
        self.writer.finish()
        log = self.log()
        assert set(re.findall(r"osd\.(\d+) is (?:demoted|set aside)", log)) <= {str(self.sick)}, log
        self.disks[self.sick].heal()
        self.loss.heal()
        self.stop()

    def heal_and_finish(self):
        self.heal()
        wait_for_health_ok(self.admin)
        assert self.pool.deep_scrub() == []
        self.finish()


@pytest.fixture
def scene(workspace):
    scene = Scene(workspace)
    scene.start()
    return scene


@pytest.mark.core
@pytest.mark.long
def test_osd_with_a_sick_disk_is_set_aside(scene):
    scene.slow_disk()
    scene.wait_until_aside()
    assert re.search(rf"(?s)osd\.{scene.sick} is demoted.*osd\.{scene.sick} is set aside", scene.log())
    wait_for_check(scene.admin, "OSD_SLOW", f"osd.{scene.sick}", "its disk")
    wait_for_check(scene.admin, "PG_DEGRADED")
    scene.finish()


def test_sick_disk_is_found_under_large_and_parallel_writes(scene):
    scene.create_filled_image("large", 256)
    load = Fio(scene.on(scene.client), *scene.fio_target("large"), "--rw=randwrite", "--bs=64k", "--iodepth=8")
    start = time.monotonic()
    scene.disks[scene.sick].imitate("sick")
    scene.wait_until_aside()
    print(f"set aside after {time.monotonic() - start:.0f} s")
    load.finish()
    scene.finish()


def test_osd_that_keeps_standing_still_is_set_aside(scene):
    daemon = scene.daemons[f"osd.{scene.sick}"]

    def stall():
        daemon.freeze()
        time.sleep(4)
        daemon.resume()
        time.sleep(1.5)
        return scene.has(slow="set-aside")

    wait_until("it is set aside", stall)
    wait_for_check(scene.admin, "OSD_SLOW", f"osd.{scene.sick}", "its machine stands still")
    scene.finish()


def test_osd_returns_only_when_its_disk_is_well(scene):
    before = scene.primaries()
    scene.slow_disk()
    scene.wait_until_aside()
    # This is longer than an OSD that is well stays aside.
    scene.assert_keeps(45, slow="set-aside", up=0)
    scene.heal()
    assert f"osd.{scene.sick} is fast again" in scene.log()
    wait_until("the OSD has its primary roles again", lambda: scene.primaries() == before)
    scene.heal_and_finish()


@pytest.mark.parametrize("monitor", ["follower", "leader"])
def test_osd_of_a_lossy_host_is_aside_until_its_link_is_well(scene, monitor):
    if monitor == "leader":
        scene.sick, scene.other = scene.other, scene.sick
    host = scene.host_of(scene.sick)
    scene.loss.start(host)
    scene.wait_until_aside()
    wait_for_check(scene.admin, "OSD_SLOW", f"osd.{scene.sick}", f"its link {host.address}")
    scene.assert_keeps(45, slow="set-aside", up=0)
    scene.heal_and_finish()


def test_loss_between_two_hosts_is_only_a_warning(scene):
    scene.loss.start(scene.host_of(scene.sick), scene.host_of(scene.other))
    wait_for_check(scene.admin, "OSD_SLOW_LINK")
    scene.assert_keeps(slow=None, up=1)
    scene.heal_and_finish()


@pytest.mark.parametrize("failure", ["process", "host"])
def test_sick_osd_returns_when_another_fails(scene, failure):
    scene.slow_disk()
    scene.wait_until_aside()
    if failure == "process":
        scene.daemons[f"osd.{scene.other}"].kill()
    else:
        scene.host_of(scene.other).disconnect()
    scene.wait_for(up=1)
    scene.writer.wait_for_progress()
    # It has one of the last two copies.
    scene.assert_keeps(up=1)
    if failure == "process":
        scene.start_osd(scene.other)
    scene.heal_and_finish()


def test_sick_osd_restarts_demoted_and_is_set_aside_again(scene):
    scene.slow_disk()
    scene.wait_until_aside()
    scene.daemons[f"osd.{scene.sick}"].stop()
    scene.start_osd(scene.sick)
    scene.wait_for(slow="demoted", up=1)
    scene.wait_until_aside()
    scene.finish()


def test_nodown_keeps_a_sick_osd_up(scene):
    scene.admin("osd", "set", "nodown")
    scene.slow_disk()
    scene.wait_until_demoted()
    scene.assert_keeps(slow="demoted", up=1)
    scene.admin("osd", "unset", "nodown")
    scene.wait_until_aside()
    scene.finish()


def test_osd_that_stays_sick_is_marked_out_unless_noout_is_set(scene):
    scene.admin("osd", "set", "noout")
    scene.admin("config", "set", "mon", "mon_osd_down_out_interval", 5)
    scene.slow_disk()
    scene.wait_until_aside()
    scene.assert_keeps(up=0, weight=1)
    scene.admin("osd", "unset", "noout")
    scene.wait_for(up=0, weight=0)
    assert f"osd.{scene.sick} is marked out" in scene.log()
    scene.heal_and_finish()


def test_setting_limits_what_happens_to_a_sick_osd(scene):
    assert "set-aside" in scene.admin.error("config", "set", "mon", "mon_osd_slow_action", "remove")
    before = scene.primaries()
    scene.set_action("warn")
    scene.slow_disk()
    wait_for_check(scene.admin, "OSD_SLOW", f"osd.{scene.sick}", "its disk")
    scene.assert_keeps(slow=None, up=1)
    assert scene.primaries() == before

    scene.set_action("demote")
    scene.wait_until_demoted()
    scene.assert_keeps(slow="demoted", up=1)

    scene.set_action("set-aside")
    scene.wait_until_aside()

    scene.set_action("warn")
    scene.wait_for(slow=None, up=1)
    scene.heal_and_finish()


def test_primary_affinity_of_the_administrator_is_kept(scene):
    scene.set_action("demote")
    scene.admin("osd", "primary-affinity", scene.sick, 0.5)
    scene.slow_disk()
    scene.wait_until_demoted()
    assert scene.has(primary_affinity=0.5)

    scene.admin("osd", "primary-affinity", scene.sick, 0.75)
    assert scene.has(slow="demoted", primary_affinity=0.75)
    scene.set_action("set-aside")
    scene.wait_until_aside()
    scene.heal()
    assert scene.has(slow=None, primary_affinity=0.75)
    wait_until("the OSD is a primary again", lambda: scene.sick in scene.primaries().values())
    scene.finish()


def primaries_of_librados(scene):
    """A listing asks the primary of each PG, and the client's log names these."""
    result = scene.on(scene.client, "rados").attempt("-p", POOL, "ls", "--debug-objecter=15", "--log-to-stderr=true")
    assert result.returncode == 0, result.stderr[-2000:]
    found = {group: int(osd) for group, osd in re.findall(r"_send_op \d+ to (\S+) on osd\.(\d+)", result.stderr)}
    assert len(found) == PG_NUM
    return found


def test_librbd_finds_the_same_primaries_and_continues(scene):
    scene.admit_ceph_clients()
    scene.rbd("create", "--size", "16M", "--object-size", "128K", f"{POOL}/theirs")
    librbd = SingleWriter(scene.on(scene.client), f"rbd:{POOL}/theirs")
    before = primaries_of_librados(scene)
    assert before == scene.primaries() and scene.sick in before.values()

    scene.set_action("demote")
    scene.slow_disk()
    scene.wait_until_demoted()
    assert primaries_of_librados(scene) == scene.primaries()
    librbd.wait_for_progress()

    scene.set_action("set-aside")
    scene.wait_until_aside()
    librbd.wait_for_progress()

    scene.heal()
    wait_until("librados finds the first primaries again", lambda: primaries_of_librados(scene) == before)
    librbd.wait_for_progress()
    librbd.finish()
    scene.finish()
