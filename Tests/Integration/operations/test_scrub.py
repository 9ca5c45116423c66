"""Data in the store of a stopped OSD is corrupted. Scrubs, reads and recovery detect and repair it."""

import os
import re
import struct
import time
from dataclasses import dataclass

import pytest
from harness.disks import MIB, assert_same, random_bytes
from harness.images import connect
from harness.osd_disks import corrupt
from harness.processes import wait_until

IMAGE = "rbd/kept"
SIZE = 64 * MIB
OBJECT = 4 * MIB
BLOCK = 4096
# Where the superblock has the lengths of the journal's two parts. The data follows the journal.
JOURNAL_LENGTH_OFFSETS = (64, 124)


@dataclass
class Location:
    """Where the byte at `offset` of the image is stored."""

    offset: int
    object: str
    group: str
    primary: int
    replica: int


def locate(cluster, offset):
    name = f"{cluster.rbd.json('info', IMAGE)['block_name_prefix']}.{offset // OBJECT:016x}"
    found = cluster.nacre.json("osd", "map", "rbd", name)
    primary = found["acting_primary"]
    return Location(offset, name, found["pgid"], primary, next(osd for osd in found["acting"] if osd != primary))


def restart_corrupted(cluster, osd, data, offset):
    cluster.stop(f"osd.{osd}")
    corrupt(cluster, osd, data, offset)
    cluster.start_again()


def wait_for_check(cluster, name):
    wait_until(f"the cluster reports {name}", lambda: name in cluster.health_checks())


def wait_until_repaired(cluster):
    """Many repairs on one disk raise a warning of their own, so this clears their counts."""

    def is_healthy():
        for osd in cluster.osds:
            cluster.nacre("osd", "clear-repairs", osd)
        return cluster.nacre.json("health")["status"] == "HEALTH_OK"

    wait_until("the cluster is healthy", is_healthy)


def scrub_state(cluster, group):
    return cluster.nacre.json("pg", "query", group)["scrub"]


@pytest.fixture
def data():
    return random_bytes(SIZE)


@pytest.fixture
def filled(own_cluster, data):
    """A healthy cluster whose image has `data`."""
    cluster = own_cluster()
    cluster.create_image(IMAGE)
    cluster.write_image(IMAGE, data)
    cluster.wait_until_healthy()
    return cluster


@pytest.mark.long
def test_deep_scrub_reports_a_corrupt_replica_until_it_is_repaired(filled, data):
    nacre, bad = filled.nacre, locate(filled, 5000 * BLOCK)
    restart_corrupted(filled, bad.replica, data, bad.offset)
    filled.wait_until_healthy()
    nacre("pg", "scrub", bad.group)
    nacre("pg", "deep-scrub", bad.group)
    wait_for_check(filled, "PG_DAMAGED")
    assert_reports_inconsistency(filled, bad)

    filled.restart(f"osd.{bad.primary}")
    wait_for_check(filled, "PG_DAMAGED")

    nacre("pg", "repair", bad.group)
    wait_until_repaired(filled)
    before = scrub_state(filled, bad.group)["last_deep_scrub_stamp"]
    wait_until("the next scrub gets another stamp", lambda: time.time() >= before + 1)
    nacre("pg", "deep-scrub", bad.group)
    wait_until("the group is scrubbed again", lambda: scrub_state(filled, bad.group)["last_deep_scrub_stamp"] > before)
    assert nacre.json("pg", "list-inconsistent", bad.group)["inconsistents"] == []


def assert_reports_inconsistency(cluster, bad):
    nacre = cluster.nacre
    health = nacre.json("health")
    assert health["status"] == "HEALTH_ERR" and "OSD_SCRUB_ERRORS" in health["checks"]
    assert re.search(f"pg {bad.group} is .*inconsistent", nacre("health", "detail"))
    assert "1 scrub errors" in nacre("status")

    assert bad.object in nacre("pg", "list-inconsistent", bad.group)
    (entry,) = nacre.json("pg", "list-inconsistent", bad.group)["inconsistents"]
    assert entry["object"]["name"] == bad.object
    assert [shard["osd"] for shard in entry["shards"] if shard["errors"] == ["read_error"]] == [bad.replica]
    for selection in (["inconsistent"], [bad.group.split(".")[0], "active+inconsistent"]):
        assert [group["pgid"] for group in nacre.json("pg", "ls", *selection)["pg_stats"]] == [bad.group]


