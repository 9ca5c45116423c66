"""The cluster of a sample, and the scripts in this folder, which are its clients."""

import json
import sys
import time
from pathlib import Path
from typing import Any

from harness.clock import Clock
from harness.processes import CommandError, Process
from harness.single_host import SingleHost
from harness.workspace import NACRE, TOP, Environment, Workspace

RELEASES = TOP / "tools/releases"
# Seconds after which a script, a start or a scrub counts as hanging. Some samples have more than 10,000 objects.
LONG_TIMEOUT = 1800
# Seconds in which a daemon must exit after SIGTERM.
STOP_TIMEOUT = 60


def run_script(workspace: Workspace, name: str, *arguments: object, env: Environment = None) -> str:
    """Returns its output. Clients are processes, because a call that hangs in a C library cannot be interrupted."""
    script = Path(__file__).with_name(name)
    result = workspace.attempt(sys.executable, script, *arguments, env=env, timeout=LONG_TIMEOUT)
    if result.returncode:
        raise CommandError(f"{name}: exit status {result.returncode}\n{result.stdout[:2000]}{result.stderr}")
    return str(result.stdout)


def assert_no_differences(output: str) -> None:
    assert not output, output


class SampleHost(SingleHost):
    """Starts `nacre up` in the directory `cluster`, with the master keys for S3 beside it, if there are any.

    A sample with entries of `undo` starts with the clock of its day, so that they have not expired.
    """

    def __init__(self, workspace: Workspace) -> None:
        self.s3, self.nvme = workspace.address(), workspace.address()
        sizes = "--osds", 4, "--capacity", "1G"
        super().__init__(workspace, *sizes, "--s3-listen", self.s3, "--nvme-listen", self.nvme, directory="cluster")
        self.rbd = self.nacre.extended("rbd")
        self.uri = f"nbd://{self.gateway}"
        # Clients that are still connected when the cluster is killed.
        self.connections: list[object] = []
        self.second_mds: Process | None = None
        if (workspace / "undo.json").exists():
            an_hour_later = self.load("undo.json")["time"] + 3600
            self.env |= Clock(workspace, min(0, an_hour_later - int(time.time()))).env
        self.start()

    def restart_with_true_clock(self) -> None:
        self.process.stop(STOP_TIMEOUT)
        del self.env["LD_PRELOAD"]
        self.start()

    def require_keys(self) -> None:
        self.nacre("auth", "enable", "--keyring", self.path / "keyring")
        self.process.stop(STOP_TIMEOUT)
        self.start()

    def start(self) -> None:
        if (self.path / "keyring").exists():
            self.keyring = self.env["NACRE_KEYRING"] = self.path / "keyring"
        keys = self.workspace / "cluster.master-keys"
        self.up(*(("--s3-master-keys", keys) if keys.exists() else ()), timeout=LONG_TIMEOUT)

    def script(self, name: str, *arguments: object) -> str:
        return run_script(self.workspace, name, *arguments, env=self.env)

    def fill(self, export: str, writes: int) -> None:
        self.script("images.py", "fill", self.uri, export, writes)

    def content(self, image: str) -> bytes:
        return bytes(self.rbd("export", "--no-progress", image, "-", text=False))

    def save(self, name: str, text: str) -> None:
        (self.workspace / name).write_text(text)

    def load(self, name: str) -> Any:
        return json.loads((self.workspace / name).read_text())

    def start_second_mds(self) -> None:
        self.second_mds = self.nacre.spawn("mds", "mds", "--name", "second")
        self.second_mds.wait_for_output("^ready")

    def files(self, action: str) -> str:
        conf = self.workspace / "ceph.conf"
        keyring = f"keyring = {self.keyring}\n" if self.keyring else ""
        conf.write_text(self.nacre("config", "generate-minimal-conf") + keyring)
        return self.script("files.py", action, conf)


def run_results_script(workspace: Workspace, action: str, file: Path) -> str:
    """Runs results.py on a new cluster. Its commands need an empty directory `backups`."""
    (workspace / "backups").mkdir()
    host = SampleHost(workspace)
    # The names of device classes are keys in some JSON output, and a detected class depends on the machine.
    host.nacre("osd", "crush", "rm-device-class", 0, 1, 2)
    output = host.script("results.py", action, NACRE, file)
    host.process.stop(STOP_TIMEOUT)
    return output
