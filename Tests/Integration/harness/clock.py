"""Processes with a wrong wall clock."""

from pathlib import Path

from .commands import Command
from .packages import need_packages
from .workspace import Workspace


class Clock:
    """The wall clock of the processes that get `env`. The offset is in seconds."""

    def __init__(self, workspace: Workspace, offset: int) -> None:
        need_packages("gcc")
        self.file, self.env = workspace / "clock", {"LD_PRELOAD": workspace / "clock.so"}
        source = Path(__file__).with_name("shifted_clock.c")
        Command(workspace, "gcc")("-shared", "-fPIC", f'-DOFFSET_LINK="{self.file}"', "-o", "clock.so", source)
        self.set(offset)

    def set(self, offset: int) -> None:
        self.file.with_suffix(".new").symlink_to(str(offset))
        self.file.with_suffix(".new").replace(self.file)
