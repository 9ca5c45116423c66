"""Linux as a host for NVMe over TCP, in an emulated machine."""

import contextlib
import json
import re
import socket
import types
from typing import NamedTuple

from .commands import Command
from .downloads import prepare
from .guest import GUEST_TIMEOUT, GuestSystem, run_in_shell
from .nvme import host_nqn
from .processes import wait_until

HOST = host_nqn(1)
RELEASES = {"6.1": "", "6.12": "trixie"}

SCRIPT = """
ip route add default via 10.0.2.2
for module in configfs loop tls nvme-keyring nvme-auth nvme-core nvme-fabrics nvme-tcp nvmet nvmet-tcp; do
    [ ! -e /lib/modules/$module.ko ] || insmod /lib/modules/$module.ko
done
mount -t configfs config /sys/kernel/config
ln -s /proc/self/fd /dev/fd
root=/
if [ -e /dev/vda ]; then
    root=/mnt
    mount /dev/vda /mnt
    for directory in dev proc sys; do mount --rbind /$directory /mnt/$directory; done
    mkdir /mnt/initramfs
    mount --bind / /mnt/initramfs
fi
mkdir -p $root/etc/nvme $root/etc/systemd/system $root/stubs
touch $root/etc/nvme/discovery.conf
# The modules are loaded, and neither systemd nor udev runs.
for name in modprobe systemctl udevadm; do echo '#!/bin/sh' >$root/stubs/$name; done
chmod +x $root/stubs/*
export PATH=/stubs:$PATH
echo {host} >$root/etc/nvme/hostnqn
echo {host} | cut -d : -f 3 >$root/etc/nvme/hostid
dmesg -c >/dev/null
socat -t {timeout} TCP-LISTEN:7000,fork "EXEC:chroot $root /bin/sh,stderr" &
until netstat -ltn | grep -q LISTEN; do sleep 0.1; done
echo "guest: listens"
wait
"""

# It starts no programs, which are slow in an emulator.
LIST_PATHS = """
cd /sys/class/nvme
for path in */nvme*n1; do
    controller=${path%/*}
    read address <$controller/address && read state <$controller/state && read ana <$path/ana_state &&
        read _ _ _ _ writes _ <$path/stat && echo $controller $address $state $ana $writes || true
done
"""

# All that the kernel may say about disks while nothing fails.
ABOUT_DISKS = r"(?i)nvme|ext4|jbd2|I/O|WARNING|BUG|Oops"
ROUTINE = (
    r"new ctrl: |creating \d+ I/O queues|mapped [\d/]+ default|Removing ctrl|rescanning namespaces|capacity change"
    r"|mounted filesystem|unmounting filesystem|resiz(ing|ed) filesystem|will reconnect forever"
)
FIO = (
    "fio --name=load --thread --filename=/mnt/load --size=8M --ioengine=libaio --iodepth=8 --direct=1 --rw=randwrite"
    " --verify=xxhash --verify_fatal=1 --clocksource=clock_gettime"
)


class KernelPath(NamedTuple):
    controller: str
    state: str
    ana_state: str
    writes: int


def start_gateway_for_guests(cluster):
    """Returns its address. Guests reach this machine's loopback as 10.0.2.2."""
    address = cluster.workspace.address()
    public = address.replace("127.0.0.1", "10.0.2.2")
    cluster.start_gateway("nvme", "--nvme-listen", address, "--nvme-public-addr", public, "--allow-remote")
    return address


def download_guests():
    """For tests that start guests in a network namespace, which cannot reach Debian's archive."""
    for release in RELEASES.values():
        prepare("prepare-guest", release)
    prepare("prepare-nvme-tools")


