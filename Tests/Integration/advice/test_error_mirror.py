"""The advice in errors about two sites leads out."""

import pytest
from harness.disks import MIB, random_bytes
from harness.error_advice import eventual_refusal, follow, recommended
from harness.processes import wait_until
from harness.sites import Sites, send, wait_for_copy
from harness.workspace import Workspace

pytestmark = pytest.mark.soak("advice")

DATA = random_bytes(MIB)


@pytest.fixture(scope="module")
def shared_sites():
    with Workspace() as workspace:
        sites = Sites(workspace)
        sites.start()
        yield sites
        sites.hosts.stop()


@pytest.fixture
def sites(shared_sites):
    yield shared_sites
    shared_sites.repair()


def mirrored_image(sites, pool, witness=False):
    sites.pair(pool, witness=witness)
    image = f"{pool}/disk"
    sites.a.create(image, DATA)
    sites.a.mirror("image", "enable", image)
    wait_for_copy(sites.a, image)
    return image


def change(site, image):
    return site.rbd.extended("image-meta", "set", image, "site", site.name)


def test_peer_and_witness_come_and_go(sites):
    a, b, pool = sites.a, sites.b, "paired"
    sites.enable(pool)
    witness = b.mirror.extended("pool", "witness", pool)
    bootstrap = recommended(witness.refused("witness.token"), "rbd mirror pool peer bootstrap")
    (sites.workspace / "peer").write_text(a.nacre(*bootstrap, "create", pool))
    b.nacre(*bootstrap, "import", pool, "peer")
    token = follow(sites.witness.nacre, witness.refused("peer"), "rbd mirror witness token")
    (sites.workspace / "third").write_text(token)
    follow(b.nacre, b.nacre.refused(*bootstrap, "import", pool, "third"), "rbd mirror pool witness", pool, "third")
    remove = b.mirror.extended("pool", "peer", "remove", pool, a.name)
    follow(b.nacre, remove.refused(), "rbd mirror pool witness")
    remove()


def test_advice_works_for_demoted_image_and_copy(sites):
    a, image = sites.a, mirrored_image(sites, "demoted")
    for site in a, sites.b:
        a.mirror("image", "demote", image)
        follow(site.nacre, change(site, image).refused(), "rbd mirror image promote", image)
        change(site, image)()
        site.check(image, DATA)


def test_advice_works_for_site_without_votes(sites):
    a, image = sites.a, mirrored_image(sites, "alone", witness=True)
    a.host.disconnect()
    follow(a.nacre, change(a, image).refused(), "rbd mirror pool resume", "alone", sites.b.name)
    change(a, image)()


def test_advice_works_for_interrupted_takeover_and_its_loser(sites):
    a, b, image = sites.a, sites.b, mirrored_image(sites, "taken", witness=True)
    sites.cut_link()
    a.write(image, 0, b"a" * 512)
    promotion = b.mirror.spawn("promotion", "image", "promote", "--force", image)
    message = eventual_refusal(change(b, image), "is being promoted")
    promotion.kill()
    follow(b.nacre, message, "rbd mirror image promote --force", image)
    change(b, image)()

    sites.repair()
    wait_until("site a knows of the split", lambda: a.health("MIRROR_SPLIT", image))
    follow(a.nacre, change(a, image).refused(), "rbd mirror image resync", image)
    send(b, image)
    a.check(image, DATA)
    (kept,) = a.snapshots(image)
    a.check(f"{image}@{kept}", b"a" * 512 + DATA[512:])


def test_advice_works_for_wrong_seed(sites):
    a, b, image = sites.a, sites.b, "seeded/disk"
    sites.enable("seeded")
    a.create(image, DATA)
    a.mirror("image", "enable", image)
    a.rbd("export", image, "raw")
    follow(a.nacre, b.mirror.refused("image", "import", "seeded", "raw"), "rbd mirror image export", image, "seed")
    b.mirror("image", "import", "seeded", "seed")
    sites.exchange_token("seeded")
    send(a, image)
    b.check(image, DATA)


def test_advice_works_for_incomplete_first_copy(sites):
    a, b, image = sites.a, sites.b, "half/disk"
    sites.enable("half")
    a.create(image, DATA)
    a.mirror("image", "enable", image)
    a.mirror("image", "export", image, "whole")
    (sites.workspace / "half").write_bytes((sites.workspace / "whole").read_bytes()[: MIB // 2])
    b.mirror.refused("image", "import", "half", "half")
    follow(b.nacre, b.mirror.refused("image", "promote", "--force", image), "rbd mirror image disable")
    b.rbd("rm", image)
    b.create(image, DATA)
