"""An image lists who may write, and the removal of an entry ends that writer."""

import errno

import nbd
import pytest
from harness.connections import Connection
from harness.disks import wait_until_closed
from harness.processes import wait_until


@pytest.fixture
def connect(workspace):
    def connect(images, attachment=None, gateway="nbd", name="disk"):
        export = f"{images.pool}/{name}" + (f"@@attachment={attachment}" if attachment else "")
        return Connection(workspace, images.cluster.gateways[gateway], export)

    return connect


@pytest.fixture
def images(images, workspace):
    """The pool can be deleted only when the gateway has closed the image."""
    workspace.callback(wait_until_closed, images.rbd, "disk")
    return images


def attach(images, holder, *options):
    return int(images.rbd("attachment", "add", "disk", holder, *options))


def test_only_the_attached_holder_writes(images, connect, ceph):
    images.create("disk")
    plain = connect(images)
    assert plain.write(1) == "ok"
    images.refused(errno.EBUSY, "127.0.0.1:", "attachment", "add", "disk", "a")
    plain.disconnect()
    wait_until_closed(images.rbd, "disk")
    idle = connect(images)

    first, reader = attach(images, "a"), attach(images, "r", "--read-only")
    images.refused(errno.EBUSY, "'a' may write", "attachment", "add", "disk", "b")
    assert [each["holder"] for each in images.rbd.json("attachment", "ls", "disk")] == ["a", "r"]
    assert f"{first} a (read-write)" in images.rbd("status", "disk")
    assert connect(images).handle.is_read_only() and connect(images, reader).handle.is_read_only()
    with pytest.raises(nbd.Error):
        connect(images, 99)
    old, unused = connect(images, first), connect(images, f"{first},client=unused")
    assert [idle.write(2), old.write(3)] == ["EPERM", "ok"]
    assert ceph.content(f"{images.pool}/disk")[0] == 3
    ceph.rbd.refused("bench", "--io-type", "write", "--io-total", "4K", f"{images.pool}/disk")

    images.rbd("attachment", "rm", "disk", "a")
    assert [old.write(4), unused.write(4), connect(images, first).write(4)] == ["EPERM"] * 3
    second = attach(images, "a")
    assert second > reader
    assert [connect(images, second).write(5), connect(images, first).write(6)] == ["ok", "EPERM"]
    assert old.read() == 5


@pytest.mark.long
@pytest.mark.timed
@pytest.mark.parametrize("options", [(), ("--image-shared",)])
def test_removal_ends_the_writes_of_a_frozen_gateway(own_images, connect, within, options):
    images, cluster = own_images, own_images.cluster
    images.rbd("create", "--size", "8M", "disk", *options)
    images.create("other")
    cluster.start_gateway("second")
    old, other = connect(images, attach(images, "a")), connect(images, name="other")
    assert [old.write(1), other.write(1)] == ["ok", "ok"]

    cluster.daemons["nbd"].freeze()
    request = old.start_write(2)
    with within(10):
        images.rbd("attachment", "rm", "disk", "a")
        new = connect(images, attach(images, "b"), "second")
        assert new.write(3) == "ok"
    cluster.daemons["nbd"].resume()
    assert old.finish(request) != "ok"
    assert new.read() == 3
    assert other.write(2) == "ok"


@pytest.mark.long
def test_holder_is_one_writer_at_a_gateway(own_images, workspace):
    images, cluster = own_images, own_images.cluster
    images.create("disk")
    name = f"disk@@attachment:{attach(images, 'a')}"
    first, second = (Connection(workspace, cluster.gateways["nbd"], name, f"127.0.0.{n}") for n in (2, 3))
    assert [first.write(1), second.write(2), first.write(3)] == ["ok"] * 3
    cluster.start_gateway("second")
    third = Connection(workspace, cluster.gateways["second"], name)
    assert [third.write(4), first.write(5)] == ["ok", "EPERM"]
    wait_until("the log says so", lambda: "was displaced by" in cluster.nacre("log", "last"))


@pytest.mark.long
def test_attachments_move_with_their_image(images, connect):
    images.create("disk")
    number = attach(images, "a")
    writer = connect(images, number)
    assert writer.write(1) == "ok"
    images.rbd("migration", "prepare", "disk", "--object-size", "1M")
    images.rbd("migration", "execute", "disk")
    images.rbd("migration", "commit", "disk")
    assert writer.write(2) == "ok"
    assert connect(images).handle.is_read_only()
    images.rbd("attachment", "rm", "disk", number)
    assert writer.write(3) == "EPERM"
    assert attach(images, "b") > number
