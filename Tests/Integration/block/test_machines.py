"""Machines and devices that use one image in turn: who may write, and whose writes come too late."""

import errno
import os

import pytest
from harness.commands import Command
from harness.connections import Connection, Link
from harness.disks import NBDClient, wait_until_closed
from harness.processes import wait_until
from harness.single_host import SingleHost
from harness.workspace import NACRE, SMALL_JOURNAL

A, B = "127.0.0.2", "127.0.0.3"


@pytest.fixture
def cluster(own_cluster):
    cluster = own_cluster()
    cluster.create_image("rbd/disk")
    cluster.start_gateway("second")
    return cluster


@pytest.fixture
def connect(cluster, workspace):
    def connect(source, gateway="nbd", options=""):
        return Connection(workspace, cluster.gateways.get(gateway, gateway), f"rbd/disk{options}", source)

    return connect


def device(name, connection):
    """The options that `rbd device map` sends."""
    return f"@@device={name}.{connection}"


def test_machines_at_one_gateway_displace_each_other(cluster, connect):
    first, another, second = connect(A), connect(A), connect(B)
    assert [first.write(1), another.write(2), first.write(3)] == ["ok"] * 3
    assert second.write(4) == "ok"
    assert [first.write(5), another.write(5), connect(A).write(5)] == ["EPERM"] * 3
    assert first.read() == 4
    assert f"Barred: clients of {A} at " in cluster.rbd("status", "disk")
    wait_until("the log names it", lambda: f"/{A}:" in cluster.nacre("log", "last").partition("rbd/disk over from")[2])
    wait_until("health warns", lambda: "CLIENT_DISPLACED" in cluster.health_checks())
    assert f"writes fail from {A}:" in cluster.nacre("health", "detail")
    (gateway,) = [each for each in cluster.nacre.lines("gateway", "ls") if "rbd/disk" in each]
    assert gateway.count("rbd/disk") == 1


@pytest.mark.long
def test_machine_migrates_and_returns_and_changes_its_address(cluster, connect):
    owner = connect(A)
    assert owner.write(1) == "ok"
    for byte, address in enumerate((B, A, B), 2):
        successor = connect(address)
        assert owner.write(byte) == "ok"
        assert successor.write(byte) == "ok"
        owner.disconnect()
        owner = successor
        wait_until("the source has left", lambda: len(cluster.rbd.json("status", "disk")["watchers"]) == 1)
    owner.lose()
    assert connect("127.0.0.4").write(9) == "ok"

    for address in ("127.0.0.5", "127.0.0.6", "127.0.0.5"):
        named = connect(address, options="@@client=laptop")
        assert named.write(10) == "ok"
        named.lose()
    assert "CLIENT_DISPLACED" not in cluster.health_checks()


@pytest.mark.parametrize("gateway", ["second", pytest.param("nbd", marks=pytest.mark.long)])
def test_late_first_write_of_a_device_replaces_nothing(cluster, connect, workspace, gateway):
    first = connect(A, "nbd", device("d1", 1))
    assert first.write(1) == "ok"
    first.lose()
    link = Link(workspace, cluster.gateways[gateway], A)
    late = connect(A, link.address, device("d1", 2))
    link.hold()
    request = late.start_write(2)
    current = connect(A, "nbd", device("d1", 3))
    assert [current.write(2), current.write(3)] == ["ok", "ok"]

    link.release()
    assert late.finish(request) != "ok"
    assert current.read() == 3
    assert current.write(4) == "ok"


@pytest.mark.long
def test_displaced_clients_stay_out_when_the_new_owner_reconnects(cluster, connect):
    assert connect(A).write(1) == "ok"
    cluster.restart("nbd", kill=True)
    owner = connect(B, "second")
    assert owner.write(2) == "ok"
    owner.disconnect()
    wait_until_closed(cluster.rbd, "disk")
    owner = connect(B, "second")
    assert owner.write(3) == "ok"
    assert connect(A).write(4) == "EPERM"
    assert owner.write(5) == "ok"


@pytest.mark.long
def test_displaced_device_stays_out_until_it_is_mapped_again(cluster, connect):
    old = connect(A, "nbd", device("d1", 1))
    assert old.write(1) == "ok"
    old.lose()
    other = connect(B, "second")
    assert other.write(2) == "ok"
    assert "until it is mapped again" in cluster.rbd("status", "disk")
    other.disconnect()
    wait_until_closed(cluster.rbd, "disk")
    assert connect(A, "nbd", device("d1", 2)).write(3) == "EPERM"
    assert connect(A, "nbd", device("d2", 3)).write(4) == "ok"


