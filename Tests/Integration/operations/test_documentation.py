"""The first steps of a new user: tools/quickstart, and the examples of the README and the list of commands."""

import os
import re
import select
import signal
import sys

import pytest
from harness.commands import Command
from harness.processes import TIMEOUT
from harness.redirections import reading
from harness.single_host import SingleHost
from harness.workspace import NACRE, TOP

# The values for the placeholders of the pages.
PLACEHOLDERS = {"FILE": "file", "OBJECT": "greeting", "BACKUP": "backup", "DIR": "directory"}
# Lines that need a guest, their commands, and the tests that run them.
TESTED_ELSEWHERE = {
    "sudo nacre rbd device map -o wait-for-space vm1": ("nacre rbd device map", "Tests/System/guest.d/restarts.sh"),
    "sudo nbd-client -N rbd/vm1 127.0.0.1 10809 /dev/nbd0": (
        "sudo nbd-client",
        "Tests/Integration/block/test_nbd_client.py",
    ),
}


def example_lines(page):
    """The lines of the code blocks that have commands of nacre, without comments."""
    for block in re.split(r"^```.*\n", (TOP / page).read_text(), flags=re.MULTILINE)[1::2]:
        if re.search("^(sudo )?nacre ", block, re.MULTILINE):
            yield from filter(None, (" ".join(re.sub(" +#.*", "", line).split()) for line in block.splitlines()))


@pytest.mark.parametrize("page", ["README.md", "docs/reference/commands.md"])
def test_examples_succeed_in_their_order(workspace, page):
    lines = list(example_lines(page))
    assert lines
    (workspace / "file").write_text("hello\n")
    host = SingleHost(workspace)
    host.up()
    for line in lines:
        if line.startswith("nacre "):
            host.nacre(*re.sub("[A-Z]{2,}", lambda name: PLACEHOLDERS[name[0]], line).split()[1:])
        else:
            assert line in TESTED_ELSEWHERE, "no test runs this line"
            command, test = TESTED_ELSEWHERE[line]
            assert command in (TOP / test).read_text()
    host.process.stop()


def test_tables_of_commands_are_up_to_date(workspace):
    (workspace / "help.json").write_text(Command(workspace, NACRE)("--experimental-dump-help"))
    generator = Command(workspace, sys.executable, TOP / "tools/lib/commands_page.py")
    reading(generator, "help.json")("--check", TOP / "docs/reference/commands.md")


@pytest.mark.waits
def test_quickstart_serves_an_image_from_a_new_and_an_existing_directory(workspace):
    # With NACRE, it does not build the program.
    env = {"NACRE": NACRE, "MON": workspace.address(), "NBD": workspace.address(), "PATIENCE": 3}
    for _ in range(2):
        Command(workspace, TOP / "tools/quickstart", env=env)("--detach", "data")
        daemon = os.pidfd_open(int((workspace / "data.pid").read_text()))
        workspace.callback(os.close, daemon)
        try:
            Command(workspace, "nbdinfo")(f"nbd://{env['NBD']}/rbd/demo")
        finally:
            signal.pidfd_send_signal(daemon, signal.SIGTERM)
            has_exited, _, _ = select.select([daemon], [], [], TIMEOUT)
            if not has_exited:
                signal.pidfd_send_signal(daemon, signal.SIGKILL)
        assert has_exited
