"""What Ceph's clients find at the monitors: addresses, the manager, a lost quorum, and keys."""

import errno
import json

import pytest
import rados
from harness.ceph import CephClients, admit
from harness.cluster import Cluster
from harness.processes import TIMEOUT, kill_all, wait_until


def test_drivers_connect_to_the_addresses_of_mon_dump(workspace):
    # The default port, on a loopback address that no other test has.
    number = int(workspace.address().split(":")[1])
    host = f"127.77.{number >> 8}.{number & 255}"
    cluster = Cluster(workspace, 1, False)
    cluster.monitors["a"] = cluster.env["NACRE_MON"] = f"{host}:6789"
    cluster.start_monitor()
    ceph = admit(cluster, workspace)

    (monitor,) = ceph.ceph.json("mon", "dump")["mons"]
    assert monitor["addr"] == monitor["public_addr"] == f"{host}:3300/0"
    # As Cinder and Nova read it.
    address = monitor["addr"][: monitor["addr"].rindex("/")]
    assert ceph.rados.lines("-m", address, "lspools") == ["rbd"]
    assert f"0: v2:{host}:3300/0 mon.a" in ceph.ceph.lines("mon", "dump")
    assert cluster.nacre.json("mon", "dump")["mons"][0]["addr"] == f"{host}:6789"
    cluster.stop()


def test_the_manager_answers_on_the_monitors_port(ceph):
    with ceph.connect() as connection:

        def ask(prefix, **arguments):
            request = json.dumps({"prefix": prefix, "format": "json", **arguments})
            return connection.mgr_command(request, b"", timeout=TIMEOUT)

        status, output, message = ask("pg ls", pool=1)
        assert status == 0, message
        assert {group["pgid"].split(".")[0] for group in json.loads(output)["pg_stats"]} == {"1"}
        status, _, message = ask("rbd task add remove", image_spec="rbd/x")
        assert (status, message) == (-errno.EINVAL, "No handler found for 'rbd task add remove'")


@pytest.mark.waits
def test_a_monitor_without_a_quorum_sends_clients_away(workspace):
    cluster = Cluster(workspace, 3, False)
    cluster.start_monitor("a")
    for name in "bc":
        cluster.start_monitor(name, "--join", cluster.monitors["a"])
    wait_until("all monitors vote", lambda: cluster.nacre.succeeds("mon", "add", "b", "c"))
    ceph = admit(cluster, workspace)
    at_c = ceph.rados.extended("-m", f"v2:{cluster.monitors['c']}", "--client-mount-timeout", 2)
    wait_until("mon.c admits rados", lambda: at_c.succeeds("lspools"))

    with ceph.connect() as connection:
        # Both stop before either dies, so that librados is not in a handshake with a dying monitor.
        lost = [cluster.daemons[f"mon.{name}"] for name in "ab"]
        for monitor in lost:
            monitor.freeze()
        kill_all(lost)
        cluster.daemons["mon.c"].wait_for_output("Ceph's clients have to use another monitor")
        at_c.refused("lspools")
        cluster.start_monitor("a")
        status, _, message = connection.mon_command(json.dumps({"prefix": "fsid"}), b"", timeout=TIMEOUT)
        assert status == 0, message
    cluster.stop()


@pytest.mark.long
def test_keys_decide_who_a_client_is(own_cluster, workspace):
    cluster = own_cluster(monitors=1)
    cluster.enable_auth()
    ceph = admit(cluster, workspace)

    with ceph.connect() as connection, connection.open_ioctx("rbd") as pool:
        cluster.daemons["mon.a"].stop()
        cluster.start_monitor()
        # It logs in again, and OSDs know it by the number in its new ticket.
        assert connection.mon_command(json.dumps({"prefix": "fsid"}), b"", timeout=TIMEOUT)[0] == 0
        pool.write_full("object", b"x")
        with pool.watch("object", lambda *_: None):
            assert f" client.{connection.get_instance_id()} " in ceph.rados("-p", "rbd", "listwatchers", "object")

    for name, caps in {"roles": ("mon", "profile role-definer"), "blind": ("osd", "allow *")}.items():
        cluster.nacre("auth", "get-or-create", f"client.{name}", *caps, "-o", workspace / f"{name}.keyring")
    ceph = CephClients(cluster, workspace, keyring=workspace / "$id.keyring")
    assert "failed to fetch mon config" in ceph.rados.refused("--id", "blind", "lspools")
    caps = ("mon", "profile rbd", "osd", "profile rbd")
    new = workspace / "new.keyring"
    ceph.ceph("--id", "roles", "auth", "get-or-create", "client.new", *caps, "--key-type", "aes256k", "-o", new)
    assert "key = Ag" in new.read_text()
    assert cluster.nacre("rados", "-p", "rbd", "get", "object", "-", "--id", "new", "--keyring", new) == "x"
    # Older clients do not know the type.
    if int(ceph.rados("--version").split()[2].split(".")[0]) >= 20:
        assert ceph.rados("--id", "new", "-p", "rbd", "get", "object", "-") == "x"


def test_arguments_are_not_dropped(ceph):
    with ceph.connect() as connection:
        request = json.dumps({"prefix": "osd dump", "epoch": 1, "format": "json"})
        status, _, message = connection.mon_command(request, b"", timeout=TIMEOUT)
        assert (status, message) == (-errno.EINVAL, "'osd dump' has no argument 'epoch' here: leave it out")
        with pytest.raises(rados.ObjectNotFound):
            connection.create_pool("elsewhere", crush_rule=77)
        assert not connection.pool_exists("elsewhere")