@pytest.mark.long
def test_client_returns_from_a_gateway_that_has_ended(cluster, connect):
    for byte, gateway in enumerate(("nbd", "second", "nbd")):
        assert connect("127.0.0.1", gateway).write(byte) == "ok"
        cluster.restart(gateway)


@pytest.mark.long
def test_setup_serves_no_client(workspace):
    host = SingleHost(workspace)
    host.up()
    host.nacre("rbd", "create", "--size", "8M", "disk")
    host.process.stop()
    listeners = ("--mon-listen", host.monitor, "--nbd-listen", host.gateway, "--metrics-listen", "none")
    # The setup links the commands to its cluster, so it gets an /etc/nacre of its own.
    os.makedirs("/etc/nacre", exist_ok=True)
    run = Command(
        workspace, "unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /etc/nacre && exec "$@"', "sh", NACRE
    )
    setup = run.spawn("setup", "up", "--setup", "--data", workspace / "data", *SMALL_JOURNAL, *listeners)
    while setup.is_running:
        assert not Command(workspace, "nbdinfo").succeeds("--size", f"nbd://{host.gateway}/disk")
    assert setup.wait() == 0


@pytest.mark.long
def test_gateway_that_stalls_during_a_backup_continues(cluster, connect, workspace):
    """The backup waits until the gateway's watch has expired."""
    client = connect(A)
    assert client.write(1) == "ok"
    (before,) = cluster.rbd.json("lock", "ls", "disk")
    cluster.nacre("backup", "target", "add", "here", workspace / "backups")
    cluster.daemons["nbd"].freeze()
    requests = [client.start_write(byte) for byte in (2, 3)]
    cluster.nacre("backup", "create", "rbd/disk", "--to", "here", "--as", "first")
    cluster.daemons["nbd"].resume()

    assert [client.finish(request) for request in requests] == ["ok", "ok"]
    assert client.read() == 3
    (after,) = cluster.rbd.json("lock", "ls", "disk")
    assert after["locker"] != before["locker"]
    assert cluster.nacre("backup", "export", "here", "rbd/disk", "--at", "first", "-", text=False)[0] == 1
    assert connect(B, "second").write(4) == "ok"
    assert client.write(5) == "EPERM"


def test_command_drops_one_client(images, workspace):
    images.create("disk")
    images.rbd("snap", "create", "disk@s")
    writer, reader = (Connection(workspace, images.cluster.gateways["nbd"], f"{images.pool}/disk", at) for at in (A, B))
    assert writer.write(1) == "ok"
    images.refused(errno.ENOENT, "127.0.0.9", "disconnect", "disk", "127.0.0.9")
    assert A in images.rbd.attempt("resize", "--size", "128M", "disk").stderr

    assert images.rbd("disconnect", "disk", A).startswith(f"dropped {A}:")
    assert writer.socket.recv(1) == b""
    assert reader.read() == 1
    (watcher,) = images.rbd.json("status", "disk")["watchers"]
    images.rbd("disconnect", "disk", watcher["peer"])
    images.rbd("snap", "rollback", "disk@s")

    reader = Connection(workspace, images.cluster.gateways["nbd"], f"{images.pool}/disk@s", B)
    assert f"in use by {B}:" in images.rbd.attempt("snap", "rm", "disk@s").stderr
    reader.disconnect()
    wait_until_closed(images.rbd, "disk")


@pytest.mark.long
@pytest.mark.waits
def test_dead_client_lets_go_only_when_its_image_is_needed(hosts, workspace):
    server, machine, _ = hosts
    server.up("--nbd-listen", server.address, "--allow-remote")
    rbd, clients = server.nacre.extended("rbd"), {}
    for name in ("needed", "taken", "kept"):
        rbd("create", "--size", "8M", name)
        clients[name] = NBDClient(workspace, f"nbd://{server.address}/{name}", machine.run.words)
        assert clients[name].write(1) == "ok"
        rbd("snap", "create", f"{name}@s")
    machine.disconnect()

    assert machine.address in rbd.refused("snap", "rollback", "needed@s", status=errno.EBUSY)
    assert NBDClient(workspace, f"nbd://{server.address}/taken", server.run.words).write(2) == "ok"
    wait_until("the rollback drops the client", lambda: rbd.succeeds("snap", "rollback", "needed@s"), 60)
    wait_until("the displaced client is gone", lambda: len(rbd.json("status", "taken")["watchers"]) == 1)
    rbd("snap", "create", "kept@later")
    rbd("snap", "rm", "kept@s")

    machine.reconnect()
    assert clients["kept"].write(3) == "ok"
    assert clients["needed"].write(3) != "ok"
