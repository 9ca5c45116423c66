"""The controller's calls, with a real cluster and its gateway."""

import errno
import re

import pytest
from harness.connections import Connection
from harness.csi import Driver
from harness.csi_client import capability
from harness.disks import wait_until_closed
from harness.images import Images
from harness.processes import wait_until
from harness.volumes import BLOCK, MIB, READERS, WRITER, WRITERS, Volumes, refused


@pytest.fixture
def volumes(controller, pool):
    return Volumes(controller, pool)


@pytest.fixture
def rbd(cluster, pool, workspace):
    return Images(cluster, pool, workspace).rbd


def is_unformatted(volumes, name):
    image = volumes.cluster.rbd.json("info", f"{volumes.pool}/{name}")["id"]
    return "nacre_unformatted" in volumes.keys(f"rbd_header.{image}")


def test_bad_requests_change_nothing(volumes):
    for key, value, text in [
        ("fast", "yes", "'fast' is unknown"),
        ("rbd_qos_iops_limit", "many", "whole number"),
        ("pool", "none", "'none' does not exist"),
        ("dataPool", "none", "'none' does not exist"),
        ("namespace", "none", "does not exist"),
        ("namespace", "n" * 41, "40 bytes"),
    ]:
        with refused("INVALID_ARGUMENT", text):
            volumes.create("a", parameters={key: value})
    for code, text, fields in [
        ("INVALID_ARGUMENT", "'pool' is unknown", {"mutable_parameters": {"pool": volumes.pool}}),
        ("INVALID_ARGUMENT", "ext4 or xfs", {"kind": "btrfs"}),
        ("INVALID_ARGUMENT", "shared files", {"kind": "ext4", "mode": WRITERS}),
        ("INVALID_ARGUMENT", "'/'", {"name": "a/b"}),
        ("OUT_OF_RANGE", "limit", {"kind": "xfs", "limit": 100 * MIB}),
        ("OUT_OF_RANGE", "limit", {"size": 2**63 - 1}),
        ("NOT_FOUND", "none", {"source": "none"}),
        ("NOT_FOUND", "none", {"source": "none@s"}),
    ]:
        with refused(code, text):
            volumes.create(**{"name": "a", **fields})
    gone = volumes.create("gone")
    with refused("INVALID_ARGUMENT", "'fast'"):
        volumes.snapshot(gone, "s", parameters={"fast": "yes"})
    with refused("INVALID_ARGUMENT", "'fast'"):
        volumes.attach(gone, volume_context={"fast": "yes"})
    with refused("FAILED_PRECONDITION", "not in cluster"):
        volumes.detach("0" * 36 + gone[36:])
    for volume in (gone, "none", f"{gone}/{'n' * 300}", gone + "0" * 300):
        volumes.delete(volume)
        volumes.detach(volume)
        volumes.delete_snapshot(f"{volume}@s")
        for call, *arguments in [(volumes.attach,), (volumes.size,), (volumes.expand, MIB), (volumes.snapshot, "s")]:
            with refused("NOT_FOUND"):
                call(volume, *arguments)
    volumes.controller.refused("ABORTED", "ListVolumes", starting_token="none")
    assert not volumes.leftovers()


def test_volumes_get_their_sizes_and_limits(volumes, rbd, cluster):
    def limits(name):
        return {key.removeprefix("conf_rbd_qos_"): value for key, value in rbd.json("image-meta", "list", name).items()}

    def is_confirmed(mode, **fields):
        fields["volume_capabilities"] = [capability("block", mode)]
        return bool(volumes.call("ValidateVolumeCapabilities", volume_id=volume, **fields)["confirmed"])

    parameters = {"rbd_qos_iops_limit": "1K", "csi.storage.k8s.io/pvc/name": "claim"}
    volume = volumes.create("a", 1, parameters=parameters)
    assert volumes.create("a", 1, parameters=parameters) == volume
    for fields in ({"size": 2 * MIB}, {"parameters": {}}, {"mode": WRITERS}, {"source": volume}):
        with refused("ALREADY_EXISTS"):
            volumes.create("a", **{"parameters": parameters, **fields})
    assert [volumes.size(volume), volumes.expand(volume, MIB + 1), volumes.expand(volume, 1)] == [MIB, 2 * MIB, 2 * MIB]
    assert volumes.size(volumes.create("standard", 0)) == 1024 * MIB
    assert volumes.size(volumes.create("xfs", kind="xfs")) == 300 * MIB
    with refused("OUT_OF_RANGE"):
        volumes.create("clone", source=volume, limit=MIB)

    volumes.modify(volume, rbd_qos_bps_limit="5M")
    with refused("INVALID_ARGUMENT"):
        volumes.modify(volume, rbd_qos_bps_limit="1", fast="yes")
    volumes.create("clone", source=volume, mutable_parameters={"rbd_qos_iops_limit": "7"})
    assert [limits("a"), limits("clone")] == [{"iops_limit": "1000", "bps_limit": "5000000"}, {"iops_limit": "7"}]
    assert is_confirmed(WRITER, parameters=parameters)
    assert not is_confirmed(WRITERS) and not is_confirmed(WRITER, parameters={"rbd_qos_iops_limit": "7"})
    assert not volumes.call("ControllerGetVolume", volume_id=volume)["status"]["volume_condition"]["abnormal"]
    cluster.nacre("osd", "pool", "set-quota", volumes.pool, "max_bytes", 10 * MIB)
    wait_until(
        "the quota is the capacity", lambda: 9 * MIB < volumes.call("GetCapacity")["available_capacity"] <= 10 * MIB
    )


