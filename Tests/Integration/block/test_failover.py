"""Clients fail over between two gateways, while daemons are killed and suspended, and images get snapshots and clones.

Each image has one client, with a few connections through one gateway. If a connection fails or stalls, the client moves
to the other gateway. Once a write is acknowledged there, no request from before the move may take effect.
"""

import collections
import contextlib
import os
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait

import nbd
import pytest
from harness.images import connect
from harness.processes import wait_until
from harness.writers import Loop

BLOCK, BLOCKS = 4096, 1536
ZEROS = hash(bytes(BLOCK))
GATEWAYS = ("nbd", "second")
CONNECTIONS, MAX_IMAGES = 3, 6


def digests(data):
    return [hash(bytes(data[start : start + BLOCK])) for start in range(0, len(data), BLOCK)]


class Model:
    """For each block, the digests of all that it may contain. A block has one request at a time."""

    def __init__(self, blocks):
        self.lock = threading.Lock()
        self.blocks = [{block} for block in blocks]
        self.busy = set()
        # All that the blocks may have contained since the start of the latest snapshot.
        self.history = [set() for _ in blocks]

    @contextlib.contextmanager
    def reserve(self, first, count):
        """Reserves blocks up to the first busy one, and gives their number."""
        with self.lock:
            while count and not self.busy.isdisjoint(range(first, first + count)):
                count -= 1
            self.busy.update(range(first, first + count))
        try:
            yield count
        finally:
            with self.lock:
                self.busy.difference_update(range(first, first + count))

    def allow(self, first, contents):
        with self.lock:
            for block, digest in enumerate(contents, first):
                self.blocks[block].add(digest)
                self.history[block].add(digest)

    def require(self, first, contents):
        with self.lock:
            for block, digest in enumerate(contents, first):
                self.blocks[block] = {digest}

    def check(self, name, first, contents):
        with self.lock:
            wrong = [block for block, digest in enumerate(contents, first) if digest not in self.blocks[block]]
        assert not wrong, f"{name} has wrong data in the blocks {wrong[:8]}"

    def restart_history(self):
        with self.lock:
            self.history = [set(block) for block in self.blocks]

    def copy_history(self):
        with self.lock:
            return [set(block) for block in self.history]


class Client(Loop):
    """Each step of the loop is a session with one gateway."""

    def __init__(self, images, name, blocks, seed):
        self.images, self.name, self.model = images, name, Model(blocks)
        self.generator = random.Random(f"{seed} {name}")
        self.gateway = self.generator.randrange(2)
        self.writes = 0
        # The first blocks of writes that got no reply.
        self.unanswered = []
        super().__init__(images.workspace, self._session)

    def _session(self):
        self.has_written, self.sockets, self.last_reply = False, [], time.monotonic()
        self.session_end = self.last_reply + self.generator.uniform(2, 15)
        timeout = self.generator.uniform(0.5, 3)
        with ThreadPoolExecutor(CONNECTIONS) as threads:
            jobs = [
                threads.submit(self._connection, random.Random(self.generator.random())) for _ in range(CONNECTIONS)
            ]
            while wait(jobs, 0.02).not_done:
                if time.monotonic() > self.last_reply + timeout:
                    # The gateway may read the remaining requests long after the client has moved.
                    self.session_end = 0
                    for each in self.sockets:
                        with contextlib.suppress(OSError):
                            each.shutdown(socket.SHUT_RDWR)
        for each in self.sockets:
            each.close()
        for job in jobs:
            job.result()
        self.gateway = 1 - self.gateway

    def _connection(self, generator):
        handle = nbd.NBD()
        try:
            connection = socket.create_connection(self.images.cluster.gateways[GATEWAYS[self.gateway]].split(":"), 2)
            connection.settimeout(None)
            self.sockets.append(connection)
            handle.set_export_name(f"rbd/{self.name}")
            handle.connect_socket(os.dup(connection.fileno()))
            while time.monotonic() < self.session_end and not self.is_finishing:
                self._request(handle, generator)
            handle.shutdown()
        except (nbd.Error, OSError) as error:
            self.session_end = 0
            if error.errno == "EPERM":
                self._break_lock()
            time.sleep(0.1)

    def _break_lock(self):
        """A gateway that has lost an image gets it back only through `lock rm`."""
        for lock in self.images.rbd.json("lock", "ls", self.name):
            self.images.rbd.attempt("lock", "rm", self.name, lock["id"], lock["locker"])

    def _request(self, handle, generator):
        first = generator.randrange(BLOCKS)
        length = min(BLOCKS - first, generator.choice((1, 1, 1, 2, 8, 40)))
        # A newer write to such a block shows whether the unanswered one arrives late.
        if generator.random() < 0.8:
            with contextlib.suppress(IndexError):
                first, length = self.unanswered.pop(), 1
        with self.model.reserve(first, length) as count:
            if not count:
                return
            offset, size, kind = first * BLOCK, count * BLOCK, generator.randrange(10)
            if kind < 4:
                is_final = self.has_written
                found = digests(handle.pread(size, offset))
                self.model.check(self.name, first, found)
                if is_final:
                    self.model.require(first, found)
            elif kind < 9:
                data = generator.randbytes(size)
                self._write(first, digests(data), lambda: handle.pwrite(data, offset))
            else:
                self._write(first, [ZEROS] * count, lambda: handle.trim(size, offset))
            self.last_reply = time.monotonic()

    def _write(self, first, contents, send):
        self.model.allow(first, contents)
        try:
            send()
        except nbd.Error:
            self.unanswered.append(first)
            raise
        self.model.require(first, contents)
        self.has_written = True
        self.writes += 1


