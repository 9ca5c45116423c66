"""The advice in errors about images and their backups leads out."""

import re

import pytest
from harness.backups import Target
from harness.commands import Command
from harness.disks import MIB, NBDClient, assert_same, random_bytes
from harness.error_advice import Case, follow, printed, recommended
from harness.images import Images
from harness.processes import wait_until

pytestmark = pytest.mark.soak("advice")

DATA = random_bytes(MIB)
GROUPED = "rbd group create {pool}/g; rbd group image add {pool}/g {disk}"
FORMER_MEMBER = GROUPED + "; rbd group snap create {pool}/g@s; rbd group image rm {pool}/g {disk}"
MIRRORED = "rbd mirror pool enable {pool} image; rbd mirror image enable {disk}"
PREPARE = "rbd migration prepare {disk} --object-size 1M"
GROW = "rbd resize --size 2M {disk}"

CASES = {
    "missing-namespace": Case("", "rbd create --size 1M {pool}/a/b", "rbd namespace create: {pool}/a"),
    "image-with-snapshots": Case("rbd snap create {disk}@s", "rbd rm {disk}", "rbd snap purge: {disk}"),
    "snapshot-limit": Case(
        "rbd snap create {disk}@s; rbd snap limit set {disk} --limit 1",
        "rbd snap create {disk}@t",
        "rbd snap limit set: {disk} --limit 2",
    ),
    "renamed-snapshot": Case(
        "rbd snap create {disk}@s",
        "rbd rename {disk}@s {disk}@t",
        "rbd snap rename: {disk}@s {disk}@t",
        "rbd info {disk}@t",
    ),
    "empty-file": Case("", "rbd import empty {pool}/new", "rbd create --size 0: {pool}/new", "rbd info {pool}/new"),
    "attached-image": Case("rbd attachment add {disk} host", "rbd rm {disk}", "rbd attachment rm: {disk} host"),
    "grouped-image": Case(GROUPED, "rbd rm {disk}", "rbd group image rm: {pool}/g {disk}"),
    "migration-with-group-snapshot": Case(FORMER_MEMBER, PREPARE, "rbd group snap rm: {pool}/g@s"),
    "removal-with-group-snapshot": Case(FORMER_MEMBER, "rbd rm {disk}", "rbd group snap rm: {pool}/g@s"),
    "kept-group-snapshot": Case(FORMER_MEMBER, "rbd rm {disk}", "rbd trash mv: {disk}", "rbd create --size 1M {disk}"),
    "unprepared-migration": Case("", "rbd migration execute {disk}", "rbd migration prepare: {disk} {pool}/new"),
    "early-commit": Case(PREPARE, "rbd migration commit {disk}", "rbd migration execute: {disk}"),
    "finished-migration": Case(PREPARE, GROW, "rbd migration execute: {disk}; rbd migration commit: {disk}"),
    "aborted-migration": Case(PREPARE, GROW, "rbd migration abort: {disk}"),
    "unmirrored-pool": Case("", "rbd mirror image enable {disk}", "rbd mirror pool enable"),
    "unmirrored-namespace": Case(
        "rbd mirror pool enable {pool} image; rbd namespace create {pool}/a; rbd create --size 1M {pool}/a/b",
        "rbd mirror image enable {pool}/a/b",
        "rbd mirror pool enable",
    ),
    "wholly-mirrored-pool": Case(
        MIRRORED + "; rbd mirror pool enable {pool} pool", "rbd mirror image disable {disk}", "rbd mirror pool enable"
    ),
    "unmirrored-image": Case(
        "rbd mirror pool enable {pool} image", "rbd mirror image snapshot {disk}", "rbd mirror image enable: {disk}"
    ),
    "pool-with-mirrored-image": Case(MIRRORED, "rbd mirror pool disable {pool}", "rbd mirror image disable: {disk}"),
    "migration-of-mirrored-image": Case(MIRRORED, PREPARE, "rbd mirror image disable: {disk}"),
}


@pytest.fixture
def images(cluster, pool, workspace):
    return Images(cluster, pool, workspace)


@pytest.fixture
def nacre(images):
    return images.nacre


@pytest.fixture
def disk(nacre, pool, workspace):
    """An image with `DATA`. It is not in the default pool, so advice that omits the pool fails."""
    (workspace / "data").write_bytes(DATA)
    nacre("rbd", "import", "data", f"{pool}/disk")
    return f"{pool}/disk"


@pytest.fixture
def target(images, workspace):
    (workspace / "backups").mkdir()
    target = Target(images, workspace / "backups")
    yield target
    target.backup("target", "rm", target.name)


@pytest.mark.parametrize("case", CASES)
def test_advice_leads_out(cluster, nacre, pool, disk, workspace, case):
    (workspace / "empty").touch()
    CASES[case].run(nacre, pool=pool, disk=disk)
    if not CASES[case].refused.startswith("rbd rm"):
        assert_same(cluster.content(disk)[:MIB], DATA)


def test_clone_in_the_trash_outlives_its_parent(cluster, images, nacre, pool, disk):
    images.rbd("snap", "create", "disk@s")
    images.clone("disk@s", "clone")
    images.rbd("snap", "rm", "disk@s")
    images.rbd("trash", "mv", "clone")
    follow(nacre, images.rbd.refused("rm", disk), "rbd trash restore")
    images.rbd("flatten", "clone")
    images.rbd("rm", disk)
    assert_same(cluster.content(f"{pool}/clone"), DATA)


