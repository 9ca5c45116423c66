"""A cluster of one `nacre up` on loopback."""

from .commands import Command
from .workspace import NACRE, SMALL_JOURNAL


class SingleHost:
    """`monitor`, `gateway` and `metrics` are its addresses. The options apply to each start."""

    def __init__(self, workspace, *options):
        self.workspace = workspace
        self.options = options
        self.monitor, self.gateway, self.metrics = (workspace.address() for _ in range(3))
        self.keyring = None
        self.env = {"NACRE_MON": self.monitor}
        self.nacre = Command(workspace, NACRE, env=self.env)

    def up(self, *options):
        listeners = ("--mon-listen", self.monitor, "--nbd-listen", self.gateway, "--metrics-listen", self.metrics)
        arguments = ("--data", self.workspace / "data", *SMALL_JOURNAL, *listeners, *self.options, *options)
        self.process = self.nacre.spawn("up", "up", *arguments)
        self.process.wait_for_output("^ready$")
