"""Debian's kernel in an emulated machine. Tests/System/lib/guest.sh describes its initramfs."""

import re
import shutil
import time
from pathlib import Path

import pytest

from .commands import Command
from .downloads import prepare
from .processes import CommandError, wait_until

# Seconds after which a guest counts as hanging.
GUEST_TIMEOUT = 1200
BOOT_TIMEOUT = 90
# An emulated guest needs neither the kernel's tests of its ciphers nor its defences against speculation.
KERNEL_PARAMETERS = "console=ttyS0 panic=-1 quiet mitigations=off cryptomgr.notests"


class GuestSystem:
    """A kernel and an initramfs. The files in the directory `files` are added to the initramfs."""

    def __init__(self, workspace, release=""):
        """`release` names another Debian release for the kernel."""
        self.cache = prepare("prepare-guest", release)
        self.workspace = workspace
        self.files = workspace / "guest"
        self.files.mkdir()

    def add_program(self, name, called=None):
        """Adds a program of this host, with its libraries. `name` may be a full path. The copy is in /usr/bin."""
        program = Path("/usr/bin") / name
        self._add_with_libraries(program, f"usr/bin/{called or program.name}")

    def add_library(self, name):
        """Adds a library that a program loads while it runs."""
        path = f"usr/lib/x86_64-linux-gnu/{name}"
        self._add_with_libraries(f"/{path}", path)

    def _add_with_libraries(self, file, place):
        # ldd fails for a static program.
        libraries = re.findall(r"/\S+", self.workspace.attempt("ldd", file).stdout)
        for path, copy in ((file, place), *((each, each.lstrip("/")) for each in libraries)):
            target = self.files / copy
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, target)

    def boot_options(self, name, script, parameters=""):
        """The options with which QEMU boots the system. The guest runs the script, and then powers off."""
        (self.files / "work.sh").write_text(script)
        initramfs = self.workspace / f"{name}.initramfs"
        pack = '{ cat "$0" && cd guest && find . | cpio -o -H newc --quiet; } >"$1"'
        Command(self.workspace, "sh", "-c", pack)(self.cache / "initramfs", initramfs)
        kernel = ("-kernel", self.cache / "vmlinuz", "-append", f"{KERNEL_PARAMETERS} {parameters}")
        return "-cpu", "max", "-no-reboot", *kernel, "-initrd", initramfs

    def boot(self, run, name, script, *options, parameters="", network=""):
        """Starts a machine with two processors. `run` is the command before QEMU. `network` extends -nic."""
        # With a thread for each processor, QEMU before 8.1 can run stale translations of code that the kernel patches.
        hardware = ("-accel", "tcg,thread=single", "-smp", 2, "-m", 1024, "-nic", f"user,model=virtio-net-pci{network}")
        system = self.boot_options(name, script, f"no_timer_check {parameters}")
        # Sometimes the emulator starts a processor without its timer, and the guest hangs.
        for _ in range(3):
            guest = Guest(run.spawn(name, "qemu-system-x86_64", "-nographic", *hardware, *system, *options))
            deadline = time.monotonic() + BOOT_TIMEOUT
            while guest.process.is_running and time.monotonic() < deadline:
                if guest.messages("its processors wake up"):
                    return guest
                time.sleep(0.1)
            guest.process.kill()
        pytest.fail(f"the emulator did not start {name}")


class Guest:
    """A running machine, whose console is the output of its process. Its messages begin with `guest: `."""

    def __init__(self, process):
        self.process = process

    def messages(self, pattern):
        return re.findall(f"^guest: {pattern}", self.process.output, re.MULTILINE)

    def wait_for(self, pattern):
        wait_until(
            f"the guest prints {pattern}", lambda: self.messages(pattern) or not self.process.is_running, GUEST_TIMEOUT
        )
        assert self.messages(pattern), f"{self.process.name} has exited before it printed {pattern}"

    def finish(self):
        """Waits until it powers off. Its script must have succeeded."""
        assert self.process.wait(GUEST_TIMEOUT) == 0
        assert self.messages("passed")


def run_in_shell(shell, script):
    """Runs a script in the shell at the other end of a socket, requires success, and returns its output."""
    __tracebackhide__ = True
    shell.settimeout(GUEST_TIMEOUT)
    shell.sendall(f"(set -e\n{script}\n) </dev/null; printf '\\nexit status %s\\n' $?\n".encode())
    output = ""
    for line in shell.makefile(errors="replace"):
        if line == "exit status 0\n":
            return output.strip()
        output += line
        if line.startswith("exit status "):
            break
    raise CommandError(f"{script}\n{output}")
