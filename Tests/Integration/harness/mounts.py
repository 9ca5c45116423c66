"""A mount namespace for each process that runs tests."""

import ctypes
import subprocess
from pathlib import Path

CLONE_NEWNS = 0x20000
NETWORK_NAMESPACES = Path("/run/netns")


def isolate_mounts():
    """Hides all later mounts from the tests of other processes.

    Some tests start hosts with a copy of the mount table. Such a copy keeps a file system in use after its own test has
    unmounted it.
    """
    # Without this privilege, tests cannot make such copies either.
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        return
    subprocess.run(["mount", "--make-rslave", "/"], check=True)
    # The names of network namespaces are mount points. Elsewhere, `ip` would warn that they are invalid.
    NETWORK_NAMESPACES.mkdir(parents=True, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", NETWORK_NAMESPACES], check=True)
