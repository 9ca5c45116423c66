"""The clients that verify what they read: fio, and model_client.py."""

import json
import subprocess
import sys
from pathlib import Path

from harness.commands import Command
from harness.processes import TIMEOUT, Process
from harness.workspace import Workspace

from .cluster import wait_strictly

FIO_JOBS = 3
FIO_JOB_BYTES = 24 << 20


class Fio:
    """Each pass writes the whole image in a new order, and then verifies it."""

    def __init__(self, workspace: Workspace, uri: str, seed: int, is_compressible: bool) -> None:
        # Jobs are threads, because processes would outlive a killed fio.
        options = f"""
            --name=checked --thread --ioengine=nbd --uri={uri} --rw=randwrite --bssplit=4k/50:12k/20:64k/20:256k/10
            --size={FIO_JOB_BYTES} --offset_increment={FIO_JOB_BYTES} --numjobs={FIO_JOBS} --iodepth=8
            --verify=crc32c --verify_fatal=1 --group_reporting --randrepeat=1
        """
        if is_compressible:
            options += "--buffer_compress_percentage=50"
        self.passes = 0
        self._command = Command(workspace, "fio", *options.split())
        self._seed = seed
        self._is_last_pass = False
        self._process = self._start_pass()

    def check(self) -> None:
        """Fails if a pass has failed. Starts the next pass if one has ended."""
        if self._process.is_running:
            return
        status = self._process.wait()
        assert status == 0, f"fio exited with {status}: {self._process.output.strip()[:400]}"
        if not self._is_last_pass:
            self._process = self._start_pass()

    def finish(self) -> None:
        """Waits for the current pass, and starts no other."""
        self._is_last_pass = True
        wait_strictly("fio ends its pass", lambda: not self._process.is_running, TIMEOUT)
        self.check()

    def verify_last_pass(self) -> None:
        self._command("--verify_only", f"--randseed={self._seed + self.passes}")

    def _start_pass(self) -> Process:
        self.passes += 1
        return self._command.spawn("fio", f"--randseed={self._seed + self.passes}", "--do_verify=1", "--rate_iops=150")


class ModelClient:
    def __init__(self, workspace: Workspace, uri: str, seed: int) -> None:
        self._status = workspace / "model.json"
        script = Command(workspace, sys.executable, Path(__file__).with_name("model_client.py"))
        arguments = uri, "--seed", seed, "--status", self._status
        self._process = script.spawn("model", *arguments, stdin=subprocess.PIPE, text=True)
        wait_strictly("the model client starts", self._status.exists, 30)

    @property
    def last_line(self) -> str:
        return self._process.last_line

    @property
    def stalled_seconds(self) -> float:
        return float(json.loads(self._status.read_text())["stalled"])

    def check(self) -> None:
        assert self._process.is_running, f"the model client: {self.last_line}"

    def execute(self, command: str) -> None:
        """Sends `pause`, `check`, `go` or `quit`, and waits for the reply."""

        def replies() -> int:
            return sum(line.startswith(f"{command}:") for line in self._process.output.splitlines())

        def has_replied() -> bool:
            # After `quit`, the client exits as soon as it has replied.
            was_running = self._process.is_running
            if replies() > before:
                return True
            assert was_running, f"the model client: {self.last_line}"
            return False

        self.check()
        before = replies()
        print(command, file=self._process.child.stdin, flush=True)
        wait_strictly(f"the model client replies to `{command}`", has_replied, TIMEOUT)
