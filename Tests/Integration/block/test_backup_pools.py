"""A pool is one unit for backups and restores."""

import errno
import shutil
import time

import pytest
from harness.backups import Target
from harness.commands import Command
from harness.disks import MIB, random_bytes
from harness.images import Images
from harness.processes import wait_until

pytestmark = pytest.mark.long


@pytest.fixture
def images(own_cluster, workspace):
    images = Images(own_cluster(), "rbd", workspace)
    for name in "data", "log", "web":
        images.create(name, "1M", random_bytes(MIB, name))
    images.rbd("group", "create", "db")
    for name in "data", "log":
        images.rbd("group", "image", "add", "db", name)
    return images


@pytest.fixture
def target(images, workspace):
    (workspace / "target").mkdir()
    return Target(images, workspace / "target")


def back_up(target, name):
    return target.backup.json("create", "--pool", target.images.pool, "--to", target.name, "--as", name)


def back_up_earlier(target, name):
    """The next backup has a later time than these."""
    back_up(target, name)
    second = int(time.time())
    wait_until("the next second begins", lambda: int(time.time()) > second)


def restore(target, pool, *options):
    """Returns the result of the command, and the names of the restored images."""
    target.images.cluster.create_pool(pool, 1)
    result = target.backup.attempt("restore", target.name, "--pool", target.images.pool, "--as", pool, *options)
    return result, target.images.nacre.lines("rbd", "ls", pool)


def test_group_is_restored_at_one_moment(images, target):
    back_up(target, "one")
    images.io("log", "write -P 7 0 4k")
    target.create("log", "alone")
    result, restored = restore(target, "new")
    assert result.returncode == 0 and restored == ["data", "log", "web"]
    assert images.cluster.content("new/log") == random_bytes(MIB, "log")
    assert [each["image"] for each in images.nacre.json("rbd", "group", "image", "ls", "new/db")] == ["data", "log"]


def test_run_has_the_images_of_its_time_and_gaps_fail(images, target):
    back_up(target, "one")
    images.rbd("rm", "web")
    images.create("mail", "1M")
    back_up(target, "two")
    result, restored = restore(target, "latest", "--run", "latest")
    assert (result.returncode, restored) == (0, ["data", "log", "mail"]) and "web' is not in this run" in result.stderr
    result, restored = restore(target, "first", "--run", "one")
    assert (result.returncode, restored) == (0, ["data", "log", "web"])
    assert restore(target, "all")[1] == ["data", "log", "mail", "web"]
    result, restored = restore(target, "named", "--at", "two")
    assert (result.returncode, restored) == (errno.ENOENT, ["data", "log", "mail"]) and "/web'" in result.stderr

    target.remove("mail", "two")
    result, restored = restore(target, "short", "--run", "two")
    assert (result.returncode, restored) == (errno.ENOENT, ["data", "log"])
    assert "because 'two' is not complete" in restore(target, "before", "--run", "latest")[0].stderr


def test_run_of_a_namespace_is_no_run_of_the_pool(images, target):
    images.rbd("namespace", "create", "--namespace", "inner")
    images.nacre("rbd", "create", "--size", "1M", f"{images.pool}/inner/vm")
    back_up_earlier(target, "whole")
    target.backup("create", "--pool", f"{images.pool}/inner", "--to", target.name, "--as", "part")
    result, restored = restore(target, "new", "--run", "latest")
    assert (result.returncode, restored) == (0, ["data", "log", "web"]) and "'whole'" in result.stderr


def test_namespace_notices_a_gap_in_the_run_of_its_pool(images, target):
    images.rbd("namespace", "create", "--namespace", "inner")
    for name in "u", "v":
        images.nacre("rbd", "create", "--size", "1M", f"rbd/inner/{name}")
    for name in "one", "two":
        back_up_earlier(target, name)
    target.backup("rm", target.name, "rbd/inner/v", "--at", "two")
    command = ("restore", target.name, "--pool", "rbd/inner", "--as")
    assert "rbd/inner/v" in target.backup.refused(*command, "rbd/gap", "--run", "two", status=errno.ENOENT)
    assert len(target.backup.json(*command, "rbd/whole", "--run", "latest")) == 2


