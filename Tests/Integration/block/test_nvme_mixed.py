"""A random mix of NVMe, NBD and commands on the same images. Every read is compared with a model of bytes."""

import collections
import itertools
import random

import pytest
from harness.connections import Connection
from harness.disks import KIB, MIB, assert_same, wait_until_closed
from harness.nvme import SECTOR, Controller, NVMeError, Status, connect_lines, host_nqn, retrying
from harness.processes import wait_until

pytestmark = pytest.mark.soak("nvme")

GATEWAYS = ("first", "second")
HOSTS = (host_nqn(1), host_nqn(2))
NBD = "nbd"
HOLDERS = (*HOSTS, NBD)


class NVMeClient:
    def __init__(self, mix, gateway, host, attached):
        subsystem, digests = connect_lines(attached)[0].subsystem, mix.random.random() < 0.2
        self.open = lambda: Controller(mix.workspace, mix.addresses[gateway], subsystem, host, 2, digests=digests)
        self.controller = self.open()

    def call(self, method, *arguments):
        """A gateway that was too slow to notice a takeover closes its controller."""
        try:
            return retrying(lambda: getattr(self.controller, method)(*arguments))
        except ConnectionError:
            self.controller.lose()
            self.controller = self.open()
            return retrying(lambda: getattr(self.controller, method)(*arguments))

    def lose(self):
        self.controller.lose()


class NBDClient:
    def __init__(self, mix, gateway, image, attached):
        export = f"rbd/{image}@@attachment={int(attached)}"
        self.connection = Connection(mix.workspace, mix.cluster.gateways[gateway], export)

    def call(self, method, *arguments):
        handle = self.connection.handle
        methods = {"read": handle.pread, "write": handle.pwrite, "zero": handle.zero, "disconnect": handle.shutdown}
        return methods[method](*reversed(arguments))

    def lose(self):
        self.connection.lose()


