"""The calls of the node service, on the kernel of an emulated machine."""

import contextlib
import random
import re

import pytest
from harness.csi_client import CSIError, capability
from harness.csi_node import GATEWAY, Volume, guest_node
from harness.disks import MIB, assert_same
from harness.processes import wait_until

pytestmark = pytest.mark.soak("csi-node")
FILE_SYSTEMS = ("ext4", "xfs")
KINDS = (*FILE_SYSTEMS, "block")


@pytest.fixture(scope="module")
def guest():
    with guest_node() as node:
        node.sh("dd if=/dev/urandom of=/data bs=64k count=4")
        yield node


@pytest.fixture
def node(guest):
    earlier = guest.leftovers()
    yield guest
    guest.assert_clean(earlier)


def file_of(volume, path=None):
    return f"'{path or volume.path}'" + ("" if "block" in volume.capability else "/file")


def write(volume, path=None):
    return f"dd if=/data of={file_of(volume, path)} bs=64k conv=fsync,notrunc"


def verify(volume, path=None):
    return f"dd if={file_of(volume, path)} bs=64k count=4 iflag=direct | cmp - /data"


def refused(code, call):
    with pytest.raises(CSIError) as failure:
        call()
    assert failure.value.code == code, failure.value
    return failure.value.message


def expect_io_errors(node):
    log = node.kernel_log()
    assert "error" in log, log
    assert not re.search("BUG:|Oops", log), log


@pytest.mark.core
def test_volumes_keep_their_data(node):
    volumes = [Volume(node, kind, kind, 32 * MIB).set_up() for kind in ("ext4", "block")]
    for volume in volumes:
        node.sh(write(volume))
    node.replace_driver()
    for volume in volumes:
        volume.set_up().grow(64 * MIB)
        assert 48 * MIB < volume.usage()["total"] <= 64 * MIB
        volume.tear_down()
        node.sh(verify(volume.set_up()))
        volume.tear_down()
    raw = volumes[1]
    raw.capability = capability("ext4")
    assert "only new volumes are formatted" in refused("FAILED_PRECONDITION", raw.stage)


@pytest.mark.parametrize("kind", KINDS)
def test_repeated_calls_change_nothing_and_readers_cannot_write(node, kind):
    node.rbd("namespace", "create", f"rbd/{kind}")
    volume = Volume(node, "a b", kind, parameters={"namespace": kind})
    volume.capability = capability(kind, "SINGLE_NODE_MULTI_WRITER", ["noatime", "discard"])
    node.sh("ln -sfn /kubelet /link")
    reader = f"/link/{volume.name}/reader"
    for _ in range(2):
        volume.set_up().publish(reader, readonly=True)
        node.sh(write(volume))
        node.sh(verify(volume, reader))
        assert re.search("Read-only|not permitted", node.fails(write(volume, f"/peer/{volume.name}/reader")))
        volume.grow(640 * MIB)
        assert 500 * MIB < volume.usage()["total"] <= 640 * MIB
    mounts = node.sh("grep /kubelet/ /proc/mounts").splitlines()
    assert len(mounts) + len(node.devices()) == 4
    if kind != "block":
        assert all(f" {kind} " in line and "noatime" in line and "discard" in line for line in mounts)
        assert 0 < volume.usage("INODES")["used"] < 20
    refused("ALREADY_EXISTS", lambda: volume.publish(reader))
    refused("FAILED_PRECONDITION", volume.unstage)
    node.rbd("rename", f"rbd/{kind}/{volume.name}", f"rbd/{kind}/renamed")
    for _ in range(2):
        volume.unpublish(reader)
        volume.tear_down()
    assert node.sh(f"ls '/kubelet/{volume.name}'") == "stage"
    node.sh(verify(volume.set_up()))
    volume.tear_down()