class NVMeGuest:
    """A machine with the nvme-cli of its kernel's release. `target` is the address of its port 4420."""

    def __init__(self, workspace, kernel, has_tools=False, fill=None):
        """`has_tools` gives Linux 6.1 Debian 13's programs too. `fill` adds files to the directory that it gets."""
        system, disk = GuestSystem(workspace, RELEASES[kernel]), ()
        system.add_program("socat")
        if has_tools or RELEASES[kernel]:
            disk = ("-drive", f"file={prepare('prepare-nvme-tools')},format=raw,if=virtio,snapshot=on")
        else:
            for program in "/usr/sbin/nvme", "fio":
                system.add_program(program)
        if fill:
            fill(system.files)
        self.kernel, self._shell, self.target = kernel, workspace.address(), workspace.address()
        forwards = f",hostfwd=tcp:{self._shell}-:7000,hostfwd=tcp:{self.target}-:4420"
        script = SCRIPT.format(host=HOST, timeout=GUEST_TIMEOUT)
        guest = system.boot(Command(workspace), "guest", script, *disk, network=forwards)
        guest.wait_for("listens")

    def sh(self, script):
        __tracebackhide__ = True
        with socket.create_connection(self._shell.split(":")) as shell:
            return run_in_shell(shell, script)

    def fails(self, script):
        """Requires a failure, and returns the output."""
        return self.sh(f"if ({script}); then exit 1; fi")

    def disk(self, subsystem):
        """Waits for the block device of a subsystem."""
        script = f"""
            name=$(grep -lxF {subsystem} /sys/block/nvme*/device/subsysnqn | grep -oE 'nvme[0-9]+n1')
            : </dev/$name
            echo /dev/$name
        """
        return wait_until("the disk appears", lambda: self.sh(script))

    def run_setup(self, script):
        """Runs what `rbd attachment add` or `nvme setup` has printed."""
        # Busybox's shell prefers its own programs to those in PATH.
        return self.sh(f"modprobe() {{ :; }}\n{script}")

    def paths(self):
        """The controllers that have a disk, by their gateway's IP address."""
        found = re.findall(r"(nvme\d+) traddr=([^,]+)\S+ (\w+) (\S+) (\d+)", self.sh(LIST_PATHS))
        return {address: KernelPath(name, state, ana, int(writes)) for name, address, state, ana, writes in found}

    def wait_for_paths(self, count):
        wait_until(
            f"{count} paths are live", lambda: [each.state for each in self.paths().values()] == ["live"] * count
        )

    def wait_for_writes(self, count=50):
        def total():
            return sum(path.writes for path in self.paths().values())

        goal = total() + count
        wait_until("the guest writes", lambda: total() >= goal)

    @contextlib.contextmanager
    def load(self, disk):
        """fio writes and verifies on a new ext4 during the block. The result gets its longest wait in seconds."""
        self.sh(f"""
            mkfs.ext4 -qF {disk}
            mount -t ext4 {disk} /mnt
            rm -f /tmp/fio.*
            {FIO} --bs=20k --time_based --runtime=1h --verify_backlog=32 --thinktime=50ms --thinktime_blocks=8 \\
                --output-format=json --output=/tmp/fio.json >/tmp/fio.log 2>&1 &
            echo $! >/tmp/fio.pid
            until [ -s /mnt/load ]; do kill -0 $!; sleep 1; done
        """)
        self.wait_for_writes()
        result = types.SimpleNamespace()
        yield result
        self.wait_for_writes()
        self.sh("pid=$(cat /tmp/fio.pid); kill -INT $pid; while [ -e /proc/$pid ]; do sleep 1; done")
        output = self.sh("cat /tmp/fio.json")
        (job,) = json.loads(output[output.index("{") :])["jobs"]
        assert job["error"] == 0 and job["read"]["total_ios"] > 0 and "verify" not in self.sh("cat /tmp/fio.log")
        result.pause = max(job[kind]["lat_ns"]["max"] for kind in ("read", "write")) / 1e9
        print(f"the longest request took {result.pause:.2f} s")
        self.sh(f"umount /mnt; e2fsck -fn {disk}")

    def disconnect(self):
        """Requires a clean log. Linux may cancel a Keep Alive command of its own while it disconnects."""
        self.assert_clean_log()
        self.sh("nvme disconnect-all")
        self.assert_clean_log("keep_?alive")

    def assert_clean_log(self, *expected):
        """Checks the kernel's messages since the last call. The arguments are patterns."""
        __tracebackhide__ = True
        log, allowed = self.sh("dmesg -c"), "|".join((ROUTINE, *expected))
        print(log)
        assert not [line for line in log.splitlines() if re.search(ABOUT_DISKS, line) and not re.search(allowed, line)]
