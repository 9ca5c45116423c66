"""Archives of stored clusters."""

from pathlib import Path

from .commands import Command
from .workspace import Workspace


def extract_cluster(workspace: Workspace, archive: Path, *options: object) -> None:
    """Most of a store is zeros. Unlike GNU tar, bsdtar makes holes of them, instead of writing gigabytes."""
    Command(workspace, "bsdtar")("-xSf", archive, *options)