@pytest.mark.parametrize("kind", FILE_SYSTEMS)
def test_clones_are_mounted_beside_their_source(node, kind):
    volume = Volume(node, "source", kind).set_up()
    node.sh(write(volume))
    source = {"volume": {"volume_id": volume.id}}
    larger = Volume(node, "larger", kind, 640 * MIB, volume_content_source=source).set_up()
    node.sh(verify(larger))
    assert larger.usage()["total"] > 500 * MIB

    dirty = Volume(node, "dirty", kind, mode="MULTI_NODE_READER_ONLY", volume_content_source=source)
    node.sh(verify(dirty.set_up()))
    volume.tear_down()
    clean = Volume(node, "clean", kind, mode="MULTI_NODE_READER_ONLY", volume_content_source=source).set_up()
    node.sh(verify(clean))
    assert "Read-only" in node.fails(write(clean))
    for each in (larger, dirty, clean):
        each.tear_down()


@pytest.mark.parametrize("kind", FILE_SYSTEMS)
def test_reader_of_a_restore_has_every_synced_file(node, kind):
    volume = Volume(node, "source", kind).set_up()
    node.sh(f"for n in $(seq 20); do dd if=/data of={volume.path}/$n bs=64k conv=fsync; done")
    snapshot = node.call("CreateSnapshot", source_volume_id=volume.id, name=volume.name)["snapshot"]["snapshot_id"]
    source = {"snapshot": {"snapshot_id": snapshot}}
    # The class names the other file system, and has an option that would skip the journal.
    (other,) = set(FILE_SYSTEMS) - {kind}
    node.load_xfs()
    reader = Volume(node, "reader", other, mode="MULTI_NODE_READER_ONLY", volume_content_source=source)
    reader.capability = capability(other, "MULTI_NODE_READER_ONLY", ["norecovery"])
    second = {"volume_id": reader.id, "node_id": "second", "volume_capability": reader.capability}
    assert "replays the journal" in refused("UNAVAILABLE", lambda: node.call("ControllerPublishVolume", **second))
    node.sh(f"for n in $(seq 20); do cmp /data {reader.set_up().path}/$n; done")
    assert "Read-only" in node.fails(write(reader))
    node.call("ControllerPublishVolume", **second)
    assert [each["read_only"] for each in node.rbd.json("attachment", "ls", reader.name)] == [True, True]

    writer = Volume(node, "writer", kind, volume_content_source=source)
    writer.capability = capability(kind, "SINGLE_NODE_MULTI_WRITER", ["norecovery"])
    assert "lose data" in refused("INVALID_ARGUMENT", writer.stage)
    for each in reader, volume:
        each.tear_down()


@pytest.mark.parametrize(("kind", "options"), [("ext4", "-L mine -E stride=4"), ("xfs", "-L mine")])
def test_new_volume_has_the_options_of_its_class_and_takes_little_space(node, kind, options):
    volume = Volume(node, "a", kind, 2048 * MIB, parameters={"mkfsOptions": options}).set_up()
    (device,) = node.devices()
    assert "mine" in node.sh(f"head -c 2048 /dev/{device} | strings")
    if kind == "ext4":
        wait_until("no thread zeroes the inode tables", lambda: "ext4lazyinit" not in node.sh("cat /proc/[0-9]*/comm"))
    node.sh(write(volume))
    volume.tear_down()
    assert sum(each["length"] for each in node.rbd.json("diff", volume.name)) < 8 * MIB
    node.sh(verify(volume.set_up()))
    volume.tear_down()


def test_copy_of_the_mount_in_another_pod_does_not_keep_the_volume(node):
    volume = Volume(node, "a", size=32 * MIB).set_up()
    pid = node.sh("unshare -m --propagation private sleep 9999 >/dev/null 2>&1 & echo $!")
    wait_until("the pod has its copy", lambda: node.sh(f"cat /proc/{pid}/comm") == "sleep")
    volume.tear_down()
    node.sh(f"kill {pid}")


