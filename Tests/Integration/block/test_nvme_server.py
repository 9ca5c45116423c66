"""The NVMe server without a cluster, over a disk in memory."""

import contextlib
import random
import re
from pathlib import Path

import nbd
import pytest
from harness.connections import connect_from
from harness.disks import assert_same, random_bytes
from harness.nvme import READ, Controller, NVMeError, Queue, discover, host_nqn, range_command
from harness.processes import TIMEOUT, wait_until
from harness.workspace import NACRE, SEED

MIB = 1 << 20
HOST = host_nqn(1)
SUBSYSTEM = "nqn.2026-01.io.nacre:memory"


class Server:
    """Its limit of open files leaves room for 32 connections."""

    def __init__(self, workspace):
        self.workspace = workspace
        options = ("--memory", "8M", "--listen", "127.0.0.1:0", "--nvme-listen", "127.0.0.1:0")
        self.process = workspace.spawn("nbd", "prlimit", "--nofile=160", NACRE, "nbd", *options)
        self.process.wait_for_output("^ready")
        self.uri, self.address = re.search(r"ready nbd (\S+) nvme://(\S+)", self.process.output).groups()

    def controller(self, **options):
        return Controller(self.workspace, self.address, SUBSYSTEM, HOST, **options)

    def open_files(self):
        return len(list(Path(f"/proc/{self.process.child.pid}/fd").iterdir()))


@pytest.fixture
def server(workspace):
    server = Server(workspace)
    yield server
    server.process.child.terminate()
    assert server.process.wait() == 0


@pytest.mark.parametrize("digests", [False, True])
def test_nbd_sees_what_a_host_writes(server, workspace, digests):
    (entry,) = discover(workspace, server.address, HOST, digests=digests)
    assert (entry.subsystem, entry.address) == (SUBSYSTEM, server.address)
    controller, data = server.controller(queues=2, digests=digests), random_bytes(MIB // 4)
    controller.write(0, data)
    controller.zero(0, 512)
    controller.discard((1024, 512), (512, 512))
    expected = bytes(1536) + data[1536:] + bytes(4096)
    assert_same(controller.read(0, len(expected)), expected)
    controller.disconnect()
    handle = nbd.NBD()
    handle.connect_uri(server.uri)
    assert_same(handle.pread(len(expected), 0), expected)


def test_host_that_reads_late_gets_all_answers(server):
    late, data = server.controller(), random_bytes(MIB)
    late.write(0, data)
    reads = [late.queues[0].start(range_command(READ, 0, MIB), length=MIB) for _ in range(40)]
    write = late.start_write(MIB, data)
    assert server.controller().read(0, 512) == data[:512]
    for read in reads:
        assert_same(late.finish(read).data, data)
    late.finish(write)


def test_queue_of_another_host_is_refused(server, workspace):
    controller = server.controller()
    with pytest.raises(NVMeError, match="INVALID_PARAMETERS"):
        Queue(workspace, server.address).connect(SUBSYSTEM, host_nqn(2), 2, controller.id)


def test_hosts_share_the_limit_of_connections_with_nbd(server):
    before = server.open_files()
    controllers = [server.controller() for _ in range(16)]
    with pytest.raises(ConnectionError):
        server.controller()
    handle = nbd.NBD()
    with pytest.raises(nbd.Error, match="policy"):
        handle.connect_uri(server.uri)
    del handle
    for controller in controllers:
        controller.admin.close()
    wait_until("the controllers close their I/O queues", lambda: server.open_files() <= before + 1)
    server.controller().flush()


def test_garbage_ends_only_its_own_connection(server, workspace):
    controller, generator = server.controller(), random.Random(SEED)
    for start in [b"\xff", b"\0\0\x80\0\x80\0\0\0", b"\x16\3\1\0\x40\1\0\0\x3c", b"\x16\3\1\x40\0"] * 5:
        with connect_from("127.0.0.1", server.address) as connection, contextlib.suppress(ConnectionError):
            connection.settimeout(TIMEOUT)
            connection.sendall(start + generator.randbytes(20_000))
            while connection.recv(4096):
                pass
    with pytest.raises(ConnectionError):
        Queue(workspace, server.address, tls=(f"NVMe0R01 {HOST} {SUBSYSTEM}", bytes(32)))
    server.process.wait_for_output("its key is not a valid key of")
    controller.flush()