def test_access_modes_limit_who_writes(volumes, rbd, cluster, workspace):
    def connect(name, attachment):
        return Connection(workspace, cluster.gateways["nbd"], f"{volumes.pool}/{name}@@attachment={attachment}")

    volume = volumes.create("one")
    old = connect("one", volumes.attach(volume))
    assert is_unformatted(volumes, "one") and old.write(1) == "ok" and not is_unformatted(volumes, "one")
    for mode in (WRITER, READERS, WRITERS):
        with refused("FAILED_PRECONDITION"):
            volumes.attach(volume, "b", mode)
    with refused("ALREADY_EXISTS"):
        volumes.attach(volume, readonly=True)
    with refused("FAILED_PRECONDITION", "node 'a'"):
        volumes.delete(volume)
    volumes.detach(volume, "a")
    new = connect("one", volumes.attach(volume))
    assert [old.write(2), new.write(3)] == ["EPERM", "ok"]
    volumes.detach(volume)
    readers = [connect("one", volumes.attach(volume, node, READERS)) for node in "ab"]
    assert [(each.read(), each.write(4)) for each in readers] == [(3, "EPERM")] * 2

    shared = volumes.create("many", source=volume, mode=WRITERS)
    first, second = (connect("many", volumes.attach(shared, node, WRITERS)) for node in "ab")
    assert [first.read(), first.write(5), second.write(6), first.write(7)] == [3, "ok", "ok", "ok"]
    volumes.detach(shared, "a")
    assert [first.write(8), second.read(), second.write(9), volumes.nodes(shared)] == ["EPERM", 7, "ok", ["b"]]
    for each in (old, new, *readers, first, second):
        each.disconnect()
    for name in ("one", "many"):
        wait_until_closed(rbd, name)


def test_ordinary_commands_cannot_write_past_the_mark(volumes, rbd, cluster):
    write = ("bench", "--io-type", "write", "--io-total", "4K", "a")
    volumes.create("a")
    rbd.refused(*write)
    assert is_unformatted(volumes, "a") and not any(cluster.content(f"{volumes.pool}/a"))
    rbd("attachment", "require", "--off", "a")
    assert not is_unformatted(volumes, "a")
    rbd(*write)


