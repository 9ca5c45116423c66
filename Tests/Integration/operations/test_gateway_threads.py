"""A gateway serves many images on two threads, over NBD and through shared memory."""

import contextlib
import re
import threading
import urllib.request
from pathlib import Path

import nbd
import pytest
from harness.processes import TIMEOUT, wait_until
from harness.qemu import BootSectorMachine

pytestmark = [pytest.mark.soak("failures"), pytest.mark.timeout(1800)]

BLOCK = 4096


class Clients(threading.Thread):
    """Keeps all images open, writes a different number to each, and reads it back. It reconnects after errors."""

    def __init__(self, uris):
        super().__init__(daemon=True)
        self.handles = {uri: self._connect(uri) for uri in uris}
        self.second_handles = {uri: self._connect(uri) for uri in uris}
        self.rounds = 0
        self.mismatches = []
        self.is_done = threading.Event()

    @staticmethod
    def _connect(uri):
        handle = nbd.NBD()
        handle.connect_uri(uri)
        return handle

    def _retry(self, uri, method, *arguments):
        while not self.is_done.is_set():
            with contextlib.suppress(nbd.Error):
                return getattr(self.handles[uri], method)(*arguments)
            self.is_done.wait(0.1)
            with contextlib.suppress(nbd.Error):
                self.handles[uri] = self._connect(uri)
        raise InterruptedError

    def run(self):
        with contextlib.suppress(InterruptedError):
            while True:
                offset = self.rounds % 4096 * BLOCK
                for number, uri in enumerate(self.handles, 1):
                    data = (self.rounds * 100 + number).to_bytes(8, "big") * (BLOCK // 8)
                    self._retry(uri, "pwrite", data, offset)
                    if self._retry(uri, "pread", BLOCK, offset) != data:
                        self.mismatches.append((uri, self.rounds))
                    if self.rounds == 0 and self.second_handles[uri].pread(BLOCK, offset) != data:
                        self.mismatches.append((uri, "second connection"))
                self.rounds += 1

    def wait_for_progress(self):
        """The timeout applies to each round, so that it limits a hang and not the rate."""
        for target in range(self.rounds, self.rounds + 101):
            wait_until("the clients make progress", lambda target=target: self.rounds > target or not self.is_alive())
        assert self.is_alive()

    def finish(self):
        self.is_done.set()
        self.join(TIMEOUT)
        assert not self.is_alive() and self.mismatches == []


def count_event_loops(process):
    def name(task):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            return (task / "comm").read_text()
        return ""

    return sum(name(task).startswith("NIO-ELT") for task in Path(f"/proc/{process.child.pid}/task").iterdir())


def assert_reports_all_images(cluster, metrics, count):
    def images_with_writes():
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{metrics}/metrics", timeout=TIMEOUT) as response:
            return re.findall(rb"^ceph_rbd_write_ops\{.*\} [1-9]", response.read(), re.MULTILINE)

    wait_until("all images have metrics", lambda: len(images_with_writes()) == count)
    wait_until(
        "the monitors know all images",
        lambda: any(len(gateway["exports"]) == count for gateway in cluster.nacre.json("gateway", "ls")),
    )
    wait_until("requests of the second thread are listed", lambda: "write of 4 KiB" in cluster.nacre("slow", "disk10"))


def test_gateway_with_two_threads_reports_all_images_and_survives_restarts(own_cluster, workspace):
    cluster = own_cluster()
    BootSectorMachine.install(workspace, cluster.create_image("rbd/machine"))
    images = [f"rbd/disk{number}" for number in range(1, 11)]
    for image in images:
        cluster.create_image(image, "16M")
    socket, disk, metrics = workspace / "nbd.sock", workspace / "disk.sock", workspace.address()
    listeners = ("--listen", "none", "--socket", socket, "--metrics-listen", metrics)
    gateway = cluster.start_daemon("threaded", "nbd", "--threads", 2, *listeners, "--vhost-user", f"{disk}=rbd/machine")
    idle_loops = count_event_loops(gateway)

    clients = Clients([f"nbd+unix:///{image}?socket={socket}" for image in images])
    workspace.callback(clients.is_done.set)
    clients.start()
    clients.wait_for_progress()
    assert count_event_loops(gateway) == idle_loops + 1
    machine = BootSectorMachine(workspace, disk, processors=2)
    machine.wait_for_progress()
    assert_reports_all_images(cluster, metrics, len(images) + 1)

    for kill in (False, True, False):
        cluster.restart("threaded", kill=kill)
        clients.wait_for_progress()
        machine.wait_for_progress()
    clients.finish()
    machine.finish()
