"""A pool fails over as one unit, and its copies travel over a slow link."""

import time

import pytest
from harness.commands import Command
from harness.disks import MIB, random_bytes
from harness.processes import wait_until
from harness.sites import send, wait_for_copy

pytestmark = pytest.mark.long


@pytest.fixture
def limit_link(sites, workspace):
    """Limits what site b receives to so many Mbit/s."""
    tc = Command(workspace, "tc", "-n", sites.hosts.switch_namespace, "qdisc")
    port = ("dev", sites.b.host.name, "root")
    yield lambda rate: tc("replace", *port, "tbf", "rate", f"{rate}mbit", "burst", "64k", "latency", "100ms")
    tc.attempt("del", *port)


@pytest.mark.timed
@pytest.mark.parametrize("rate, size", [(10, 10 * MIB), (100, 80 * MIB)])
@pytest.mark.waits
def test_data_travels_once_on_a_slow_link(sites, pool, limit_link, check_times, rate, size):
    a, b, images = sites.a, sites.b, {f"{pool}/disk{n}": random_bytes(size, n) for n in range(4)}
    sites.enable(pool)
    for image, data in images.items():
        a.create(image, data)
        a.mirror("image", "enable", image)
    limit_link(rate)
    before = b.received_bytes()
    sites.exchange_token(pool)
    wait_until("data arrives", lambda: b.received_bytes() > before + size // 10)
    start, first = time.monotonic(), b.received_bytes()
    wait_until("most has arrived", lambda: b.received_bytes() > before + 4 * size)
    busy = (b.received_bytes() - first) * 8 / (time.monotonic() - start) / (rate * 1e6)
    for image in images:
        wait_for_copy(a, image)
    ratio = (b.received_bytes() - before) / (4 * size)
    print(f"{rate} Mbit/s: {ratio:.3f} x the data, link {busy:.0%} busy")
    assert ratio <= 1.15 and (not check_times or busy / ratio >= 0.8)
    assert "interrupted" not in b.host.process.output
    for image, data in images.items():
        b.check(image, data)


def test_rate_limit_holds_on_the_wire_and_commands_end_the_round(sites, pool):
    a, b, data = sites.a, sites.b, random_bytes(32 * MIB)
    sites.pair(pool)
    b.rbd("config", "pool", "set", pool, "rbd_mirror_bps_limit", "1M")
    kept, removed = f"{pool}/kept", f"{pool}/removed"
    for image in kept, removed:
        a.create(image, data)
    a.rbd("snap", "create", f"{kept}@s")
    start, before = time.monotonic(), b.received_bytes()
    for image in kept, removed:
        a.mirror("image", "enable", image)

    def is_read(image):
        assert b.received_bytes() - before <= 2 * (1.15 * MIB * (time.monotonic() - start) + MIB)
        return "mirror-peer@" in a.rbd("status", image) and b.received_bytes() > before + 8 * MIB

    wait_until("both are read", lambda: is_read(kept) and is_read(removed))
    a.rbd("snap", "rollback", "--no-progress", f"{kept}@s")
    a.rbd("rm", "--no-progress", removed)
    b.rbd("config", "pool", "set", pool, "rbd_mirror_bps_limit", 0)
    send(a, kept)
    b.check(kept, data)
    wait_until("the other copy is gone", lambda: b.rbd.lines("ls", pool) == ["kept"])


def test_pool_fails_over_and_back_with_its_namespaces(sites, pool):
    a, b, data = sites.a, sites.b, random_bytes(MIB)
    sites.pair(pool, "pool", witness=True)
    for site in a, b:
        site.rbd("namespace", "create", f"{pool}/t1")
        site.mirror("pool", "enable", f"{pool}/t1", "pool")
    kept, old = [f"{pool}/db", f"{pool}/t1/vm"], f"{pool}/old"
    for image in [*kept, old]:
        a.create(image, data)
        wait_for_copy(a, image)
    assert f"NAMESPACE {pool}/t1" in b.mirror("pool", "status", pool)
    assert [each["name"] for each in b.mirror.json("pool", "status", pool)["namespaces"]] == [f"{pool}/t1"]

    sites.cut_link()
    assert "Promoted 3 " in b.mirror("pool", "promote", "--force", pool)
    b.rbd("rm", "--no-progress", old)
    sites.repair()
    wait_until("all are split", lambda: len(a.health("MIRROR_SPLIT", pool)) == 3)
    assert "--force" not in a.mirror.refused("pool", "promote", pool)
    assert "Resynced 3 " in a.mirror("pool", "resync", pool)
    assert "Resynced 0 " in a.mirror("pool", "resync", pool)
    assert [each["name"] for each in a.rbd.json("trash", "ls", pool)] == ["old"]
    for image in kept:
        send(b, image)
    assert "Demoted 2 " in b.mirror("pool", "demote", pool)
    wait_until("the pool is back", lambda: a.mirror.succeeds("pool", "promote", pool))
    for image in kept:
        assert a.is_primary(image)
        a.check(image, data)
    assert a.rbd.lines("ls", pool) == b.rbd.lines("ls", pool) == ["db"]
    wait_until("health is quiet", lambda: not a.health("MIRROR_SPLIT", pool))


def test_handover_takes_a_new_image_and_names_an_unmirrored_namespace(sites, pool):
    a, b, data = sites.a, sites.b, random_bytes(MIB)
    sites.pair(pool, "pool")
    a.rbd("namespace", "create", f"{pool}/t1")
    for image in f"{pool}/t1/vm", f"{pool}/new":
        a.create(image, data)
    result = a.mirror.attempt("pool", "demote", pool)
    assert result.returncode == 0 and f"'{pool}/t1' are not mirrored" in result.stderr
    assert "Promoted 1 " in b.mirror("pool", "promote", pool)
    b.check(f"{pool}/new", data)
