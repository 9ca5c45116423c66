"""The advice about backups leads out, and keeps all that can be read."""

import re
import time

import pytest
from harness.backups import Target, s3_options
from harness.disks import MIB, assert_same, random_bytes
from harness.health_advice import Advice, renew_pool
from harness.images import Images
from harness.processes import wait_until
from harness.s3 import S3Gateway

pytestmark = pytest.mark.soak("advice")

DATA = random_bytes(8 * MIB)


@pytest.fixture
def images(own_cluster, workspace):
    cluster = own_cluster(osd_options=("--busy-poll", 0))
    renew_pool(cluster.nacre)
    cluster.start_daemon("backup", "backup", "serve")
    images = Images(cluster, "rbd", workspace)
    images.create("disk", "8M", DATA)
    return images


@pytest.fixture
def target(images, workspace):
    (workspace / "target").mkdir()
    return Target(images, workspace / "target")


def schedule(target, *options):
    start = time.strftime("%H:%M:%S", time.gmtime(time.time() + 10))
    target.backup("schedule", "add", "1m", start, "--image", "disk", "--to", target.name, "--keep", 20, *options)


def test_advice_works_for_damaged_block(images, target, workspace):
    target.create("disk", "old")
    blocks = target.files("blocks")
    blocks[0].unlink()
    schedule(target, "--verify", "1m")
    advice = Advice(images.nacre, "BACKUP_DAMAGED", timeout=200)
    verified = images.nacre.refused(*advice.words("backup verify", target=target.name))
    ((backup, image),) = set(re.findall(r"backup '(\S+)' of '(\S+)'", verified))
    names = {"target": target.name, "image": image, "backup": backup}

    images.nacre.refused(*advice.words("backup export", file="saved", **names))
    saved, size = (workspace / "saved").read_bytes(), len(DATA) // len(blocks)
    lost = [at for at in range(0, len(DATA), size) if saved[at : at + size] != DATA[at : at + size]]
    assert len(lost) == 1 < len(blocks)

    advice.run("backup rm", **names)
    advice.wait_for_end()
    assert_same(target.content("disk", target.names("disk")[0]), DATA)


def test_advice_works_for_damaged_manifest(images, target):
    target.create("disk", "old")
    (manifest,) = target.files("manifests")
    target.create("disk", "good")
    manifest.write_bytes(b"garbage")
    schedule(target)
    advice = Advice(images.nacre, "BACKUP_DAMAGED", timeout=200)
    advice.run("backup rm", target=target.name)
    advice.wait_for_end()
    assert_same(target.content("disk", "good"), DATA)


def test_advice_works_for_removed_image(images, target):
    target.create("disk", "last")
    target.backup("schedule", "add", "52w", "--image", "disk", "--to", target.name, "--keep", 1)
    wait_until("the image is removed", lambda: images.rbd.succeeds("rm", "disk"))
    advice = Advice(images.nacre, "BACKUP_FAILED")
    assert "no longer exists" in advice.run("backup schedule status")
    advice.run("backup schedule rm", image=advice.find(rf"(\S+) to {target.name}"))
    advice.wait_for_end()
    assert_same(target.content("disk", "last"), DATA)


def test_advice_works_for_revoked_credentials(images, workspace):
    gateway = S3Gateway(images.cluster)
    gateway.client().create_bucket(Bucket="backups")
    old = gateway.restricted_key()
    target = Target(images, "s3://backups/vms", *s3_options(workspace, gateway.url, old))
    images.nacre("s3", "key", "rm", gateway.key["user"], old["access_key"])
    wait_until("the key is refused", lambda: not target.backup.succeeds("ls", target.name))
    schedule(target)
    advice = Advice(images.nacre, "BACKUP_TARGET_AWAY", timeout=200)
    credentials = s3_options(workspace, gateway.url, gateway.key)[-1]
    advice.run("backup target set", target=advice.find(r"(\S+) from "), file=credentials)
    advice.wait_for_end()
    names = wait_until("a backup is made", lambda: target.names("disk"))
    assert_same(target.content("disk", names[0]), DATA)
    images.cluster.stop("backup")
    gateway.stop()


@pytest.mark.timeout(1500)
def test_advice_works_for_late_backup(images, target):
    """A backup is late after ten minutes. At this rate, it needs more than half an hour."""
    target.backup("target", "set", target.name, "--rate-limit", "4K")
    schedule(target)
    advice = Advice(images.nacre, "BACKUP_LATE", timeout=900)
    assert "due at" in advice.run("backup schedule status")
    target.backup("target", "set", target.name, "--rate-limit", "none")
    # A backup that runs keeps its limit.
    images.cluster.restart("backup")
    advice.wait_for_end()
    names = wait_until("a backup is made", lambda: target.names("disk"), 300)
    assert_same(target.content("disk", names[0]), DATA)
