"""The program as a file, and the options that size a new store."""

import errno
import re

import pytest
from harness.commands import Command
from harness.disks import MIB
from harness.workspace import NACRE

pytestmark = pytest.mark.smoke

# What the release build of c514d252 needs. Debian 12 and 13 both have each of them, under the same name. RocksDB,
# OpenSSL and libnbd are loaded when they are used.
NEEDED_LIBRARIES = {
    "ld-linux-x86-64.so.2",
    "libc.so.6",
    "libgcc_s.so.1",
    "libisal.so.2",
    "libm.so.6",
    "libstdc++.so.6",
    "libtcmalloc_minimal.so.4",
    "liburing.so.2",
}


def test_program_links_no_new_library(workspace):
    needed = set(re.findall(r"\(NEEDED\).*\[(.*)\]", Command(workspace, "readelf")("--dynamic", NACRE)))
    # A debug build loads Swift's runtime from the toolchain.
    toolchain = {name for name in needed if re.match("lib(swift|_?Foundation|dispatch|BlocksRuntime)", name)}
    if NACRE.parent.name == "debug":
        assert needed - toolchain <= NEEDED_LIBRARIES
    else:
        assert needed == NEEDED_LIBRARIES


@pytest.mark.parametrize("command", ["osd", "up"])
@pytest.mark.parametrize("size", ["0", "63M", "1025M"])
def test_journal_size_outside_its_range_is_refused(workspace, command, size):
    nacre = Command(workspace, NACRE, env={"NACRE_MON": workspace.address()})
    addresses = ("--mon-listen", workspace.address(), "--nbd-listen", workspace.address()) if command == "up" else ()
    refusal = nacre.refused(command, "--data", "new", *addresses, "--journal-size", size, status=errno.EINVAL)
    assert refusal == f"nacre: --journal-size is {size}: give 64M to 1G\n"
    assert not (workspace / "new").exists()


@pytest.mark.parametrize("size", [64, 200])
def test_journal_size_sets_the_size_of_a_new_store(workspace, size):
    addresses = ("--mon-listen", workspace.address(), "--nbd-listen", workspace.address(), "--metrics-listen", "none")
    options = ("--osds", 2, "--journal-size", f"{size}M")
    up = workspace.spawn("up", NACRE, "up", "--data", "data", *addresses, *options)
    up.wait_for_output("^ready$")
    up.stop()
    # The superblocks, the journal and the data.
    assert (workspace / "data/osd.1/block").stat().st_size == (64 << 10) + (size + 64) * MIB
