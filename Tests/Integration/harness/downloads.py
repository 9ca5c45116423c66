"""The parts of Debian that tests download once, and keep in a cache."""

import subprocess
from pathlib import Path

from .workspace import TOP


def prepare(script, *arguments):
    """Runs a script that fills the cache, and returns the path of its result."""
    command = [TOP / "Tests/System/lib" / script, *arguments]
    return Path(subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True).splitlines()[-1])
