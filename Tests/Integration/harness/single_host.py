"""A cluster of one `nacre up` on loopback."""

from pathlib import Path

from .commands import Command
from .processes import TIMEOUT
from .workspace import NACRE, SMALL_JOURNAL, Workspace


class SingleHost:
    """`monitor`, `gateway` and `metrics` are its addresses. The options apply to each start."""

    def __init__(self, workspace: Workspace, *options: object, directory: str = "data") -> None:
        self.workspace = workspace
        self.path = workspace / directory
        self.options = options
        self.monitor, self.gateway, self.metrics = (workspace.address() for _ in range(3))
        self.keyring: Path | None = None
        self.env: dict[str, object] = {"NACRE_MON": self.monitor}
        self.nacre = Command(workspace, NACRE, env=self.env)

    def up(self, *options: object, timeout: float = TIMEOUT) -> None:
        listeners = ("--mon-listen", self.monitor, "--nbd-listen", self.gateway, "--metrics-listen", self.metrics)
        arguments = ("--data", self.path, *SMALL_JOURNAL, *listeners, *self.options, *options)
        self.process = self.nacre.spawn("up", "up", *arguments)
        self.process.wait_for_output("^ready$", timeout)