def read_blocks(images, spec):
    """The digests of an image or a snapshot, through a gateway that works."""

    def attempt():
        for gateway in GATEWAYS:
            with contextlib.suppress(nbd.Error), connect(images.uri(spec, gateway)) as handle:
                return digests(handle.pread(BLOCKS * BLOCK, 0))

    return wait_until(f"{spec} can be read", attempt)


class Administrator(Loop):
    """Takes snapshots, clones them, starts a client for each clone, and flattens clones."""

    def __init__(self, images, clients, seed):
        self.images, self.clients, self.seed = images, clients, seed
        self.generator = random.Random(f"{seed} administrator")
        self.snapshots = {}
        super().__init__(images.workspace, self._step)

    def _attempt(self, *arguments, allowed_error):
        result = self.images.rbd.attempt(*arguments)
        assert result.returncode == 0 or allowed_error in result.stderr, result
        return result.returncode == 0

    def _step(self):
        time.sleep(self.generator.uniform(0, 2))
        name = self.generator.choice(sorted(self.clients))
        if self.generator.randrange(3) == 0:
            self._attempt("flatten", name, allowed_error="no parent")
            return
        model, snapshot = self.clients[name].model, f"{name}@{self.steps}"
        model.restart_history()
        if not self._attempt("snap", "create", snapshot, allowed_error="does not answer"):
            return
        history = model.copy_history()
        found = self.snapshots[snapshot] = read_blocks(self.images, snapshot)
        wrong = [block for block, digest in enumerate(found) if digest not in history[block]]
        assert not wrong, f"{snapshot} has wrong data in the blocks {wrong[:8]}"
        if len(self.clients) < MAX_IMAGES:
            clone = f"clone{self.steps}"
            self.images.rbd("clone", snapshot, clone)
            self.clients[clone] = Client(self.images, clone, found, self.seed)


# Outages are in seconds. A suspended daemon finds old requests in its sockets when it resumes.
Fault = collections.namedtuple("Fault", "daemons kills shortest longest")
OSDS = ("osd.0", "osd.1", "osd.2")
FAULTS = (
    Fault(GATEWAYS, True, 0, 2),
    Fault(GATEWAYS, False, 0.5, 6),
    Fault(OSDS, True, 0, 3),
    Fault(OSDS, False, 1, 5),
)


def inject(cluster, fault, generator):
    name, outage = generator.choice(fault.daemons), generator.uniform(fault.shortest, fault.longest)
    daemon = cluster.daemons[name]
    assert daemon.is_running, f"{name} has crashed"
    if fault.kills:
        daemon.kill()
        time.sleep(outage)
        cluster.start_again(name)
    else:
        daemon.suspend()
        time.sleep(outage)
        daemon.resume()


@pytest.mark.parametrize("rounds", [1, pytest.param(3, marks=pytest.mark.soak("failures"))])
def test_images_and_snapshots_keep_their_data_while_clients_fail_over(own_images, pytestconfig, rounds):
    """Each round has each kind of fault once."""
    images, cluster, seed = own_images, own_images.cluster, pytestconfig.getoption("seed")
    generator, clients = random.Random(seed), {}
    cluster.start_gateway("second")
    for name in ("one", "two"):
        images.rbd("create", "--size", f"{BLOCKS * BLOCK >> 20}M", "--object-size", "256K", name)
        clients[name] = Client(images, name, [ZEROS] * BLOCKS, seed)
    administrator = Administrator(images, clients, seed)

    for _ in range(rounds):
        for fault in generator.sample(FAULTS, len(FAULTS)):
            time.sleep(generator.uniform(0.5, 4))
            inject(cluster, fault, generator)
            for loop in (administrator, *clients.values()):
                loop.check()
    wait_until("a snapshot has been cloned", lambda: len(clients) > 2 or administrator.error)
    administrator.finish()
    for client in clients.values():
        wait_until(f"{client.name} has been written to", lambda client=client: client.writes or client.error)
        client.finish()

    for name, client in clients.items():
        client.model.check(name, 0, read_blocks(images, name))
    for snapshot, blocks in administrator.snapshots.items():
        assert read_blocks(images, snapshot) == blocks, f"{snapshot} has changed"

    def states():
        return {group["state"] for group in cluster.nacre.json("pg", "dump")["pg_stats"]}

    wait_until("all groups are clean", lambda: states() == {"active+clean"})