def test_fenced_device_does_not_keep_its_volume(node):
    volume, other = (Volume(node, "a", "block", 32 * MIB).set_up() for _ in range(2))
    for each in volume, other:
        node.sh(write(each))
    volume.detach()
    volume.call("DeleteVolume")
    node.sh(f"{write(other)}; {verify(other)}")
    for each in volume, other:
        each.tear_down()


def test_volume_with_data_is_not_formatted(node):
    volume = Volume(node, "a", size=32 * MIB).set_up()
    node.sh(write(volume))
    volume.tear_down()
    volume.capability = capability(flags=["nonsense"])
    refused("FAILED_PRECONDITION", volume.stage)
    volume.capability = capability("block")
    node.sh(f"dd if=/dev/zero of={volume.set_up().path} bs=64k count=1 conv=fsync")
    volume.tear_down()
    before = node.rbd("export", "--no-progress", volume.name, "-", text=False)
    volume.capability = capability()
    refused("FAILED_PRECONDITION", volume.stage)
    assert_same(node.rbd("export", "--no-progress", volume.name, "-", text=False), before)


def test_mkfs_that_outlives_its_driver_keeps_the_volume_locked(node):
    node.sh("""
        mkfifo /run/go
        printf '#!/bin/sh\\nrm /override/mkfs.ext4; cat /run/go; exec mkfs.ext4 "$@"\\n' >/override/mkfs.ext4
        chmod +x /override/mkfs.ext4
    """)
    volume = Volume(node, "a", size=32 * MIB)
    fields = {"volume_id": volume.id, **volume.stage_fields}
    first = node.clients["node"].start("NodeStageVolume", **fields)
    wait_until("mkfs has started", lambda: not node.sh("ls /override"))
    assert "in progress" in node.clients["node"].refused("ABORTED", "NodeStageVolume", **fields)
    node.replace_driver()
    refused("UNAVAILABLE", first.result)
    assert "locked" in node.clients["node"].refused("ABORTED", "NodeStageVolume", **fields)
    assert "open in process" in refused("FAILED_PRECONDITION", volume.unstage)
    node.sh(": >/run/go")
    node.sh(write(volume.set_up()))
    volume.tear_down()


def test_driver_that_is_killed_during_calls_leaves_one_device_per_volume(node, pytestconfig):
    choices = random.Random(pytestconfig.getoption("seed"))
    for _ in range(2):
        volumes = [Volume(node, kind, kind) for kind in KINDS]
        for is_new in (True, False):
            calls = [node.clients["node"].start("NodeStageVolume", volume_id=v.id, **v.stage_fields) for v in volumes]
            node.sh(f"sleep {choices.uniform(0, 3):.2f}")
            node.replace_driver()
            for volume, call in zip(volumes, calls, strict=True):
                with contextlib.suppress(CSIError):
                    call.result()
                node.sh((write if is_new else verify)(volume.set_up()))
            assert len(node.devices()) == len(volumes)
            for volume in volumes:
                volume.tear_down()


@pytest.mark.parametrize("kind", KINDS)
def test_detached_node_cannot_write(node, kind):
    volume = Volume(node, "a", kind).set_up()
    node.sh(write(volume))
    volume.detach()
    overwrite = write(volume).replace("/data", "/manifest")
    node.fails(overwrite)
    volume.wait_for_condition("detached")
    refused("FAILED_PRECONDITION", volume.publish)

    next_pod = f"{volume.path}-next"
    volume.attach()
    volume.stage()
    volume.publish(next_pod)
    node.fails(overwrite)
    node.sh(verify(volume, next_pod))
    node.sh(write(volume, next_pod))
    volume.unpublish(next_pod)
    volume.tear_down()
    expect_io_errors(node)