class Disk:
    """An image and its model. All holders are attached. All may write to a shared image, and one to another."""

    def __init__(self, mix, is_shared):
        self.mix, self.random, self.rbd, self.is_shared = mix, mix.random, mix.cluster.rbd, is_shared
        self.name, self.data, self.snapshots, self.clients = mix.new_name(), bytearray(4 * MIB), {}, {}
        self.rbd("create", "--size", "4M", "--object-size", "256K", self.name, *["--image-shared"] * is_shared)
        self.write_paths = dict.fromkeys(HOLDERS, GATEWAYS[0])
        self.attach()

    def attach(self):
        self.writers = HOLDERS if self.is_shared else (self.random.choice(HOLDERS),)
        self.attached = {}
        for holder in HOLDERS:
            options = ["--read-only"] * (holder not in self.writers) + ["--nvme"] * (holder != NBD)
            self.attached[holder] = self.rbd("attachment", "add", self.name, *options, holder)

    def detach(self):
        self.disconnect(lambda *_: True)
        for holder in HOLDERS:
            self.rbd("attachment", "rm", self.name, holder)
        wait_until_closed(self.rbd, self.name)

    def client(self, holder, gateway):
        if (holder, gateway) not in self.clients:
            kind, name = (NBDClient, self.name) if holder == NBD else (NVMeClient, holder)
            self.clients[holder, gateway] = kind(self.mix, gateway, name, self.attached[holder])
        print(f"  {holder} through {gateway}")
        return self.clients[holder, gateway]

    def writer(self, holders=HOLDERS):
        holder = self.random.choice([each for each in self.writers if each in holders])
        return self.client(holder, self.write_paths[holder])

    def disconnect(self, is_chosen):
        for key in [key for key in self.clients if is_chosen(*key)]:
            client = self.clients.pop(key)
            if key[0] == NBD or self.random.random() < 0.5:
                client.call("disconnect")
            client.lose()

    def range(self):
        length = self.random.randrange(SECTOR, self.random.choice((4, 17, 17, 300, 1024)) * KIB + 1, SECTOR)
        offset = self.random.randrange(0, len(self.data) - length + 1, SECTOR)
        print(f"  {length} bytes at {offset}")
        return offset, length

    def read(self):
        offset, length = self.range()
        client = self.client(self.random.choice(HOLDERS), self.random.choice(GATEWAYS))
        assert_same(client.call("read", offset, length), self.data[offset : offset + length])

    def write(self):
        offset, length = self.range()
        self.data[offset : offset + length] = data = self.random.randbytes(length)
        self.writer().call("write", offset, data)

    def zero(self):
        offset, length = self.range()
        self.data[offset : offset + length] = bytes(length)
        self.writer().call("zero", offset, length)

    def discard(self):
        """A discarded sector has zeroes or its old data."""
        if self.writers == (NBD,):
            return
        client, ranges = self.writer(HOSTS), [self.range() for _ in range(self.random.randint(1, 3))]
        client.call("discard", *ranges)
        for offset, length in ranges:
            data = client.call("read", offset, length)
            for at in range(0, length, SECTOR):
                assert data[at : at + SECTOR] in (bytes(SECTOR), self.data[offset + at : offset + at + SECTOR])
            self.data[offset : offset + length] = data

    def write_without_right(self):
        for host in (each for each in HOSTS if each not in self.writers):
            with pytest.raises(NVMeError, match=Status.WRITE_PROTECTED.name):
                self.client(host, self.random.choice(GATEWAYS)).call("write", 0, b"x" * SECTOR)

    def change_paths(self):
        self.write_paths |= {host: self.random.choice(GATEWAYS) for host in HOSTS}

    def reconnect(self):
        self.disconnect(lambda *_: self.random.random() < 0.5)

    def grow(self):
        # NBD cannot tell its clients.
        self.disconnect(lambda holder, _: holder == NBD)
        self.data += bytes(self.random.randint(1, 300) * KIB)
        self.rbd("resize", "--size", f"{len(self.data) // KIB}K", self.name)
        wait_until("all see the size", lambda: all(c.call("size") == len(self.data) for c in self.clients.values()))

    def snapshot(self):
        if len(self.snapshots) == 3:
            oldest = next(iter(self.snapshots))
            self.rbd("snap", "rm", f"{self.name}@{oldest}")
            del self.snapshots[oldest]
        name = self.mix.new_name()
        self.rbd("snap", "create", f"{self.name}@{name}")
        self.snapshots[name] = bytes(self.data)

    def read_snapshot(self):
        name, data = self.random.choice(list(self.snapshots.items()))
        spec, host = f"{self.name}@{name}", self.random.choice(HOSTS)
        client = NVMeClient(self.mix, GATEWAYS[0], host, self.rbd("attachment", "add", "--nvme", host, spec))
        parts = (client.call("read", at, min(MIB, len(data) - at)) for at in range(0, len(data), MIB))
        assert_same(b"".join(parts), data)
        client.call("disconnect")
        self.rbd("attachment", "rm", spec, host)

    def roll_back(self):
        self.detach()
        name = self.random.choice(list(self.snapshots))
        self.rbd("snap", "rollback", f"{self.name}@{name}")
        self.data = bytearray(self.snapshots[name])
        self.attach()

    def hand_over(self):
        self.detach()
        self.attach()

    def rename(self):
        former, self.name = self.name, self.mix.new_name()
        self.rbd("rename", former, self.name)

    def export(self):
        assert_same(self.mix.cluster.content(self.name), self.data)

    def kill_gateway(self):
        gateway = self.random.choice(GATEWAYS)
        for disk in self.mix.disks:
            disk.disconnect(lambda *key: key == (NBD, gateway))
        self.mix.cluster.restart(gateway, kill=True)


WEIGHTS = {
    Disk.read: 120, Disk.write: 90, Disk.zero: 15, Disk.discard: 10, Disk.write_without_right: 3, Disk.change_paths: 3,
    Disk.reconnect: 4, Disk.grow: 2, Disk.snapshot: 3, Disk.read_snapshot: 1, Disk.roll_back: 1, Disk.hand_over: 1,
    Disk.rename: 1, Disk.export: 2, Disk.kill_gateway: 1,
}  # fmt: skip


class Mix:
    def __init__(self, cluster, seed):
        self.cluster, self.workspace, self.random = cluster, cluster.workspace, random.Random(seed)
        self.addresses = {name: self.workspace.address() for name in GATEWAYS}
        self._numbers = itertools.count()
        for name, address in self.addresses.items():
            cluster.start_gateway(name, "--nvme-listen", address)
        self.disks = [Disk(self, is_shared) for is_shared in (False, True)]

    def new_name(self):
        return f"name{next(self._numbers)}"

    def steps(self):
        """Draws from a shuffled deck, so that each image meets each step."""
        yield from ((disk, Disk.snapshot) for disk in self.disks)
        deck = list(itertools.product(self.disks, collections.Counter(WEIGHTS).elements()))
        while True:
            yield from self.random.sample(deck, len(deck))


@pytest.mark.timeout(3600)
def test_random_mix_equals_the_model(own_cluster, pytestconfig):
    seed = pytestconfig.getoption("seed")
    mix = Mix(own_cluster(), seed)
    for number, (disk, step) in enumerate(itertools.islice(mix.steps(), pytestconfig.getoption("steps") or 2000)):
        print(f"seed {seed}, step {number}: {step.__name__} {disk.name}{' (shared)' * disk.is_shared}")
        step(disk)
    for disk in mix.disks:
        disk.export()
        disk.detach()