def test_latest_run_may_have_the_name_of_an_older_one(images, target):
    for name in "one", "two":
        back_up_earlier(target, name)
    images.rbd("group", "rm", "db")
    for name in "data", "log", "web":
        images.rbd("rm", name)
    target.backup("restore", target.name, "--pool", "rbd")
    images.io("web", "write -P 9 0 4k")
    back_up(target, "one")
    assert restore(target, "new", "--run", "latest")[0].returncode == 0 and images.cluster.content("new/web")[0] == 9


def test_unreadable_block_stops_only_its_image(images, target):
    back_up(target, "one")
    block = next(path for path in target.files("blocks") if images.rbd.json("info", "data")["id"] in str(path))
    block.unlink()
    block.symlink_to(block)
    result, restored = restore(target, "new")
    assert result.returncode != 0 and {"log", "web"} <= set(restored) and "1 of 3 images" in result.stderr
    assert "restore is incomplete" in target.backup.refused("create", "--pool", "new", "--to", target.name)


def test_lost_image_fails_every_form_of_restore(images, target):
    back_up(target, "one")
    (chain,) = (images.workspace / "target").glob(f"*.{images.rbd.json('info', 'web')['id']}.*")
    shutil.rmtree(chain)
    for pool, options in {"all": (), "named": ("--at", "one"), "latest": ("--run", "latest")}.items():
        result, restored = restore(target, pool, *options)
        assert (result.returncode, restored) == (errno.ENOENT, ["data", "log"]) and "lacks 1" in result.stderr


def test_repeated_restore_names_what_it_leaves_alone(images, target):
    back_up(target, "one")
    restore(target, "new")
    images.nacre("rbd", "rm", "new/web")
    rows = target.backup.json("restore", target.name, "--pool", images.pool, "--as", "new")
    assert [row["image"] for row in rows if not row["done_before"]] == ["new/web"]


def test_obstacles_stop_only_their_images(images, target):
    images.cluster.create_pool("fast", 1)
    images.rbd("create", "--size", "1M", "--data-pool", "fast", "cache")
    images.create("broken", "1M")
    broken = images.rbd.json("info", "broken")["id"]
    back_up(target, "one")
    images.rbd("rm", "cache")
    images.nacre("osd", "pool", "delete", "fast", "fast", "--yes-i-really-really-mean-it")
    next(path for path in target.files("manifests") if broken in str(path)).write_bytes(b"cut")
    result, restored = restore(target, "new")
    assert result.returncode != 0 and restored == ["data", "log", "web"]
    assert "data pool 'fast'" in result.stderr and broken in result.stderr and "2 of 5 images" in result.stderr


def test_restored_and_migrated_images_succeed_their_origins(images, target):
    for number in 1, 2:
        images.io("web", f"write -P {number} 0 4k")
        back_up(target, f"run{number}")
        images.rbd("rm", "web")
        target.backup("restore", target.name, target.spec("web"))
        images.check_pattern("web", number, 0, 4096)
    images.rbd("migration", "prepare", "web", "--object-size", "1M")
    images.rbd("migration", "execute", "web")
    images.rbd("migration", "commit", "web")
    images.io("web", "write -P 3 0 4k")
    back_up(target, "run3")
    assert restore(target, "new")[0].returncode == 0 and images.cluster.content("new/web")[0] == 3


def test_trial_restore_does_not_succeed_an_image_that_goes_on(images, target):
    target.create("web", "one")
    images.rbd("rename", "web", "original")
    target.backup("restore", target.name, target.spec("web"))
    first = target.create("web", "trial")
    images.rbd("rm", "web")
    images.rbd("rename", "original", "web")
    wait_until("a later backup exists", lambda: target.create("web", f"at{time.time()}")["time"] != first["time"])
    assert "--image-id" in target.backup.refused("export", target.name, target.spec("web"), "file")


