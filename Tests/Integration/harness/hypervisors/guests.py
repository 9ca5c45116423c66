"""Guests that run verifier.c, and what their consoles say."""

import lzma
import re
import shutil
from pathlib import Path

from ..commands import Command
from ..debian import MACHINE_TIMEOUT
from ..downloads import prepare
from ..guest import KERNEL_PARAMETERS
from ..health import wait_for_check
from ..packages import need_packages
from ..processes import wait_until

MEMORY_MIB = 128
MODULES = ("virtio_pci", "virtio_blk", "button", "evdev")
# The first event of the power button ends the verifier.
INIT = """#!/busybox sh
/busybox mount -t devtmpfs dev /dev
/busybox mkdir /sys && /busybox mount -t sysfs sys /sys
for module in /*.ko; do /busybox insmod $module; done
/verifier /dev/vda $guest &
button=$(echo /sys/bus/acpi/devices/LNXPWRBN:00/input/input*/event*)
/busybox head -c 1 /dev/input/${button##*/} >/dev/null
kill $!
wait
/busybox poweroff -f
"""


def build_verifier(workspace):
    program = workspace / "verifier"
    if not program.exists():
        Command(workspace, "gcc")("-O2", "-static", "-pthread", "-o", program, Path(__file__).with_name("verifier.c"))
    return program


def install_guest_system(workspace, hosts):
    """Gives each host /vmlinuz-guest and /initramfs-guest, which verify the first virtio disk."""
    need_packages("busybox-static", "cpio")
    debian, files = prepare("prepare-hypervisor"), workspace / "initramfs.d"
    (kernel,) = debian.glob("boot/vmlinuz-*")
    (files / "dev").mkdir(parents=True)
    version = kernel.name.removeprefix("vmlinuz-")
    plan = Command(workspace, "chroot", debian, "modprobe")("--show-depends", "-S", version, "-a", *MODULES)
    for number, module in enumerate(dict.fromkeys(re.findall(r"^insmod /(\S+)", plan, re.MULTILINE))):
        (files / f"{number:02}.ko").write_bytes(lzma.decompress((debian / module).read_bytes()))
    shutil.copy(shutil.which("busybox"), files)
    shutil.copy(build_verifier(workspace), files)
    (files / "init").write_text(INIT)
    (files / "init").chmod(0o755)
    Command(workspace, "sh", "-ec")("cd initramfs.d; find . | cpio -o -H newc --quiet >../initramfs")
    for host in hosts:
        shutil.copy(kernel, host.root / "vmlinuz-guest")
        shutil.copy(workspace / "initramfs", host.root / "initramfs-guest")


def kernel_parameters(name):
    return f"{KERNEL_PARAMETERS} no_timer_check guest={name}"


class Guest:
    """One verifier, which moves between hosts. `console(host)` is the file with all that it has printed there."""

    def __init__(self, name, hosts, console):
        self.name, self._hosts, self._console = name, hosts, console
        self._starts = {host: 0 for host in hosts}

    def _output(self, host):
        path = self._console(host)
        output = path.read_text(errors="replace") if path.exists() else ""
        assert not (failures := re.findall("verifier: failed.*", output)), f"{self.name} on {host.name}: {failures}"
        return output

    def _numbers(self, host, pattern):
        return [int(number) for number in re.findall(f"verifier: {pattern}", self._output(host))]

    def _written_on(self, host):
        return max(self._numbers(host, r"wrote (\d+) of"), default=0)

    def written(self):
        """The number of records whose writes were acknowledged."""
        return max(map(self._written_on, self._hosts))

    def _wait(self, what, condition):
        return wait_until(f"{self.name} {what}", condition, MACHINE_TIMEOUT)

    def _found(self, host):
        return self._numbers(host, r"found (\d+) records")

    def start(self, host, action):
        """The action starts the guest. It must find all that it has written before."""
        written = self.written()
        action()
        found = self._wait(f"starts on {host.name}", lambda: self._found(host)[self._starts[host] :])
        self._starts[host] += 1
        assert found[0] >= written
        self.wait_for_progress(host)

    def wait_for_progress(self, host):
        """It must not have restarted. Each step verifies 16 records, so it verifies all of them meanwhile."""
        target = self.written() * 16 // 15 + 10
        self._wait(f"writes on {host.name}", lambda: self._written_on(host) > target)
        assert {each: len(self._found(each)) for each in self._hosts} == self._starts

    def size(self, host):
        return self._numbers(host, r"wrote \d+ of (\d+) bytes")[-1]

    def wait_for_size(self, host, least):
        self._wait(f"sees {least} bytes", lambda: self.size(host) >= least)
        self.wait_for_progress(host)

    def wait_for_end(self, host):
        """Its last writes must have succeeded."""
        self._wait("ends", lambda: self.written() in self._numbers(host, r"ended with (\d+) records"))

    def _waited(self, host):
        """For how many seconds its current request has waited."""
        last = self._output(host).rpartition("verifier: wrote")[2]
        return max(map(int, re.findall(r"waits for (\d+) s", last)), default=0)

    def pause_on_full_pool(self, host, nacre, pool):
        """The pool reaches its quota. The guest must wait for more than the usual timeout of 30 s, and continue."""
        nacre("osd", "pool", "set-quota", pool, "max_bytes", 4096)
        wait_for_check(nacre, "POOL_FULL", pool)
        self._wait("waits for space", lambda: self._waited(host) > 35)
        nacre("osd", "pool", "set-quota", pool, "max_bytes", 0)
        self.wait_for_progress(host)
