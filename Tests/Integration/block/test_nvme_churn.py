"""Hosts come and go at any step, while their connections move between the gateway's event loops."""

import random
import struct
from pathlib import Path

import pytest
from harness.disks import assert_same, random_bytes, wait_until_closed
from harness.nvme import CONNECT, FABRICS, READ, Controller, Queue, command, host_nqn, range_command, retrying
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
