"""`rbd move-in`, from a real Ceph, and from a second cluster that Ceph's clients can use."""

import errno
import hashlib
import random

import pytest
import rados
import rbd
from harness.ceph import admit
from harness.disks import MIB, random_bytes
from harness.processes import wait_until
from harness.workspace import SEED

KIB = 1024
LAYERING = rbd.RBD_FEATURE_LAYERING


class Move:
    """A pool in the old cluster, and the command that moves it to `target`."""

    def __init__(self, old, pool, ioctx, cluster, target):
        self.old, self.pool, self.ioctx, self.new, self.target = old, pool, ioctx, cluster.rbd, target
        self.nacre = cluster.nacre
        self.run = cluster.rbd.extended("move-in", pool, "--to", target, "--ceph-conf", old.conf, "--no-progress")

    def create(self, name, size=4 * MIB, data=b"", **options):
        rbd.RBD().create(self.ioctx, name, size, order=18, **options)
        with self.open(name) as image:
            image.write(data, 0)

    def open(self, name):
        return rbd.Image(self.ioctx, name)

    def names(self):
        return sorted(rbd.RBD().list(self.ioctx))

    def finish(self, *names):
        """Runs the last run, and compares with `rbd export` on both sides."""
        self.run("--finish", *names)
        for name in names or (each.removesuffix(".moved") for each in self.names()):
            assert describe(self.new, f"{self.target}/{name}") == describe(self.old.rbd, f"{self.pool}/{name}.moved")


def describe(tool, image):
    def digest(spec):
        return hashlib.sha256(tool("export", "--no-progress", spec, "-", text=False)).hexdigest()

    snapshots = [each | {"id": digest(f"{image}@{each['name']}")} for each in tool.json("snap", "ls", image)]
    info = tool.json("info", image)
    features = {"exclusive-lock", "deep-flatten"}.intersection(info["features"])
    layout = [info.get(key) for key in ("size", "order", "stripe_unit", "stripe_count", "snapshot_limit")]
    return layout, features, snapshots, tool("image-meta", "list", image).split(), digest(image)


@pytest.fixture(params=["nacre", pytest.param("ceph", marks=pytest.mark.real_ceph)])
def move(request, workspace, cluster, pool):
    if request.param == "ceph":
        old = request.getfixturevalue("real_ceph")
        source = old.pool
    else:
        old, source = admit(request.getfixturevalue("own_cluster")(), workspace), "rbd"
    with rados.Rados(conffile=str(old.conf), conf={"rbd_cache": "false"}) as ceph, ceph.open_ioctx(source) as ioctx:
        yield Move(old, source, ioctx, cluster, pool)


def test_pool_moves_while_it_is_in_use(move):
    move.create("base", data=random_bytes(3 * MIB))
    move.create("shared", data=b"shared", features=LAYERING)
    move.create("striped", data=random_bytes(MIB), stripe_unit=64 * KIB, stripe_count=3)
    with move.open("base") as base:
        base.create_snap("gold")
        base.protect_snap("gold")
        base.metadata_set("only", "parent")
        base.set_snap_limit(5)
    rbd.RBD().clone(move.ioctx, "base", "gold", move.ioctx, "a-clone")
    with move.open("a-clone") as clone:
        clone.metadata_remove("only")
        clone.metadata_set("owner", "web")
        clone.write(b"first", 4096)
        assert {row["state"] for row in move.run.json()} == {"copied"}
        assert "--finish" in move.new.refused("export", f"{move.target}/a-clone", "-", status=errno.ENOENT)
        clone.discard(256 * KIB, 256 * KIB)
        clone.create_snap("monday")
        clone.write(b"second", MIB)
        assert "in use" in move.run.refused("--finish", "a-clone", status=errno.EBUSY)
        assert move.names() == ["a-clone", "base.moved", "shared", "striped"]
    move.finish()
    assert move.new.json("info", f"{move.target}/a-clone")["parent"]["snapshot"] == "gold"
    assert move.new.json("du", f"{move.target}/a-clone")["total_used_size"] < MIB
    assert {row["state"] for row in move.run.json("--finish")} == {"moved"}


