"""Checks of a running sample. Each reads what the release stored, and then changes it."""

from collections.abc import Callable, Sequence

from harness.disks import qemu_io
from harness.erasure import Pool
from harness.processes import wait_until
from harness.workspace import NACRE

from . import level11, level12
from .host import LONG_TIMEOUT, STOP_TIMEOUT, SampleHost, assert_no_differences, run_script

Check = Callable[[SampleHost], None]


def checks_for(host: SampleHost) -> list[Check]:
    """The checks of the features that the sample has. Their order matters, because they change it."""

    def with_file(checks_by_file: dict[str, Sequence[Check]]) -> list[Check]:
        return [
            check for name, checks in checks_by_file.items() if (host.workspace / name).exists() for check in checks
        ]

    first = with_file({"undo.json": [level12.check_undo]})
    by_file: dict[str, Sequence[Check]] = {
        "answers.json": [check_command_output, check_image_features],
        "objects.json": [check_s3_objects],
        "buckets.json": [check_s3_buckets],
        "backups": [check_backups],
        "seed": [check_mirror],
        "files.txt": [check_files],
        "records.json": level11.CHECKS,
        "packed.json": level12.CHECKS,
    }
    erasure = [check_erasure_pool] if "coded" in host.nacre.lines("osd", "pool", "ls") else []
    online = [*first, check_images, check_rados, *erasure, *with_file(by_file), check_new_changes]
    offline = with_file({"pg.export": [level11.check_export], "monitors.backup": [level12.check_monitor_backup]})
    return [*online, check_stop, *offline, check_stores]


def assert_same_images(host: SampleHost, image: str, other: str) -> None:
    assert host.content(image) == host.content(other), f"{image} differs from {other}"


def write_and_read(host: SampleHost, image: str, length: int) -> None:
    commands = "-c", f"write -q -P 0x5a 77 {length}", "-c", f"read -q -P 0x5a 77 {length}"
    qemu_io(host.workspace)(*commands, f"{host.uri}/{image}")


def check_images(host: SampleHost) -> None:
    assert_no_differences(host.script("images.py", "compare", host.uri, "expected.json"))


def check_rados(host: SampleHost) -> None:
    rados = host.nacre.extended("rados", "-p", "second")
    assert rados.lines("getxattr", "blob", "user.k") == ["v1"], "an attribute of an object is gone"
    assert rados.lines("listomapkeys", "blob") == ["key1"], "an omap key is gone"
    assert "rack r1" in host.nacre("osd", "tree"), "a CRUSH bucket is gone"


def check_erasure_pool(host: SampleHost) -> None:
    """The shards that were moving arrive, and the images can still be encoded and read."""
    pool = Pool(host.nacre, "coded", LONG_TIMEOUT)
    wait_until("all shards arrive", lambda: all(pg["state"] == "active+clean" for pg in pool.groups()), LONG_TIMEOUT)
    inconsistent = pool.deep_scrub()
    errors = sum(pg["stat_sum"]["num_scrub_errors"] for pg in pool.groups())
    assert not errors and not inconsistent, f"a deep scrub finds {errors} errors: {inconsistent}"
    check_images(host)
    write_and_read(host, "coded/whole", 300000)
    host.rbd("snap", "rm", "coded/whole@s")


def check_command_output(host: SampleHost) -> None:
    assert_no_differences(run_script(host.workspace, "answers.py", NACRE, "answers.json", env=host.env | {"TZ": "UTC"}))


def check_image_features(host: SampleHost) -> None:
    host.rbd("migration", "commit", "rbd/odd")
    trash = host.rbd.json("trash", "ls")
    assert trash, "an image in the trash is gone"
    host.rbd("trash", "restore", trash[0]["id"])
    host.rbd("group", "snap", "rollback", "g@together")
    host.rbd("flatten", "second/grandchild")
    host.rbd("snap", "rm", "child@c")


def check_s3_objects(host: SampleHost) -> None:
    assert_no_differences(host.script("objects.py", "compare", host.s3, "objects.json"))


def check_s3_buckets(host: SampleHost) -> None:
    """A sweep must not remove the data of old versions."""
    host.nacre("s3", "sweep", "--include-all")
    bucket = host.nacre.json("s3", "bucket", "info", "history")
    assert bucket.get("data_pool") == "s3.coded", "a bucket has lost its pool"
    assert_no_differences(host.script("buckets.py", "compare", host.s3, "buckets.json"))


def check_backups(host: SampleHost) -> None:
    """The directory of the sample's target has moved, so it is added again."""
    backup = host.nacre.extended("backup")
    assert "shelf" in backup("schedule", "ls"), "a schedule of backups is gone"
    backup("target", "add", "moved", host.workspace / "backups", "--key-file", host.workspace / "backup.key")
    backup("restore", "moved", "rbd/vm1", "--at", "first", "--as", "earlier", "--no-progress")
    assert_same_images(host, "earlier", "vm1@first")
    backup("rm", "moved", "rbd/vm1", "--at", "first", "--no-progress")
    backup("restore", "moved", "rbd/vm1", "--as", "later", "--no-progress")
    assert_same_images(host, "later", "vm1")


def check_mirror(host: SampleHost) -> None:
    mirror, primary = host.rbd.extended("mirror"), "second/über-disk"
    assert "364d" in mirror("snapshot", "schedule", "ls", "--pool", "second"), "a schedule of the mirror is gone"
    assert len(mirror.json("image", "status", primary).get("snapshots", [])) >= 2, "a snapshot of the mirror is gone"
    mirror("image", "demote", primary)
    assert host.rbd.json("info", "über-disk").get("mirroring", {}).get("primary") is False, "a copy has lost its role"
    assert_same_images(host, "über-disk", primary)
    host.nacre("pool", "create", "third", 8)
    mirror("pool", "enable", "third", "image")
    mirror("image", "import", "--no-progress", "third", host.workspace / "seed")
    assert_same_images(host, "third/über-disk", primary)


def check_files(host: SampleHost) -> None:
    host.start_second_mds()
    subvolume = host.nacre.extended("fs", "subvolume")
    assert host.files("describe") == (host.workspace / "files.txt").read_text(), "the file system differs"
    host.nacre("fs", "check", "files", "--data-objects")
    assert subvolume.lines("metadata", "get", "files", "mail", "owner") == ["anna"], "a value of a subvolume is gone"
    subvolume("snapshot", "rm", "files", "mail", "first")


def check_new_changes(host: SampleHost) -> None:
    def snapshots() -> list[str]:
        return [snapshot["name"] for snapshot in host.rbd.json("snap", "ls", "vm1")]

    write_and_read(host, "rbd/vm1", 3000)
    host.rbd("snap", "create", "vm1@after")
    if "third" in snapshots():
        host.rbd("snap", "rm", "vm1@third")
    assert snapshots() == ["first", "after"], f"vm1 has the snapshots {snapshots()}"
    host.rbd("rm", "thin")


def check_stop(host: SampleHost) -> None:
    if host.second_mds:
        host.second_mds.stop(STOP_TIMEOUT)
    host.process.stop(STOP_TIMEOUT)


def check_stores(host: SampleHost) -> None:
    stores = sorted(host.path.glob("osd.*"))
    assert stores, "the sample has no OSD"
    for store in stores:
        host.nacre("osd", "store", "fsck", store)
