"""Compares the gateway's processor time for NVMe over TCP and for NBD; the work of tools/bench nvme."""

import argparse
import os
import socket
import struct
import sys
from pathlib import Path

from comparison import Results, log, print_table
from harness.cluster import Cluster
from harness.commands import Command
from harness.connections import connect_from
from harness.nvme import Controller, connect_lines, host_nqn
from harness.processes import FAILURES, exit_on_signals
from harness.workspace import standalone_workspace

MIB = 1 << 20
AREA_MIB = 128
# The operation, its bytes, the depth of the queue, and the number of requests.
Load = tuple[str, int, int, int]
LOADS: list[Load] = [
    ("read", 4096, 1, 4000),
    ("read", 4096, 32, 20000),
    ("write", 4096, 1, 1000),
    ("write", 4096, 32, 8000),
    ("read", MIB, 4, 400),
    ("write", MIB, 4, 128),
]
COLUMNS = ["NBD, µs", "NVMe, µs", "ratio"]


def open_nbd(address: str, export: str) -> socket.socket:
    """Negotiates simple replies, as Linux does."""
    connection: socket.socket = connect_from("127.0.0.1", address)
    assert connection.recv(18, socket.MSG_WAITALL).startswith(b"NBDMAGIC")
    connection.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, len(export)) + export.encode())
    assert len(connection.recv(10, socket.MSG_WAITALL)) == 10
    return connection


class Bench:
    """One gateway, with an image for each protocol. It does not poll, because that would count waiting as work."""

    def __init__(self, cluster: Cluster) -> None:
        workspace, address = cluster.workspace, cluster.workspace.address()
        Command(workspace, "gcc", "-O2")("-o", workspace / "requests", Path(__file__).with_name("tcp_requests.c"))
        self.client = Command(workspace, workspace / "requests")
        self.gateway = cluster.start_gateway("measured", "--nvme-listen", address, "--busy-poll", 0, "--threads", 1)
        (workspace / "data").write_bytes(os.urandom(AREA_MIB * MIB))
        for image in "nbd", "nvme":
            cluster.rbd("import", workspace / "data", image)
        (line,) = connect_lines(cluster.rbd("attachment", "add", "--nvme", host_nqn(1), "nvme"))
        controller = Controller(workspace, address, line.subsystem, line.host)
        # The first write needs the admin queue, which the native client does not have.
        controller.write(0, os.urandom(4096))
        self.sockets = {"nbd": open_nbd(cluster.gateways["measured"], "nbd"), "nvme": controller.queues[0].socket}
        self.sockets["nvme"].settimeout(None)

    def nanoseconds(self) -> int:
        threads = Path(f"/proc/{self.gateway.child.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads)

    def measure(self, protocol: str, load: Load) -> float:
        """The microseconds for each request."""
        before = self.nanoseconds()
        client = self.client.spawn("requests", protocol, *load, AREA_MIB, stdin=self.sockets[protocol])
        assert client.wait() == 0, client.output
        return (self.nanoseconds() - before) / load[-1] / 1000


def main() -> None:
    parser = argparse.ArgumentParser("tools/bench nvme")
    parser.add_argument("--rounds", type=int, default=7)
    rounds = parser.parse_args().rounds
    if rounds < 1:
        sys.exit("--rounds: give a whole number above 0")
    exit_on_signals()
    results: Results = {}
    try:
        with standalone_workspace() as workspace:
            cluster = Cluster(workspace, monitors=1, is_encrypted=False)
            cluster.start()
            bench = Bench(cluster)
            for load in LOADS:
                row = f"{load[1] // 1024} KiB {load[0]}, QD{load[2]}"
                log(row)
                for number in range(rounds):
                    times = {name: bench.measure(name, load) for name in sorted(bench.sockets, reverse=number % 2 == 1)}
                    values = times["nbd"], times["nvme"], times["nvme"] / times["nbd"]
                    for column, value in zip(COLUMNS, values, strict=True):
                        results.setdefault(row, {}).setdefault(column, []).append(value)
    except FAILURES as failure:
        sys.exit(f"FAILED: {failure}")
    print_table(COLUMNS, results)


if __name__ == "__main__":
    main()