def test_random_changes_between_runs_all_arrive(move, pytestconfig):
    choices = random.Random(SEED)
    move.create("image0", data=random_bytes(2 * MIB))
    for step in range(pytestconfig.getoption("steps") or 80):
        name = choices.choice(move.names())
        with move.open(name) as image:
            size, action = image.size(), choices.randrange(12)
            offset = choices.randrange(size // (64 * KIB)) * 64 * KIB
            length = min(size - offset, choices.choice((4 * KIB, 64 * KIB, 512 * KIB)))
            own = [each["name"] for each in image.list_snaps() if each["name"].startswith("snap")]
            free = [each for each in own if not image.is_protected_snap(each)]
            if action < 2:
                image.write(choices.randbytes(length), offset)
            elif action < 4:
                image.discard(offset, length)
            elif action == 4:
                image.resize(choices.randrange(1, 16) * 256 * KIB)
            elif action < 7:
                image.create_snap(f"snap{step}")
            elif action == 7 and free:
                image.remove_snap(choices.choice(free))
            elif action == 8 and own:
                image.rename_snap(choices.choice(own), f"snap{step}")
            elif action == 9 and free:
                image.protect_snap(parent := choices.choice(free))
                rbd.RBD().clone(move.ioctx, name, parent, move.ioctx, f"image{step}")
            elif action == 10 and own:
                image.rollback_to_snap(choices.choice(own))
            elif action == 11:
                move.run()
    move.finish()


@pytest.mark.soak("clients")
def test_killed_run_continues_and_a_repetition_reads_only_changes(move):
    move.create("disk", 160 * MIB, random_bytes(160 * MIB))
    slow = move.run.spawn("move-in", "--rate", "40M")

    header = "rbd_header." + wait_until("the copy exists", lambda: image_id(move))
    progress = move.nacre.extended("rados", "-p", move.target, "getomapval", header, "nacre_move_progress", "-")
    wait_until("a part is recorded", lambda: int(progress().split()[2].replace("-", "0")) >= 64 * MIB)
    slow.kill()
    wait_until("the repetition takes over", move.run)
    with move.open("disk") as image:
        image.write(b"later", 100 * MIB)
    # At this rate, all data would take longer than any test may.
    move.run("--rate", "64K")
    wait_until("the watch of the killed run has expired", lambda: move.run.succeeds("--finish"))
    move.finish()


def image_id(move):
    keys = move.nacre.lines("rados", "-p", move.target, "listomapkeys", "rbd_directory")
    return next((key.removeprefix("id_") for key in keys if key.startswith("id_")), None)


def test_difference_is_found_and_the_source_keeps_its_name(move):
    move.create("disk", data=random_bytes(MIB))
    move.run()
    (move.nacre.workspace / "wrong").write_bytes(b"wrong")
    move.nacre("rados", "-p", move.target, "put", f"rbd_data.{image_id(move)}.{9:016x}", "wrong")
    assert "differs" in move.run.refused("--finish", status=errno.EIO)
    assert move.names() == ["disk"]
    move.finish()


def test_refusals_and_cancel_leave_the_source_as_it_was(move, workspace):
    move.create("disk", data=b"data")
    move.create("taken")
    with move.open("disk") as image:
        image.create_snap("own")
    before = describe(move.old.rbd, f"{move.pool}/disk")
    move.new("create", "--size", "1M", f"{move.target}/taken")
    assert "no image" in move.run.error("missing", status=errno.ENOENT)
    move.nacre("config", "set", "global", "ceph_clients", "true")
    (workspace / "own.conf").write_text(move.nacre("config", "generate-minimal-conf"))
    assert "this cluster itself" in move.run.error("--ceph-conf", workspace / "own.conf", status=errno.EINVAL)
    assert "exists" in move.run.refused(status=errno.EEXIST)
    for _ in range(2):
        move.run("--cancel")
    assert move.new.lines("ls", move.target) == ["taken"]
    assert describe(move.old.rbd, f"{move.pool}/disk") == before


def test_changed_sources_get_new_copies(move):
    move.create("base", data=random_bytes(MIB))
    with move.open("base") as base:
        base.create_snap("gold")
        base.protect_snap("gold")
    rbd.RBD().clone(move.ioctx, "base", "gold", move.ioctx, "clone")
    move.run()
    assert "clones" in move.new.refused("rm", f"{move.target}/base", status=errno.ENOTEMPTY)
    with move.open("clone") as clone:
        clone.flatten()
    move.finish("clone")
    rbd.RBD().rename(move.ioctx, "base", "renamed")
    assert "was renamed" in move.run.refused("renamed", status=errno.EEXIST)
    move.new("rm", f"{move.target}/base")
    move.finish("renamed")
    rbd.RBD().rename(move.ioctx, "renamed.moved", "renamed")
    assert "old name again" in move.run.refused("--finish", status=errno.EEXIST)


def test_clone_in_a_namespace_follows_its_parent(move):
    move.create("base", data=random_bytes(MIB))
    with move.open("base") as base:
        base.create_snap("gold")
    move.old.rbd("namespace", "create", f"{move.pool}/team")
    move.old.rbd("clone", "--rbd-default-clone-format", 2, f"{move.pool}/base@gold", f"{move.pool}/team/clone")
    move.run("--finish")
    assert move.new.json("info", f"{move.target}/team/clone")["parent"]["image"] == "base"