@pytest.mark.long
def test_read_of_a_corrupt_primary_returns_good_data_and_repairs_it(filled, data):
    bad = locate(filled, 9000 * BLOCK)
    restart_corrupted(filled, bad.primary, data, bad.offset)
    wait_until("the OSD is the primary again", lambda: filled.primary("rbd", bad.object) == bad.primary)
    wait_until_repaired(filled)

    assert_same(filled.read_image(IMAGE), data)
    wait_until("the copy is replaced", lambda: scrub_state(filled, bad.group)["num_objects_repaired"] > 0)
    wait_until_repaired(filled)
    filled.nacre("pg", "query", bad.group)


@pytest.mark.long
def test_truncated_store_recovers_its_objects_from_other_osds(filled, data):
    filled.stop("osd.2")
    store = filled.path / "osd.2/block"
    with store.open("rb") as file:
        superblock = file.read(BLOCK)
    journal = sum(struct.unpack_from("<Q", superblock, offset)[0] for offset in JOURNAL_LENGTH_OFFSETS)
    os.truncate(store, journal + SIZE // 2)
    filled.start_again()

    filled.daemons["osd.2"].wait_for_output("cannot vouch for all data of .* objects, which count as missing")
    wait_until_repaired(filled)
    assert_same(filled.read_image(IMAGE), data)
    filled.stop("osd.2")
    filled.nacre("osd", "store", "fsck", store.parent)
    filled.start_again()


@pytest.mark.long
def test_unfound_objects_keep_their_readable_blocks_once_all_osds_are_up(filled):
    nacre = filled.nacre
    by_primary = {each.primary: each for each in (locate(filled, offset) for offset in range(0, SIZE, OBJECT))}
    # The primary of `reverted` misses the new data, so it has to hand over to a damaged copy.
    reverted, deleted, *_ = (by_primary[osd] for osd in sorted(by_primary))
    stale = reverted.primary
    present, absent = (osd for osd in filled.osds if osd != stale)

    filled.stop(f"osd.{stale}")
    new = random_bytes(SIZE, "new")
    filled.write_image(IMAGE, new)
    filled.stop(f"osd.{present}", f"osd.{absent}")
    for osd in (present, absent):
        for location in (reverted, deleted):
            corrupt(filled, osd, new, location.offset)

    def wait_until_unfound(group):
        def searched():
            return ["unreadable" in each for each in nacre.json("pg", "list-unfound", group)["objects"]]

        wait_until(f"{group} misses a block of one object", lambda: searched() == [True])

    filled.start_again(f"osd.{present}", f"osd.{stale}")
    wait_until_unfound(reverted.group)
    error = nacre.error("pg", "mark-unfound-lost", reverted.group, "delete", status=16)
    assert re.search(f"osd.{absent} .*nacre osd lost", error)

    filled.start_again()
    for location in (reverted, deleted):
        wait_until_unfound(location.group)
        assert location.object in nacre("pg", "list-unfound", location.group)
    wait_for_check(filled, "OBJECT_UNFOUND")
    hints = {f"nacre pg list-unfound {location.group}" for location in (reverted, deleted)}
    wait_until(
        "the health report names both groups",
        lambda: hints <= set(re.findall(r"nacre pg list-unfound \d+\.[0-9a-f]+", nacre("health", "detail"))),
    )

    assert "1 objects have kept their readable blocks" in nacre("pg", "mark-unfound-lost", reverted.group, "revert")
    assert "1 objects have kept their readable blocks" in nacre("pg", "mark_unfound_lost", deleted.group, "delete")
    wait_until_repaired(filled)
    expected = bytearray(new)
    with connect(filled.uri(IMAGE)) as handle:
        for location in (reverted, deleted):
            handle.trim(BLOCK, location.offset)
            expected[location.offset : location.offset + BLOCK] = bytes(BLOCK)
    assert_same(filled.read_image(IMAGE), expected)


@pytest.mark.parametrize(
    ("command", "status"),
    [("deep-scrub 1.ffff", 2), ("repair nonsense", 22), ("ls --pool nothing", 2), ("list-unfound 1.ffff", 2)],
)
def test_bad_pg_command_is_rejected(cluster, command, status):
    cluster.nacre.error("pg", *command.split(), status=status)


@pytest.mark.long
def test_damage_on_a_dead_disk_does_not_block_its_removal(filled, data):
    place = locate(filled, 0)
    restart_corrupted(filled, place.replica, data, 0)
    filled.wait_until_healthy()
    filled.nacre("pg", "deep-scrub", place.group)
    wait_for_check(filled, "PG_DAMAGED")
    filled.kill(f"osd.{place.replica}")
    filled.add_osd()
    filled.nacre("osd", "out", place.replica)
    wait_until("it can be removed", lambda: filled.nacre.succeeds("osd", "safe-to-destroy", place.replica))
    assert "PG_DAMAGED" not in filled.health_checks()
    assert_same(filled.content(IMAGE), data)