def test_latest_run_is_not_that_of_a_trial_cluster(images, target, own_cluster, workspace):
    back_up_earlier(target, "one")
    trial = Target(Images(own_cluster(), "rbd", workspace), workspace / "target")
    trial.backup("restore", trial.name, "--pool", "rbd", "--run", "latest")
    for each, name in (trial, "two"), (target, "three"), (trial, "four"):
        back_up_earlier(each, name)
    result, restored = restore(target, "new", "--run", "latest")
    assert (result.returncode, restored) == (errno.EINVAL, []) and "--image-id" in result.stderr


def test_no_command_loses_the_key(images, workspace):
    (workspace / "target").mkdir()
    add = ("backup", "target", "add", "offsite", workspace / "target", "--encrypt")
    for _ in range(2):
        assert images.nacre(*add, "--key-file", "backup.key") == ""
        assert images.nacre("backup", "target", "key", "offsite") == (workspace / "backup.key").read_text()
    assert "target key" in images.nacre.refused(*add, status=errno.EEXIST)
    images.nacre("backup", "target", "rm", "offsite", "--yes-i-really-mean-it")
    images.nacre.refused(*add, "--key-file", "wrong.key", status=errno.EACCES)
    assert not (workspace / "wrong.key").exists()


def interrupt_backup(images, workspace, has_base):
    """Returns a small target that an interrupted backup of `big` has half filled, and the data of that image."""
    (workspace / "small").mkdir()
    Command(workspace, "mount")("-t", "tmpfs", "-o", "size=64M", "none", "small")
    workspace.callback(Command(workspace, "umount"), "--lazy", "small")
    target, data = Target(images, workspace / "small", "--rate-limit", "8M"), random_bytes(40 * MIB)
    images.create("big", "40M")
    if has_base:
        target.create("big", "base")
    images.cluster.write_image(target.spec("big"), data)
    killed = target.backup.spawn("killed", "create", target.spec("big"), "--to", target.name)
    wait_until("most is sent", lambda: shutil.disk_usage(workspace / "small").used > 27 * MIB)
    killed.kill()
    target.backup("target", "set", target.name, "--rate-limit", "none")
    return target, data


def test_interrupted_backup_of_a_removed_image_does_not_block_its_target(images, workspace):
    target, data = interrupt_backup(images, workspace, has_base=True)
    wait_until("the image is removed", lambda: images.rbd.succeeds("rm", "big"))
    images.create("other", "40M", data)
    target.create("other", "next")
    assert target.names("big") == ["base"] and target.content("other", "next") == data
    target.backup("verify", target.name)


@pytest.mark.parametrize("has_base", [False, True])
def test_interrupted_backup_does_not_block_its_target(images, workspace, has_base):
    target, data = interrupt_backup(images, workspace, has_base)
    target.create("big", "next")
    assert target.names("big") == ["base"] * has_base + ["next"] and target.content("big", "next") == data
    target.backup("verify", target.name)


@pytest.mark.waits
def test_schedule_keeps_groups_verifies_and_expires_removed_images(images, target):
    cluster, pool = images.cluster, images.pool
    cluster.start_daemon("backup", "backup", "serve")
    start = time.strftime("%H:%M:%S", time.gmtime(time.time() + 10))
    options = ("--to", target.name, "--keep", 1, "--keep-removed", "1m", "--verify", "1m")
    target.backup("schedule", "add", "--pool", pool, "1m", start, *options)
    assert [(row["keep_removed_seconds"], row["verify_seconds"]) for row in target.backup.json("schedule", "ls")] == [
        (60, 60)
    ]
    wait_until("the first run is complete", lambda: len(target.backup.json("ls", target.name)) == 3)
    assert restore(target, "new", "--run", "latest")[0].returncode == 0
    assert images.nacre.lines("rbd", "group", "ls", "new") == ["db"]

    images.rbd("rm", "web")
    log = images.rbd.json("info", "log")["id"]
    next(path for path in target.files("blocks") if log in str(path)).unlink()
    wait_until("health says so", lambda: "BACKUP_DAMAGED" in cluster.health_checks())
    assert target.names("web")
    wait_until("the backups of the removed image expire", lambda: not target.names("web"), 200)
    wait_until("a full backup has replaced the damage", lambda: "BACKUP_DAMAGED" not in cluster.health_checks())
    target.backup("verify", target.name)
