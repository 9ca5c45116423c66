"""The files, ports and processes of one test, or of the shared cluster."""

import contextlib
import itertools
import os
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, ClassVar

from .processes import TIMEOUT, Process, kill_all, tied_to_parent

TOP = Path(__file__).resolve().parents[3]
NACRE = Path(os.environ.get("NACRE", TOP / ".build/debug/nacre")).resolve()
SEED = int(os.environ.get("NACRE_SEED", "1"))
KEEP = bool(os.environ.get("KEEP"))
SMALL_JOURNAL = ("--journal-size", os.environ.get("JOURNAL_SIZE", "80M"))

# Below the ports of the shell scripts, and those that the kernel assigns.
PORTS = range(12000, 20000)
# Settings that could lead a client to another cluster or through a proxy.
FOREIGN_SETTINGS = (
    "NACRE_MON",
    "NACRE_CONF",
    "NACRE_KEYRING",
    "CEPH_",
    "AWS_",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "ALL_PROXY",
)

Environment = Mapping[str, object] | None


class Workspace(contextlib.ExitStack):
    """A temporary directory. On exit, its processes are killed, its callbacks run, and it is removed."""

    # The logs outlive a workspace until pytest has reported on it, because its setup or teardown may have failed.
    with_logs: ClassVar[list["Workspace"]] = []

    def __init__(self, keep: bool = False, command_timeout: float = TIMEOUT) -> None:
        super().__init__()
        # /tmp may be in memory, where flushes do nothing.
        self.path = Path(tempfile.mkdtemp(prefix="nacre-", dir=os.environ.get("TMPDIR", "/var/tmp")))
        self.logs = Path(f"{self.path}-log")
        self.logs.mkdir()
        self.keeps_files = self.keeps_logs = keep or KEEP
        self.command_timeout = command_timeout
        self.is_closed = False
        self.processes: list[Process] = []
        self.environment = {k: v for k, v in os.environ.items() if not k.upper().startswith(FOREIGN_SETTINGS)}
        self.environment["NACRE_CRASH_DIR"] = str(self.logs / "crash")
        self.with_logs.append(self)
        self.callback(self._remove)

    def __exit__(self, *details: Any) -> bool:
        kill_all(self.processes)
        return super().__exit__(*details)

    def _remove(self) -> None:
        self.is_closed = True
        if not self.keeps_files:
            shutil.rmtree(self.path)

    @classmethod
    def release_logs(cls) -> None:
        """Removes the logs of closed workspaces, unless they belong to a failure."""
        for workspace in [workspace for workspace in cls.with_logs if workspace.is_closed]:
            cls.with_logs.remove(workspace)
            if not workspace.keeps_logs:
                shutil.rmtree(workspace.logs)

    def __truediv__(self, name: str) -> Path:
        return self.path / name

    def unused_name(self, prefix: str) -> str:
        """A name with which no file begins yet."""
        names = (f"{prefix}-{number}" for number in itertools.count(1))
        return next(name for name in names if not any(self.path.glob(f"{name}*")))

    def address(self) -> str:
        """A free address on loopback. No other workspace gets it while this one exists."""
        for port in PORTS:
            lock = socket.socket(socket.AF_UNIX)
            try:
                lock.bind(f"\0nacre-test-port-{port}")
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            except OSError:
                lock.close()
                continue
            self.enter_context(lock)
            return f"127.0.0.1:{port}"
        raise AssertionError(f"no port in {PORTS} is free")

    def _options(self, env: Environment) -> dict[str, Any]:
        return {"cwd": self.path, "env": self.environment | {k: str(v) for k, v in (env or {}).items()}}

    def spawn(self, name: str, *command: object, env: Environment = None, **options: Any) -> Process:
        """Starts a process in the background. Each start of a name has its own log."""
        logs = (self.logs / f"{name}.{number}.log" for number in itertools.count(1))
        log = next(log for log in logs if not log.exists())
        process = Process(name, command, log, **self._options(env), **options)
        self.processes.append(process)
        return process

    def attempt(
        self, *command: object, env: Environment = None, text: bool = True, timeout: float | None = None
    ) -> subprocess.CompletedProcess[Any]:
        """Runs a command, and returns its `CompletedProcess` whatever the exit status is."""
        streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        child = subprocess.Popen(tied_to_parent(command), text=text, **streams, **self._options(env))
        try:
            outputs = child.communicate(timeout=timeout or self.command_timeout)
        finally:
            # This does not wait. A command that hangs in a mount ends only when the test's daemons are killed.
            child.kill()
        return subprocess.CompletedProcess([str(word) for word in command], child.returncode, *outputs)

    def log_tails(self) -> Iterator[tuple[str, str]]:
        """The title and the last lines of each log."""
        for process in self.processes:
            if lines := process.output.splitlines()[-30:]:
                yield f"end of {process.log}", "\n".join(line[:400] for line in lines)


@contextlib.contextmanager
def standalone_workspace(keep: bool = False, command_timeout: float = TIMEOUT) -> Iterator[Workspace]:
    """A workspace for a program that pytest does not run. Its logs stay if the block raises an exception."""
    workspace = Workspace(keep, command_timeout)
    try:
        with workspace:
            yield workspace
    except BaseException:
        workspace.keeps_logs = True
        raise
    finally:
        Workspace.release_logs()
        if workspace.keeps_files:
            print(f"files are in {workspace.path}", file=sys.stderr)
        if workspace.keeps_logs:
            print(f"logs are in {workspace.logs}", file=sys.stderr)
