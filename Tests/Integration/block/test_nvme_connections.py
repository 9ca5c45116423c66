"""Connections to an NVMe gateway: whom they may speak for, and what remains when they are lost."""

import random
import struct
from pathlib import Path

import pytest
from harness.disks import assert_same, random_bytes, wait_until_closed
from harness.nvme import (
    CONNECT,
    DISCOVERY,
    FABRICS,
    READ,
    Controller,
    NVMeError,
    Queue,
    command,
    host_nqn,
    range_command,
    retrying,
    tls_credentials,
)
from harness.processes import wait_until
from harness.workspace import SEED

pytestmark = pytest.mark.soak("nvme")

MIB = 1 << 20


def abandon_connect(workspace, address, subsystem, host, queue=0, controller=0xFFFF):
    connection = Queue(workspace, address)
    data = struct.pack("<16xH238x256s256s256x", controller, subsystem.encode(), host.encode())
    connection.start(command(FABRICS, CONNECT, queue << 16, 31), data)
    connection.close()


def sockets_at(address):
    """The server's connections that are established, or closed only by the peer."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
    return [row for row in rows if row[1] == f"0100007F:{int(address.split(':')[1]):04X}" and row[3] in ("01", "08")]


def test_lost_hosts_leave_nothing_open(own_cluster):
    cluster, generator = own_cluster(), random.Random(SEED)
    workspace, address = cluster.workspace, cluster.workspace.address()
    cluster.create_pool("rbd")
    cluster.start_gateway("nvme", "--nvme-listen", address, "--threads", 3)
    cluster.nacre("nvme", "key", "create", host_nqn(2))
    disks, data = [], random_bytes(MIB)
    for index in range(3):
        cluster.create_image(f"disk{index}", "8M")
        setup = cluster.rbd.json("attachment", "add", "--nvme", host_nqn(index), f"disk{index}")["nvme"]
        disks.append(((workspace, address, setup["disks"][0]["subsystem"], setup["host"]), setup.get("key")))
    steady = [Controller(*disk, key=key) for disk, key in disks]
    for controller in steady:
        retrying(lambda controller=controller: controller.write(0, data))
    for _ in range(60):
        disk, key = generator.choice(disks)
        abandon_connect(*disk)
        controller = Controller(*disk, key=key)
        for _ in range(generator.randrange(8)):
            controller.queues[0].start(range_command(READ, 0, MIB), length=MIB)
        if generator.random() < 0.5:
            controller.admin.close()
        abandon_connect(*disk, 2, controller.id)
        controller.lose()
    for index, controller in enumerate(steady):
        assert_same(controller.read(0, MIB), data)
        controller.disconnect()
        wait_until_closed(cluster.rbd, f"disk{index}")
    wait_until("the gateway has closed all connections", lambda: not sockets_at(address))


def test_key_speaks_only_for_its_own_host(own_cluster):
    cluster, owner, other = own_cluster(), host_nqn(1), host_nqn(2)
    workspace, address = cluster.workspace, cluster.workspace.address()
    cluster.create_pool("rbd")
    cluster.create_image("disk", "8M")
    # The public address makes it require TLS. Nothing connects there.
    strict = workspace.address()
    cluster.start_gateway("strict", "--nvme-listen", strict, "--nvme-public-addr", "192.0.2.1")
    cluster.start_gateway("nvme", "--nvme-listen", address)
    setups = {}
    for host in owner, other:
        cluster.nacre("nvme", "key", "create", host)
        setups[host] = cluster.rbd.json("attachment", "add", "--read-only", "--nvme", host, "disk")["nvme"]
    subsystem = setups[owner]["disks"][0]["subsystem"]
    controller = Controller(workspace, address, subsystem, owner, key=setups[owner]["key"])
    for name, *queue in (DISCOVERY,), (subsystem,), (subsystem, 2, controller.id):
        connection = Queue(workspace, address, tls=tls_credentials(setups[other]["key"], other, name))
        with pytest.raises(NVMeError, match=r"INVALID_HOST$"):
            connection.connect(name, owner, *queue)
    with pytest.raises(NVMeError, match="INVALID_PARAMETERS"):
        Queue(workspace, address).connect(subsystem, owner, 2, controller.id)
    with pytest.raises(NVMeError, match="INVALID_HOST, retry"):
        Queue(workspace, strict).connect(DISCOVERY, host_nqn(3))
