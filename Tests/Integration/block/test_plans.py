"""Destructive commands show their plan, execute that plan, and log it."""

import errno

import pytest
from harness.disks import MIB, random_bytes
from harness.images import connect


def ids(plan, part="losses"):
    return [(item["kind"], item["id"]) for item in plan[part]]


def audit(cluster, digest):
    return [
        line["message"] for line in cluster.nacre.json("log", "last", 500, "info", "audit") if digest in line["message"]
    ]


def test_removal_is_planned_and_logged(cluster, images):
    images.create("a", "8M")
    image = images.rbd.json("info", "a")["id"]
    plan = images.rbd.json("rm", "a", "--dry-run")
    assert ids(plan, "targets") == ids(plan) == [("image", image)]
    text = images.rbd("rm", "a", "--dry-run")
    assert plan["digest"] in text and image in text and "cannot be undone" in text
    assert images.rbd.json("ls") == ["a"] and not audit(cluster, plan["digest"])

    images.rbd("rm", "a", "--plan", plan["digest"])
    assert images.rbd.json("ls") == []
    (line,) = audit(cluster, plan["digest"])
    assert "rbd rm" in line and image in line


def test_plan_names_users_and_repeats_refusals(images):
    images.create("a", "8M")
    with connect(images.uri("a")):
        assert "nbd@" in images.rbd.json("rm", "a", "--dry-run")["users"][0]
    images.rbd("snap", "create", "a@s")
    refusal = images.rbd.error("rm", "a", status=errno.ENOTEMPTY)
    assert images.rbd.error("rm", "a", "--dry-run", status=errno.ENOTEMPTY) == refusal


def test_stale_plan_changes_no_other_image(images):
    data = random_bytes(MIB)
    for name in "shop", "new":
        images.create(name, "1M")
        images.rbd("snap", "create", f"{name}@nightly")
    images.cluster.write_image(f"{images.pool}/new", data)
    digest = images.rbd.json("snap", "rollback", "shop@nightly", "--dry-run")["digest"]
    images.rbd("rename", "shop", "old")
    images.rbd("rename", "new", "shop")
    assert "nothing was changed" in images.rbd.error(
        "snap", "rollback", "shop@nightly", "--plan", digest, status=errno.ESTALE
    )
    images.check("shop", data)

    digest = images.rbd.json("snap", "purge", "shop", "--dry-run")["digest"]
    images.rbd("snap", "create", "shop@later")
    images.rbd.error("snap", "purge", "shop", "--plan", digest, status=errno.ESTALE)
    assert len(images.rbd.json("snap", "ls", "shop")) == 2


def test_purge_plans_parents_after_their_clones(images):
    for name in "parent", "held":
        images.create(name, "1M")
        images.rbd("snap", "create", f"{name}@s")
    images.rbd("clone", "parent@s", "child")
    images.rbd("snap", "rm", "parent@s")
    for name in "parent", "child", "held":
        images.rbd("trash", "mv", name)
    plan = images.rbd.json("trash", "purge", "--dry-run")
    assert sorted(item["name"] for item in plan["losses"]) == [f"{images.pool}/child", f"{images.pool}/parent"]
    assert "held" in plan["notes"][0]
    images.rbd.error("trash", "purge", "--plan", plan["digest"], status=errno.ENOTEMPTY)
    assert [entry["name"] for entry in images.rbd.json("trash", "ls")] == ["held"]


def test_removed_target_is_no_backup(images, add_target, workspace):
    target = add_target(workspace / "usb")
    for name in "a", "trashed":
        images.create(name, "1M", random_bytes(MIB))
        target.create(name, "first")
    trashed = images.rbd.json("info", "trashed")["id"]
    images.rbd("trash", "mv", "trashed")
    removals = [("rm", "a"), ("trash", "rm", trashed)]
    for words in removals:
        assert f"last seen at target '{target.name}' on 2" in images.rbd(*words, "--dry-run")
    target.backup("target", "rm", target.name, "--dry-run")
    plan = target.backup.json("rm", target.name, target.spec("a"), "--at", "first", "--dry-run")
    assert [item["kind"] for item in plan["losses"]] == ["backup"] and target.names("a") == ["first"]

    target.backup("target", "rm", target.name)
    target.backup("target", "add", target.name, workspace / "empty")
    for words in removals:
        assert "No backup of it is recorded" in images.rbd(*words, "--dry-run")


def test_purge_of_objects_is_planned_without_its_confirmation(images):
    images.rados("put", "o", __file__)
    assert [item["kind"] for item in images.nacre.json("rados", "purge", images.pool, "--dry-run")["losses"]] == [
        "objects"
    ]
    assert images.rados.lines("ls") == ["o"]


@pytest.mark.parametrize(
    ("command", "kinds"),
    [
        ("rbd resize a --size 1M --allow-shrink", ["range"]),
        ("rbd resize a --size 16M", []),
        ("rbd snap rm a@s", ["snapshot"]),
        ("rbd snap schedule add --image a 52w --keep 1", []),
        ("rbd trash mv b", []),
        ("rbd trash purge schedule add 52w --pool POOL", []),
        ("rbd task add remove b", ["image"]),
        ("rbd bench --io-type write --io-total 4K a", ["data"]),
        ("rbd attachment rm a holder", ["attachment"]),
        ("rbd group rm g", ["group", "group-snapshot"]),
        ("rbd group snap rm g@s", ["group-snapshot"]),
        ("rbd group snap rollback g@s", ["changes"]),
        ("rados rm o", ["object"]),
        ("rados truncate o 1", ["data"]),
        ("rados clearomap o", ["omap"]),
    ],
)
def test_dry_run_writes_nothing(module_images, furnished, command, kinds):
    program, *words = command.replace("POOL", module_images.pool).split()
    run = getattr(module_images, program)
    assert [item["kind"] for item in run.json(*words, "--dry-run")["losses"]] == kinds
    run.error(*words, "--plan", "0" * 16, status=errno.ESTALE)
    assert state(module_images) == furnished


def state(images):
    listings = ["ls -l", "trash ls", "group snap ls g", "attachment ls a", "snap schedule ls --image a"]
    return (
        [images.rbd.json(*words.split()) for words in listings],
        images.rados.json("stat", "o"),
        images.data_objects(),
    )


@pytest.fixture(scope="module")
def furnished(module_images):
    images = module_images
    for name in "a", "b":
        images.create(name, "8M")
    for words in (
        "snap create a@s",
        "group create g",
        "group image add g a",
        "group snap create g@s",
        "attachment add a holder",
    ):
        images.rbd(*words.split())
    images.rados("put", "o", __file__)
    yield state(images)
    images.rbd("attachment", "rm", "a", "holder")
