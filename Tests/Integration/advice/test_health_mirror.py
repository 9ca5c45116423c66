"""The advice about mirrors leads out, and keeps the writes of both sites."""

import pytest
from harness.disks import qemu_io
from harness.health_advice import KEPT, Advice, renew_pool
from harness.sites import Sites, send, wait_for_copy
from harness.tools import patched
from harness.workspace import Workspace

pytestmark = pytest.mark.soak("advice")


@pytest.fixture(scope="module")
def shared_sites():
    with Workspace() as workspace:
        sites = Sites(workspace)
        sites.start()
        for site in sites.a, sites.b:
            renew_pool(site.nacre)
        yield sites
        sites.hosts.stop()


@pytest.fixture
def sites(shared_sites):
    yield shared_sites
    shared_sites.repair()


def mirrored(sites, pool, witness=False):
    """An image of site a in a new pool."""
    sites.pair(pool, "pool", witness)
    sites.a.create(f"{pool}/disk", KEPT)
    wait_for_copy(sites.a, f"{pool}/disk")
    return f"{pool}/disk"


def test_advice_works_for_missing_witness(sites):
    image = mirrored(sites, "alone")
    here, there = (Advice(site.nacre, "MIRROR_NO_WITNESS", "alone") for site in (sites.a, sites.b))
    here.run("rbd mirror pool witness", pool="alone", token_file="witness.token")
    here.wait_for_end()
    there.wait_for_end()
    sites.b.check(image, KEPT)


def test_advice_works_for_split(sites):
    a, b, image = sites.a, sites.b, mirrored(sites, "parted", witness=True)
    sites.cut_link()
    a.write(image, 0, b"at a")
    b.mirror("pool", "promote", "--force", "parted")
    b.write(image, 0, b"at b")
    sites.repair()
    advice = Advice(a.nacre, "MIRROR_SPLIT", image)
    advice.run("rbd mirror pool resync", pool="parted")
    advice.wait_for_end()
    send(b, image)
    (own,) = a.snapshots(image)
    a.check(f"{image}@{own}", patched(KEPT, 0, b"at a"))
    a.check(image, patched(KEPT, 0, b"at b"))


@pytest.mark.parametrize(
    ("check", "pool", "values"),
    [("MIRROR_PEER_AWAY", "away", {}), ("CLIENT_REQUESTS_WAIT", "held", {"site": "site-b"})],
)
def test_advice_works_for_writes_without_a_vote(sites, workspace, check, pool, values):
    a, image = sites.a, mirrored(sites, pool, witness=True)
    a.host.disconnect()
    Advice(a.nacre, "MIRROR_PEER_AWAY", f"{pool}: writes wait")
    writer = qemu_io(workspace).spawn("writer", "-c", "write -P 1 0 512", a.uri(image))
    advice = Advice(a.nacre, check, f"resume {pool}")
    assert writer.is_running
    advice.run(f"rbd mirror pool resume {pool}", **values)
    assert writer.wait() == 0
    advice.wait_for_end()
    sites.repair()
    send(a, image)
    sites.b.check(image, patched(KEPT, 0, b"\1" * 512))


def test_advice_works_for_failing_and_lagging_copy(sites):
    a, b, image = sites.a, sites.b, mirrored(sites, "tight")
    b.nacre("osd", "pool", "set-quota", "tight", "max_bytes", "1K")
    Advice(b.nacre, "POOL_FULL")
    a.write(image, 0, b"late")
    a.mirror("snapshot", "schedule", "add", "--pool", "tight", "--image", "disk", "1m")
    failed = Advice(b.nacre, "MIRROR_FAILED", image, timeout=200)
    assert "quota" in failed.run("rbd mirror pool status", pool="tight")
    lagging = Advice(a.nacre, "MIRROR_LAG", image, timeout=300)
    assert "image health: OK" not in lagging.run("rbd mirror pool status", pool="tight")
    b.nacre("osd", "pool", "set-quota", "tight", "max_bytes", 0)
    failed.wait_for_end()
    lagging.wait_for_end()
    b.check(image, patched(KEPT, 0, b"late"))
