"""Writes that wait for space instead of failing."""

import pytest
from harness.connections import Connection
from harness.disks import MIB
from harness.images import Images
from harness.processes import wait_until
from harness.repairs import Filler


@pytest.fixture
def images(own_cluster, workspace):
    images = Images(own_cluster(osd_options=("--capacity", "128M")), "rbd", workspace)
    images.create("disk")
    return images


@pytest.mark.long
@pytest.mark.parametrize("gateway_options, options", [((), "@@wait-for-space"), (("--wait-for-space",), "")])
def test_writes_continue_when_space_is_freed(images, workspace, gateway_options, options):
    cluster = images.cluster
    cluster.start_gateway("second", *gateway_options)
    images.create("other")
    other = Connection(workspace, cluster.gateways["second"], "other")
    client = Connection(workspace, cluster.gateways["second"], f"disk{options}")
    assert [other.write(1), client.write(1)] == ["ok", "ok"]
    images.rbd("snap", "create", "disk@s")
    Filler(images).fill()

    requests = [client.start_write(byte, offset * MIB, MIB) for byte in (2, 3) for offset in range(1, 9)]
    wait_until("health says so", lambda: "CLIENT_AWAITS_SPACE" in cluster.health_checks())
    assert not client.is_answered(requests[-1])
    assert [other.write(2), other.read(), client.read()] == ["ok", 2, 1]
    images.rbd("snap", "rm", "disk@s")
    wait_until("the filler is removed", lambda: images.rbd.succeeds("rm", "filler"))
    assert {client.finish(request) for request in requests} == {"ok"}
    assert {client.read(offset * MIB) for offset in range(1, 9)} == {3}
    wait_until("health is quiet", lambda: "CLIENT_AWAITS_SPACE" not in cluster.health_checks())


def test_option_does_not_make_another_writer(images, workspace):
    plain, waiting = (
        Connection(workspace, images.cluster.gateways["nbd"], f"disk{each}") for each in ("", "@@wait-for-space")
    )
    assert [plain.write(1), waiting.write(2), plain.write(3)] == ["ok"] * 3


@pytest.mark.long
def test_waiting_write_fails_when_another_machine_takes_the_image(images, workspace):
    cluster = images.cluster
    first = Connection(workspace, cluster.gateways["nbd"], "disk@@wait-for-space", "127.0.0.2")
    second = Connection(workspace, cluster.gateways["nbd"], "disk", "127.0.0.3")
    assert first.write(1, 0, MIB) == "ok"
    cluster.nacre("osd", "pool", "set-quota", "rbd", "max_bytes", "1K")
    wait_until("the quota is reached", lambda: "POOL_FULL" in cluster.health_checks())
    request = first.start_write(2, 8 * MIB)
    wait_until("the write waits", lambda: "CLIENT_AWAITS_SPACE" in cluster.health_checks())
    assert second.write(3) == "ok"
    assert first.finish(request) == "EPERM"
