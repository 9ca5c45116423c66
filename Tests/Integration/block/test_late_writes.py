"""A write that its client has given up replaces nothing, and no repetition changes the order of writes."""

import time
from concurrent.futures import ThreadPoolExecutor

import nbd
import pytest
from harness.connections import BLOCK, Connection
from harness.disks import KIB, MIB
from harness.guest import GuestSystem
from harness.handover import Gateway, renew
from harness.processes import wait_until

GATEWAY, SIGNAL = "10.77.9.1", "10.77.9.3"
OUTAGE = f"""
ip link set eth1 up
ip addr add 10.77.9.2/24 dev eth1
nbd-client -N rbd/vm1 {GATEWAY} 10809 /dev/nbd0 -C 2
mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 /dev/nbd0
mount -t ext4 -o commit=600 /dev/nbd0 /mnt
put() {{ echo $1 | dd of=/mnt/f conv=notrunc,fsync; }}
put FIRST
sync
echo "guest: is idle"
while ping -c 1 -W 1 {GATEWAY} >/dev/null; do sleep 1; done
put OLDER
put NEWER
echo "guest: has written"
until ping -c 1 -W 1 {SIGNAL} >/dev/null; do sleep 1; done
echo 3 >/proc/sys/vm/drop_caches
echo "guest: reads $(cat /mnt/f)"
"""


def test_connections_that_change_one_block_in_turn_are_served(images, workspace):
    images.create("disk")
    address = images.cluster.gateways["nbd"]
    connections = [Connection(workspace, address, f"{images.pool}/disk") for _ in range(3)]
    for byte in range(1, 40):
        assert [connections[byte % 3].write(byte), connections[0].read()] == ["ok", byte]


@pytest.mark.parametrize("transport", ["tcp", "unix"])
def test_write_before_an_orderly_disconnect_is_executed(images, transport):
    images.create("disk")
    gateway = Gateway(images)
    uri = gateway.uri("disk") if transport == "tcp" else f"nbd+unix:///{images.pool}/disk?socket={gateway.socket}"
    staying = nbd.NBD()
    staying.connect_uri(uri)
    for byte in range(1, 6):
        leaving = nbd.NBD()
        leaving.connect_uri(uri)
        staying.pwrite(bytes(BLOCK), 0)
        leaving.aio_pwrite(nbd.Buffer.from_bytearray(bytearray([byte]) * BLOCK), 0)
        leaving.shutdown()
        wait_until("it is written", lambda byte=byte: staying.pread(1, 0)[0] == byte)
    gateway.process.stop()


@pytest.mark.long
def test_long_overlapping_writes_of_many_connections_succeed(images, workspace):
    images.create("disk")
    address = images.cluster.gateways["nbd"]
    connections = [Connection(workspace, address, f"{images.pool}/disk") for _ in range(12)]
    with ThreadPoolExecutor(len(connections)) as threads:
        results = threads.map(lambda each: {each.write(1, 0, 32 * MIB) for _ in range(2)}, connections)
        assert list(results) == [{"ok"}] * len(connections)


@pytest.mark.long
def test_handover_keeps_the_order_of_overlapping_writes(own_cluster, workspace):
    cluster = own_cluster()
    cluster.nacre("osd", "pool", "create", "single", 8, "--size", 1, "--yes-i-really-mean-it")
    cluster.rbd("create", "--size", "64M", "--object-size", "1M", "--data-pool", "single", "disk")
    prefix = cluster.rbd.json("info", "disk")["block_name_prefix"]
    osds = [cluster.primary("single", f"{prefix}.{number:016x}") for number in range(20)]
    second = next(number for number in range(1, 20) if osds[number] != osds[number - 1])
    client, offset = Connection(workspace, cluster.gateways["nbd"], "disk"), second * MIB - BLOCK
    assert client.write(9, offset, 8 * KIB) == "ok"
    cluster.stop(f"osd.{osds[second]}")
    requests = [client.start_write(1, offset, 8 * KIB), client.start_write(2, offset)]
    renew(cluster.daemons["nbd"])
    cluster.start_again()
    assert [client.finish(request) for request in requests] == ["ok", "ok"]
    assert [client.read(offset), client.read(offset + BLOCK)] == [2, 1]


@pytest.mark.soak("nbd-client")
@pytest.mark.timeout(900)
def test_outage_does_not_undo_a_synced_write_of_linux(hosts, workspace):
    """QEMU's own network is a proxy, so the guest gets a tap device."""
    host = hosts[0]
    host.ip("tuntap", "add", "tap0", "mode", "tap")
    host.ip("addr", "add", f"{GATEWAY}/24", "dev", "tap0")
    host.ip("link", "set", "tap0", "up")
    host.up("--nbd-listen", f"{GATEWAY}:10809", "--allow-remote")
    host.nacre("rbd", "create", "--size", "64M", "vm1")
    tap = ("-nic", "tap,ifname=tap0,script=no,downscript=no,model=virtio-net-pci")
    guest = GuestSystem(workspace).boot(host.run, "guest", OUTAGE, *tap)
    guest.wait_for("is idle")
    host.ip("link", "set", "tap0", "down")
    time.sleep(40)
    host.ip("link", "set", "tap0", "up")
    guest.wait_for("has written")
    wait_until("the first socket has ended", lambda: len(host.run.lines("ss", "-Htn", "sport = :10809")) == 1, 180)
    host.ip("addr", "add", f"{SIGNAL}/24", "dev", "tap0")
    guest.finish()
    assert guest.messages(r"reads (\w+)") == ["NEWER"]
    assert "dropped a late write to rbd/vm1" in host.process.output
