"""What the schedule of a pool must not remove."""

import time

import pytest
from harness.backups import Target
from harness.disks import MIB, random_bytes
from harness.processes import wait_until

pytestmark = pytest.mark.soak("backups")

NAMES = ["db", "mail", "web"]


@pytest.fixture
def target(own_images, workspace):
    for name in NAMES:
        own_images.create(name, "16M")
    (workspace / "target").mkdir()
    return Target(own_images, workspace / "target")


def run_schedule_once(target, *options):
    """Leaves the service stopped."""
    images, backup = target.images, target.backup
    service = images.cluster.start_daemon("backup", "backup", "serve")
    start = time.strftime("%H:%M:%S", time.gmtime(time.time() + 10))
    backup("schedule", "add", "--pool", images.pool, "1m", start, "--to", target.name, *options)
    wait_until("each image has a backup", lambda: service.output.count("backed up") >= len(NAMES))
    wait_until("the run has ended", lambda: f"{len(NAMES)} done" in backup("schedule", "status"))
    service.stop()


def test_complete_run_stays_until_the_next_is_complete(target):
    images, cluster = target.images, target.images.cluster
    run_schedule_once(target, "--keep", 1)
    target.backup("target", "set", target.name, "--rate-limit", "100K")
    cluster.write_image(target.spec("web"), random_bytes(16 * MIB))
    cluster.start_again("backup")
    # Jobs run one at a time, so the first image is pruned by then.
    cluster.daemons["backup"].wait_for_output(f"backed up {target.spec('mail')}")
    cluster.kill("backup")
    cluster.create_pool("new", 1)
    result = target.backup.attempt("restore", target.name, "--pool", images.pool, "--as", "new", "--run", "latest")
    assert result.returncode == 0 and "is not complete" in result.stderr
    assert images.nacre.lines("rbd", "ls", "new") == NAMES


def test_history_of_a_restored_image_does_not_expire(target):
    run_schedule_once(target, "--keep", 10, "--keep-removed", "1m")
    first = target.names("db")[0]
    for name in "db", "web":
        target.images.rbd("rm", name)
    target.backup("restore", target.name, target.spec("db"))
    target.images.cluster.start_again("backup")
    wait_until("the backups of the removed image expire", lambda: not target.names("web"), 300)
    assert first in target.names("db")
