"""Clients that use an image as a disk."""

import json
import random
import signal
import subprocess
import sys
from pathlib import Path

from .commands import Command
from .processes import wait_until
from .workspace import SEED, Workspace

KIB = 1 << 10
MIB = 1 << 20


def random_bytes(count, name=""):
    """The same bytes for the same name and seed."""
    return random.Random(f"{SEED} {name}").randbytes(count)


def assert_same(actual: bytes, expected: bytes) -> None:
    """Compares large contents, and names the first block that differs."""
    __tracebackhide__ = True
    assert len(actual) == len(expected)
    blocks = range(0, len(expected), 512) if actual != expected else []
    offset = next((at for at in blocks if actual[at : at + 512] != expected[at : at + 512]), None)
    assert offset is None, f"the contents differ at offset {offset}"


def qemu_io(workspace: Workspace) -> Command:
    return Command(workspace, "qemu-io", "-f", "raw")


class NBDClient:
    """A connection in a process of its own, which reads and writes the first block."""

    def __init__(self, workspace, uri, run=()):
        """`run` are the words before the program: they choose its host."""
        script = Path(__file__).with_name("nbd_client.py")
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        self.process = workspace.spawn("nbd-client", *run, sys.executable, script, uri, **pipes)
        assert self.process.child.stdout.readline() == "connected\n"

    def _send(self, line):
        print(line, file=self.process.child.stdin, flush=True)

    def _request(self, line):
        self._send(line)
        return self.result()

    def start_write(self, byte):
        self._send(f"write {byte}")

    def result(self):
        """Waits for the answer to the oldest request."""
        return self.process.child.stdout.readline().strip()

    def write(self, byte):
        """Returns "ok", or the name of the error."""
        return self._request(f"write {byte}")

    def read(self):
        return int(self._request("read"))

    def disconnect(self):
        assert self._request("disconnect") == "ok"

    def kill(self):
        """Ends the connection without a disconnect request."""
        self.process.kill()


class QemuSession:
    """A qemu-io that keeps its image open."""

    def __init__(self, qemu_io, uri):
        self.process = qemu_io.spawn("qemu-io", uri, stdin=subprocess.PIPE, text=True)

    def start_write(self, offset, length=512, byte=0xCD):
        print(f"write -P {byte} {offset} {length}", file=self.process.child.stdin, flush=True)

    def write(self, offset, length=512, byte=0xCD):
        self.start_write(offset, length, byte)
        self.wait_for_write(offset)

    def wait_for_write(self, offset):
        """A session must not write to an offset twice."""
        self.process.wait_for_output(rf"wrote \d+/\d+ bytes at offset {offset}$")

    def close(self):
        self.process.child.stdin.close()
        assert self.process.wait() == 0


class Fio:
    """A job of fio that runs until the test ends it."""

    def __init__(self, run, *options):
        """`run` is the command before `fio`: it chooses the host or the environment."""
        # As a thread, the job ends when fio is killed.
        endless = ("--thread", "--time_based", "--runtime=1h", f"--randseed={SEED}")
        self.process = run.spawn("fio", "fio", "--name=load", "--output-format=json", *endless, *options)

    def finish(self):
        """Ends the job. It must have written, and seen neither an error nor wrong data. Returns its report."""
        assert self.process.is_running, "fio ended by itself"
        self.process.child.send_signal(signal.SIGINT)
        self.process.wait()
        output = self.process.output
        (job,) = json.JSONDecoder().raw_decode(output, output.index("{"))[0]["jobs"]
        assert job["error"] == 0 and job["write"]["total_ios"] > 0
        assert "verify" not in output[: output.index("{")]
        return job


def wait_until_open(rbd, image):
    wait_until(f"a client has {image} open", lambda: rbd.json("status", image)["watchers"])


def wait_until_closed(rbd, image):
    """A gateway closes an image only after its client has gone."""
    wait_until(f"nobody has {image} open", lambda: not rbd.json("status", image)["watchers"])
