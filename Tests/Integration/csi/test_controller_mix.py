"""Long sequences of the controller's calls, compared with a model."""

import itertools
import random
import time
from dataclasses import dataclass

import pytest
from harness.csi import Driver
from harness.processes import wait_until
from harness.volumes import BLOCK, MIB, Volumes, refused

SOAK = [pytest.mark.soak("csi-controller"), pytest.mark.timeout(1800)]


class InterruptedVolumes(Volumes):
    """Kills the controller during some of the calls that change something, and repeats them."""

    def __init__(self, controller, pool, seed):
        super().__init__(controller, pool)
        self.dice, self.durations, self.kills = random.Random(seed), {}, 0

    def call(self, method, **fields):
        while "List" not in method and "Get" not in method and self.dice.random() < 0.2:
            self.controller.call("Probe")
            call = self.controller.start(method, **fields)
            time.sleep(self.dice.random() * self.durations.get(method, 0))
            self.controller.restart(kill=True)
            call.cancel()
            self.kills += 1
        start = time.monotonic()
        reply = super().call(method, **fields)
        self.durations[method] = min(time.monotonic() - start, 0.1)
        return reply


@dataclass
class Volume:
    name: str
    data: bytearray
    node: str = ""


class Mix:
    """The model has the volumes, and the data of the snapshots, by their ids."""

    def __init__(self, calls, seed):
        self.calls, self.dice, self.volumes, self.snapshots = calls, random.Random(seed), {}, {}
        self.names = (f"name{number}" for number in itertools.count())

    def step(self):
        choices = [(self.create, each) for each in ([None], self.volumes, self.snapshots) if len(self.volumes) < 5]
        choices += [(each, self.volumes) for each in (self.write, self.write, self.expand, self.snapshot, self.delete)]
        choices += [(self.delete_snapshot, self.snapshots)]
        action, targets = self.dice.choice([choice for choice in choices if choice[1]])
        target = self.dice.choice(list(targets))
        print(action.__name__, target)
        action(target)
        assert (self.calls.listed(), self.calls.snapshots()) == (sorted(self.volumes), sorted(self.snapshots))

    def check(self, volume):
        model = self.volumes[volume]
        assert (self.calls.size(volume), self.calls.nodes(volume)) == (len(model.data), list(model.node))
        with self.calls.open(model.name) as disk:
            # After an interrupted expansion, the gateway may learn the size only when it renews its watch.
            size = disk.get_size()
            is_equal = disk.pread(size, 0).ljust(len(model.data), b"\0") == model.data
        assert is_equal, f"{model.name} differs from its model"

    def create(self, source):
        data = self.volumes[source].data if source in self.volumes else self.snapshots.get(source, bytes(MIB))
        model = Volume(next(self.names), bytearray(data) + bytes(self.dice.choice([0, 0, MIB])))
        volume = self.calls.create(model.name, len(model.data), source)
        self.volumes[volume] = model
        self.check(volume)

    def write(self, volume):
        model, node = self.volumes[volume], self.dice.choice("ab")
        if model.node not in ("", node):
            with refused("FAILED_PRECONDITION"):
                self.calls.attach(volume, node)
            self.calls.detach(volume, model.node)
        model.node = node
        with self.calls.open(model.name, self.calls.attach(volume, node)) as disk:
            offset, data = int(self.dice.random() * (disk.get_size() - BLOCK)), self.dice.randbytes(BLOCK)
            disk.pwrite(data, offset)
        model.data[offset : offset + BLOCK] = data

    def expand(self, volume):
        data = self.volumes[volume].data
        data += bytes(MIB)
        assert self.calls.expand(volume, len(data)) == len(data)

    def snapshot(self, volume):
        self.snapshots[self.calls.snapshot(volume, next(self.names))] = bytes(self.volumes[volume].data)

    def delete(self, volume):
        self.check(volume)
        if self.volumes.pop(volume).node:
            with refused("FAILED_PRECONDITION"):
                self.calls.delete(volume)
            self.calls.detach(volume)
        self.calls.delete(volume)

    def delete_snapshot(self, snapshot):
        self.calls.delete_snapshot(snapshot)
        del self.snapshots[snapshot]


@pytest.mark.parametrize("steps", [60, pytest.param(1000, marks=SOAK)])
def test_random_calls_survive_kills_of_the_controller(own_cluster, workspace, request, steps):
    seed = request.config.getoption("seed")
    calls = InterruptedVolumes(Driver(workspace, own_cluster(), "controller", "--pool", "rbd"), "rbd", f"kills {seed}")
    mix = Mix(calls, seed)
    for _ in range(request.config.getoption("steps") or steps):
        mix.step()
    for volume in list(mix.volumes):
        mix.delete(volume)
    for snapshot in list(mix.snapshots):
        mix.delete_snapshot(snapshot)
    assert calls.kills
    # The sweep of a restarted controller may be the one that removes the last image.
    wait_until("the pool is empty", lambda: not calls.leftovers())


@pytest.mark.parametrize("count", [pytest.param(70, marks=pytest.mark.long), pytest.param(1000, marks=SOAK)])
def test_chain_of_restores_stays_usable(controller, cluster, pool, count):
    volumes, data = Volumes(controller, pool), b""
    volume = volumes.create("0")
    for number in range(count):
        with volumes.open(number, volumes.attach(volume)) as disk:
            disk.pwrite(record := f"{number:1000}".encode(), len(data))
            data += record
            is_equal = disk.pread(len(data), 0) == data
        assert is_equal, f"restore {number} has lost data"
        snapshot = volumes.snapshot(volume, "last")
        volumes.detach(volume)
        volumes.delete(volume)
        volume = volumes.create(str(number + 1), source=snapshot)
        volumes.delete_snapshot(snapshot)
    wait_until("the chain is short", lambda: len(cluster.rbd.json("trash", "ls", pool)) < 16)
    volumes.delete(volume)
    wait_until("the pool is empty", lambda: not volumes.leftovers())
