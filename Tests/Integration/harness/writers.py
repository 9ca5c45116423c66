"""Clients that write in a thread while a test does something else."""

import contextlib
import random
import re
import subprocess
import threading
from urllib.parse import urlsplit

import nbd

from .disks import KIB, MIB, assert_same
from .processes import TIMEOUT, wait_until
from .truth import CheckedHandle
from .workspace import SEED


class Loop:
    """Calls a function again and again in a thread. Its exception ends the loop, and fails the next wait."""

    def __init__(self, workspace, step):
        self.steps = 0
        self.error = None
        self.is_finishing = False
        self.thread = threading.Thread(target=self._run, args=(step,), daemon=True)
        self.thread.start()
        workspace.callback(setattr, self, "is_finishing", True)

    def _run(self, step):
        try:
            while not self.is_finishing:
                step()
                self.steps += 1
        except BaseException as error:
            self.error = error

    def check(self):
        if self.error:
            raise self.error

    def wait_for_progress(self, steps=50):
        target = self.steps + steps
        wait_until(f"the client has made {steps} more steps", lambda: self.steps >= target or self.error)
        self.check()

    def finish(self):
        self.is_finishing = True
        self.thread.join(TIMEOUT)
        assert not self.thread.is_alive(), "the client hangs"
        self.check()


class Writer(Loop):
    """Writes random blocks of a range over one connection, and knows what they must contain."""

    LENGTH, BLOCK = 32 * MIB, 16 * KIB

    def __init__(self, workspace, uri, start=16 * MIB):
        self.start = start
        self.handle = CheckedHandle(nbd.NBD(), urlsplit(uri).netloc)
        self.handle.connect_uri(uri)
        self.expected = bytearray(self.handle.pread(self.LENGTH, start))
        self.generator = random.Random(f"{SEED} {self.handle.get_export_name()}")
        super().__init__(workspace, self._write)

    def _write(self):
        offset, data = self.generator.randrange(0, self.LENGTH, self.BLOCK), self.generator.randbytes(self.BLOCK)
        # The write would hide that an earlier one was lost.
        assert_same(self.handle.pread(self.BLOCK, self.start + offset), self.expected[offset : offset + self.BLOCK])
        self.handle.pwrite(data, self.start + offset)
        self.expected[offset : offset + self.BLOCK] = data

    def finish(self):
        super().finish()
        assert_same(self.handle.pread(self.LENGTH, self.start), self.expected)
        self.handle.shutdown()


class Counter(Loop):
    """Writes 1 to each of its sectors in turn, then 2, and so on. A sector is a connection and an offset."""

    def __init__(self, workspace, *sectors):
        self.sectors = sectors
        super().__init__(workspace, self._write)

    def _write(self):
        for handle, offset in self.sectors:
            handle.pwrite((self.steps + 1).to_bytes(8, "big") * 512, offset)

    @staticmethod
    def number(content, offset=0):
        return int.from_bytes(content[offset : offset + 8], "big")


class Machine:
    """A qemu-io that writes and verifies an image through a gateway's socket, and reconnects as QEMU does."""

    def __init__(self, run, socket, image):
        server = f"file.server.type=unix,file.server.path={socket}"
        disk = f"driver=raw,file.driver=nbd,{server},file.export={image},file.reconnect-delay=600"
        self.process = run.spawn("machine", "qemu-io", "--image-opts", disk, stdin=subprocess.PIPE, bufsize=0)
        self.patterns = {}
        self.reads = 0
        self.is_done = threading.Event()
        self.thread = threading.Thread(target=self._work, args=[random.Random(f"{SEED} {image}")], daemon=True)
        self.thread.start()
        self.process.wait_for_output("read 65536/65536")

    def _send(self, verb, offset):
        self.reads += verb == "read"
        self.process.child.stdin.write(f"{verb} -P {self.patterns[offset]} {offset} 64k\n".encode())

    def _work(self, dice):
        with contextlib.suppress(BrokenPipeError), self.process.child.stdin:
            while not self.is_done.wait(0.2):
                offset = dice.randrange(256) << 16
                self.patterns[offset] = self.reads % 255 + 1
                self._send("write", offset)
                self._send("read", offset)
            for offset in self.patterns:
                self._send("read", offset)

    def finish(self):
        """Reads everything again. No request may have failed."""
        self.is_done.set()
        assert self.process.wait() == 0
        assert not re.findall("(?i).*(?:fail|error).*", self.process.output)
        assert self.process.output.count("read 65536/65536") == self.reads