def test_existing_image_is_adopted_with_its_snapshots(volumes, rbd, cluster, workspace):
    data = b"data" * (MIB // 4)
    (workspace.path / "data").write_bytes(data)
    rbd("import", workspace.path / "data", "old")
    rbd("snap", "create", "old@base")
    with refused("ALREADY_EXISTS"):
        volumes.create("old")
    cluster.nacre.error("csi", "volume-id", f"{volumes.pool}/none", status=errno.ENOENT)
    volume = cluster.nacre("csi", "volume-id", f"{volumes.pool}/old").strip()
    volumes.attach(volume)
    assert volumes.listed() == [volume] and not is_unformatted(volumes, "old")
    for command in (["rm"], ["trash", "mv"]):
        assert "attached to 'a'" in rbd.refused(*command, "old", status=errno.EBUSY)
    volumes.detach(volume)
    base, long = f"{volume}@base", volumes.snapshot(volume, "s" * 128)
    volumes.delete(volume)
    assert len(long) <= 128 and volumes.snapshots(source_volume_id=volume) == [base, long]
    assert volumes.snapshots(snapshot_id=base) == [base] and not volumes.listed()

    rbd("trash", "purge")
    [entry] = rbd.json("trash", "ls", "--long")
    assert "kept for" in entry["status"] and "kept for" in rbd.refused(
        "trash", "rm", entry["id"], status=errno.ENOTEMPTY
    )

    restored = volumes.create("old", 2 * MIB, source=base)
    with refused("ALREADY_EXISTS"):
        volumes.snapshot(restored, "s" * 128)
    for snapshot in (base, long):
        volumes.delete_snapshot(snapshot)
    assert cluster.content(f"{volumes.pool}/old") == data + bytes(MIB) and not is_unformatted(volumes, "old")
    rbd("rm", "old")
    assert not volumes.leftovers()


@pytest.mark.long
def test_full_pool_is_reported_and_can_be_emptied(volumes, cluster):
    volume = volumes.create("a")
    volumes.attach(volume)
    cluster.nacre("osd", "pool", "set-quota", volumes.pool, "max_objects", 1)
    wait_until(
        "the volume is abnormal",
        lambda: volumes.call("ControllerGetVolume", volume_id=volume)["status"]["volume_condition"]["abnormal"],
    )
    for call, *arguments in [(volumes.create, "b"), (volumes.snapshot, volume, "s")]:
        with refused("RESOURCE_EXHAUSTED", f"'{volumes.pool}' has reached its quota"):
            call(*arguments)
    volumes.detach(volume)
    volumes.delete(volume)
    assert not volumes.leftovers()


@pytest.mark.soak("csi-controller")
def test_blocklisted_controller_ends(own_cluster, workspace):
    cluster = own_cluster()
    controller = Driver(workspace, cluster, "controller", "--pool", "rbd")
    volumes = Volumes(controller, "rbd")
    volume = volumes.create("a")
    lost = Connection(workspace, cluster.gateways["nbd"], f"rbd/a@@attachment={volumes.attach(volume)}")
    assert lost.write(1) == "ok"
    # The expansion waits for the gateway, and watches the image meanwhile.
    cluster.daemons["nbd"].suspend()
    call = controller.start("ControllerExpandVolume", volume_id=volume, capacity_range={"required_bytes": 2 * MIB})
    header = "rbd_header." + cluster.rbd.json("info", "a")["id"]
    watcher = wait_until(
        "the controller has the lease",
        lambda: re.search(r"csi@.*(client\.\w+)", cluster.nacre("rados", "-p", "rbd", "listwatchers", header)),
    )
    cluster.nacre("osd", "blocklist", "add", watcher[1])
    cluster.daemons["nbd"].resume()
    assert controller.process.wait() > 0 and "start it again" in controller.process.output
    call.cancel()
    controller.restart()
    assert volumes.expand(volume, 2 * MIB) == 2 * MIB


def test_pool_may_keep_deleted_volumes(volumes, rbd, cluster):
    cluster.rbd("config", "pool", "set", volumes.pool, "rbd_move_to_trash_on_remove", "true")
    volume = volumes.create("a")
    volumes.delete(volume)
    rbd("trash", "restore", rbd.json("trash", "ls")[0]["id"])
    assert volumes.listed() == [volume]


@pytest.mark.long
def test_ids_survive_renames_and_moves(own_cluster, workspace):
    cluster = own_cluster()
    for pool in ("first", "data"):
        cluster.create_pool(pool)
    cluster.rbd("namespace", "create", "first/team")
    volumes = Volumes(Driver(workspace, cluster, "controller", "--pool", "rbd"), "rbd")
    volume = volumes.create("a", parameters={"pool": "first", "namespace": "team", "dataPool": "data"})
    assert cluster.rbd.json("info", "first/team/a")["data_pool"] == "data"
    snapshot, attachment = volumes.snapshot(volume, "s"), volumes.attach(volume)
    for step in (
        "rename first/team/a first/team/b",
        "migration prepare first/team/b rbd/c",
        "migration execute c",
        "migration commit c",
    ):
        cluster.rbd(*step.split())
        assert (volumes.listed(), volumes.snapshots(), volumes.attach(volume)) == ([volume], [snapshot], attachment)
    cluster.nacre("osd", "pool", "delete", "first", "first", "--yes-i-really-really-mean-it")
    volumes.create("d", source=snapshot)
    assert is_unformatted(volumes, "c") and is_unformatted(volumes, "d") and volumes.nodes(volume) == ["a"]


@pytest.mark.long
@pytest.mark.parametrize("namespace", ["", "team"])
def test_key_for_one_pool_is_enough(own_cluster, workspace, namespace):
    cluster, keyring = own_cluster(encrypted=True), workspace.path / "csi.keyring"
    cluster.create_pool("other")
    cluster.rbd("namespace", "create", "rbd/team")
    place, rights = ("rbd/team", "pool=rbd namespace=team") if namespace else ("rbd", "pool=rbd")
    keyring.write_text(
        cluster.nacre("auth", "get-or-create", "client.csi", "mon", "profile rbd", "osd", f"profile rbd {rights}")
    )
    volumes = Volumes(
        Driver(workspace, cluster, "controller", "--pool", place, "--id", "csi", "--keyring", keyring), place
    )
    for key in ("pool", "dataPool"):
        with refused("PERMISSION_DENIED"):
            volumes.create("a", parameters={key: "other"})
    volume = volumes.create("a")
    with volumes.open("a", volumes.attach(volume)) as disk:
        disk.pwrite(b"x" * BLOCK, 0)
        clone = volumes.create("b", source=volume)
        volumes.expand(volume, 2 * MIB)
        volumes.delete_snapshot(volumes.snapshot(volume, "s"))
        volumes.detach(volume)
    wait_until("the pool has capacity", lambda: volumes.call("GetCapacity")["available_capacity"])
    for each in (volume, clone):
        volumes.delete(each)
    assert not volumes.listed() and not cluster.rbd.json("trash", "ls", place)