def test_advice_works_for_snapshots_in_the_trash(images, nacre, disk):
    images.rbd("snap", "create", "disk@s")
    images.rbd("trash", "mv", disk)
    message = images.rbd.refused("trash", "rm", images.rbd.json("trash", "ls")[0]["id"])
    follow(nacre, message, "rbd trash restore")
    follow(nacre, message, "rbd snap purge", disk)
    images.rbd("rm", disk)


def test_advice_works_for_renamed_group_snapshot(images, nacre, pool, disk):
    for words in ("create", "g"), ("image", "add", "g", disk), ("snap", "create", "g@s"):
        images.rbd("group", *words)
    (name,) = images.snapshots(disk, "--all")
    message = images.rbd.refused("snap", "rename", f"{disk}@{name}", f"{disk}@t")
    follow(nacre, message, "rbd group snap rename", f"{pool}/g@s", "t")
    images.rbd("group", "snap", "rollback", "g@t")


def test_advice_works_for_image_in_use(images, nacre, disk, workspace):
    assert NBDClient(workspace, images.uri("disk")).write(1) == "ok"
    wait_until("the client is reported", lambda: "peer" in images.rbd.json("status", disk)["watchers"][0])
    follow(nacre, images.rbd.refused("rm", disk), "rbd disconnect", disk, "127.0.0.1")
    images.rbd("rm", disk)


def test_advice_works_for_interrupted_removal_of_an_attachment(images, nacre, disk, workspace):
    address = workspace.address()
    gateway = images.start_gateway("gateway", "--listen", address)
    add = ("attachment", "add", disk, "host")
    number = int(images.rbd(*add))
    assert NBDClient(workspace, f"nbd://{address}/{disk}@@attachment={number}").write(1) == "ok"
    # The removal waits for the gateway.
    gateway.freeze()
    removal = images.rbd.spawn("removal", "attachment", "rm", disk, number)
    wait_until("the removal has begun", lambda: not images.rbd.succeeds(*add))
    removal.kill()
    gateway.resume()
    follow(nacre, images.rbd.refused(*add), "rbd attachment rm", disk, number)
    assert int(images.rbd(*add)) > number
    gateway.stop()


def test_advice_works_for_imported_qcow2(cluster, images, pool, workspace):
    run = Command(workspace)
    (workspace / "data").write_bytes(DATA)
    run("qemu-img", "convert", "-O", "qcow2", "data", "packed")
    option = recommended(printed(images.rbd, "import", "packed"), "--from-format")
    images.rbd("import", *option, "packed", "converted")
    assert_same(cluster.content(f"{pool}/converted"), DATA)
    run("qemu-img", "convert", "-O", "vhdx", "data", "other")
    follow(run, printed(images.rbd, "import", "other"), "qemu-img convert", "raw")
    assert "qemu-img" not in printed(images.rbd, "import", "raw")
    assert cluster.content(f"{pool}/raw")[: len(DATA)] == DATA


def test_advice_works_for_existing_and_read_only_target(nacre, target, disk):
    message = target.backup.refused("target", "add", target.name, target.location, "--read-only")
    follow(nacre, message, "backup target set", target.name, "--read-only")
    follow(nacre, target.backup.refused("create", disk, "--to", target.name), "backup target set", target.name)
    target.create("disk", "first")


def test_removed_target_keeps_its_key(images, nacre, disk, workspace):
    (workspace / "backups").mkdir()
    target = Target(images, workspace / "backups", "--encrypt")
    target.create("disk", "first")
    remove = target.backup.extended("target", "rm", target.name)
    (workspace / "key").write_text(follow(nacre, remove.refused(), "backup target key"))
    remove("--yes-i-really-mean-it")
    target.backup("target", "add", target.name, target.location, "--key-file", "key")
    assert_same(target.content("disk", "first"), DATA)
    remove("--yes-i-really-mean-it")


def test_advice_works_for_missing_block(nacre, target, disk):
    target.create("disk", "first")
    target.files("blocks")[0].unlink()
    follow(nacre, target.backup.refused("verify", target.name), "backup create", disk, target.name)
    target.create("disk", "later")
    assert_same(target.content("disk", "later"), DATA)
    assert "inherit" not in target.backup.refused("verify", target.name)


def test_advice_works_for_damaged_manifest(nacre, target, disk):
    for name in "first", "second", "third":
        target.create("disk", name)
    target.files("manifests")[1].write_bytes(b"garbage")
    follow(nacre, printed(target.backup, "rm", target.name, disk, "--at", "first"), "backup rm", target.name)
    target.backup("verify", target.name)
    assert_same(target.content("disk", "third"), DATA)


def test_advice_works_for_schedule_of_a_removed_image(images, nacre, target, disk):
    schedule = target.backup.extended("schedule")
    schedule("add", "1m", "--image", disk, "--to", target.name, "--keep", 1)
    images.rbd("rm", disk)
    service = target.backup.spawn("backup", "serve")
    message = wait_until("the run fails", lambda: re.search("no longer exists.*", nacre("health", "detail")), 240)[0]
    follow(nacre, message, "backup schedule rm", disk)
    wait_until("the error has ended", lambda: message not in nacre("health", "detail"))
    service.stop()