@pytest.mark.parametrize("kind", KINDS)
def test_volume_waits_for_an_absent_gateway(node, kind):
    volume = Volume(node, "a", kind).set_up()
    node.gateway.kill()
    node.sh(f"rm -f /run/written; ({write(volume)} && touch /run/written) >/dev/null 2>&1 &")
    volume.wait_for_condition("waits for its gateway")
    node.start_gateway()
    wait_until("the write has ended", lambda: "written" in node.sh("ls /run"))
    node.sh(verify(volume))
    assert volume.usage()["total"]
    assert "I/O error" not in node.kernel_log()

    # The volume is deleted while its node is away, so no gateway will ever serve this device again.
    node.gateway.kill()
    volume.unpublish()
    node.clients["node"].refused(
        "UNAVAILABLE", "NodeUnstageVolume", volume_id=volume.id, staging_target_path=volume.staging
    )
    volume.detach()
    volume.call("DeleteVolume")
    node.start_gateway()
    volume.unstage()
    if kind != "block":
        expect_io_errors(node)


def test_errors_of_the_file_system_are_a_condition(node):
    volume = Volume(node, "a", size=32 * MIB).set_up()
    node.sh(f"echo test >/sys/fs/ext4/{node.devices()[0]}/trigger_fs_error")
    volume.wait_for_condition("has errors")
    assert "has errors" in refused("INTERNAL", lambda: volume.grow(64 * MIB))
    volume.tear_down()
    volume.set_up().wait_for_condition("has errors")
    volume.tear_down()
    expect_io_errors(node)


def test_growth_runs_only_if_there_is_room_and_may_fail(node):
    node.sh("printf '#!/bin/sh\\necho too old; exit 1\\n' >/override/resize2fs; chmod +x /override/resize2fs")
    try:
        volume = Volume(node, "a", size=32 * MIB).set_up()
        assert "too old" in refused("INTERNAL", lambda: volume.grow(64 * MIB))
        volume.tear_down()
        volume.set_up().wait_for_condition("has not grown")
    finally:
        node.sh("rm /override/resize2fs")
    volume.tear_down()
    assert volume.set_up().usage()["total"] > 48 * MIB

    volume.tear_down()


def test_raw_volume_can_be_shared(node):
    volume = Volume(node, "a", "block", 32 * MIB, "MULTI_NODE_MULTI_WRITER").set_up()
    other = volume.call("ControllerPublishVolume", node_id="other", volume_capability=volume.capability)
    uri = f"nbd://127.0.0.1/rbd/{volume.name}@@attachment={other['publish_context']['attachment']}"
    for _ in range(2):
        node.sh(write(volume))
        node.sh(verify(volume))
        node.host.run("qemu-io", "-f", "raw", "-c", "write -P 0x41 0 4k", uri)
        assert node.sh(f"dd if={volume.path} bs=512 count=1 iflag=direct status=none") == "A" * 512
    volume.tear_down()


def test_failed_map_leaves_no_device(node):
    node.rbd("create", "--size", "4M", "plain")
    script = f"mount -t tmpfs -o ro run /run && nacre rbd device map --gateway {GATEWAY} plain"
    assert "/run/nacre" in node.fails(f"unshare -m sh -c '{script}'")


def test_device_of_a_snapshot_gets_no_other_after_a_migration(node):
    # Both pools are new, so that the migration gives `second` the number that `first` had.
    for pool in "one", "other":
        node.host.nacre("osd", "pool", "create", pool, 8)
        node.rbd("pool", "init", pool)
    node.rbd("create", "--size", "4M", "one/a")
    for name in ("removed", "first", "second"):
        node.rbd("snap", "create", f"one/a@{name}")
    node.rbd("snap", "rm", "one/a@removed")
    device, identity = node.sh(f"nacre rbd device map --show-cookie --gateway {GATEWAY} one/a@first").split()
    attach = f"nacre rbd device attach --device {device} one/a@first"
    node.sh(attach)
    for step in (("prepare", "one/a"), ("execute",), ("commit",)):
        node.rbd("migration", *step, "other/a")
    assert node.sh(f"nacre rbd device map --show-cookie --gateway {GATEWAY} other/a@second").split()[1] == identity
    assert "map its snapshot again" in node.fails(attach)
    node.sh("nacre rbd device unmap --all")
