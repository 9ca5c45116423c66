"""Debian with systemd and Nacre's package: in containers, and in emulated machines for what needs a kernel."""

import base64
import contextlib
import os
import re
import shlex
import shutil
import socket
import subprocess
from pathlib import Path

from .commands import Command
from .downloads import prepare
from .guest import KERNEL_PARAMETERS
from .loop_devices import unmount_at_exit
from .osd_disks import new_disk
from .processes import CommandError, wait_until
from .workspace import NACRE, TOP

PATH = "PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
# Seconds after which an emulated machine counts as hanging.
MACHINE_TIMEOUT = 600

BOOT_CONTAINER = """
hostname "$1"
mount --bind "$0" "$0" && cd "$0"
mount --bind "$2" var/lib/nacre
mount -t proc proc proc && mount -t sysfs -o ro sys sys && mount -t cgroup2 groups sys/fs/cgroup
mount -t tmpfs run run && mount --bind "$3" dev
mount -t devpts -o newinstance,ptmxmode=666 pts dev/pts
mkdir -p old && pivot_root . old && umount -l /old && mount --make-rshared /
exec env -i container=nacre /usr/bin/setpriv --bounding-set -sys_boot /sbin/init
"""
# A shutdown ends here, once all services have stopped. Its last stage is meant for a system with its own kernel.
POWER_OFF_UNIT = """[Unit]
DefaultDependencies=no
Requires=shutdown.target final.target
After=shutdown.target final.target
[Service]
Type=oneshot
ExecStart=touch /is-off
"""
DEVICES = {"null": (1, 3), "zero": (1, 5), "full": (1, 7), "random": (1, 8), "urandom": (1, 9), "tty": (5, 0)}

# Runs each line that arrives, and answers with the exit status and the output.
AGENT = """#!/bin/sh
until [ -e /dev/virtio-ports/agent ]; do sleep 0.2; done
exec <>/dev/virtio-ports/agent >&0
echo ready
while read -r line; do
  sh -c "$(echo "$line" | base64 -d)" >/run/out 2>/run/error </dev/null
  echo "$? $(base64 -w0 /run/out) $(base64 -w0 /run/error)"
done
"""
# Takes the place of systemd and udev.
BARE_INIT = f"""#!/bin/sh
export {PATH} DM_DISABLE_UDEV=1
modprobe -a virtio_console virtio_rng
ip link set lo up
until [ -e /dev/vport?p1 ]; do sleep 0.2; done
mkdir -p /dev/virtio-ports
ln -sf /dev/vport?p1 /dev/virtio-ports/agent
exec agent
"""
AGENT_UNIT = "[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=/usr/local/sbin/agent\n"


def build_package(workspace, program=NACRE):
    """Packages a program with the tools of the sources that it was built from."""
    directory = workspace / workspace.unused_name("package")
    directory.mkdir()
    sources = TOP if program == NACRE else next(path for path in program.parents if (path / "tools/package").exists())
    tool = Command(workspace, sources / "tools/package", env={"NACRE": program, "DPKG_DEB_COMPRESSOR_LEVEL": 1})
    # A debug build needs minutes to generate the man pages and the shell completion.
    assert tool.spawn("package", directory).wait(MACHINE_TIMEOUT) == 0
    return next(directory.glob("nacre_*.deb"))


def new_root(workspace, name, package, base="prepare-debian"):
    """A writable view of the Debian that the script `base` caches, with the package installed."""
    stem = workspace.unused_name(name)
    root, upper, work = (workspace / f"{stem}.{part}" for part in ("root", "upper", "work"))
    for directory in root, upper, work:
        directory.mkdir()
    run = Command(workspace)
    run("mount", "-t", "overlay", "-o", f"lowerdir={prepare(base)},upperdir={upper},workdir={work}", "overlay", root)
    unmount_at_exit(workspace, root)
    # A debug build needs the libraries of the toolchain.
    for library in re.findall(r"/\S*/swift/\S+", run("ldd", NACRE)):
        (root / library[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(library, root / library[1:])
    shutil.copy(package, root / "nacre.deb")
    run("chroot", root, "env", "-i", PATH, "dpkg", "--force-depends", "-i", "/nacre.deb")
    (root / "nacre.deb").unlink()
    (root / "etc/hostname").write_text(f"{name}\n")
    (root / "etc/default/nacre").write_text("NACRE_UP_OPTIONS=--journal-size 64M --busy-poll 0\n")
    return root


class System:
    """The commands of a running system. `run` executes a program there, as root."""

    run = None
    base = "prepare-debian"

    @property
    def nacre(self):
        return self.run.extended("nacre")

    @property
    def systemctl(self):
        return self.run.extended("systemctl")

    def sh(self, *lines):
        """Runs each in a shell of its own."""
        return "".join(self.run("sh", "-ec", line) for line in lines)

    def invite(self):
        return self.nacre.json("auth", "invite")["token"]

    def set_up(self, *options):
        self.nacre("up", "--setup", "--journal-size", "64M", *options)
        self.systemctl("enable", "--now", "nacre")

    def join(self, other, *options):
        self.set_up("--join", other.invite(), *options)

    def processes(self):
        """The process of each running service of Nacre."""
        units = self.systemctl.lines("list-units", "--plain", "--no-legend", "--state=running", "nacre*.service")
        names = [line.split()[0] for line in units]
        pids = {name.removesuffix(".service"): self.systemctl("show", "-P", "MainPID", name).strip() for name in names}
        # A service may have ended since it was listed.
        return {name: pid for name, pid in pids.items() if pid != "0"}

    def disks(self):
        return {disk["osd"]: disk for disk in self.nacre.json("disk", "ls")}

    def only_osd(self):
        (osd,) = (osd for osd, disk in self.disks().items() if disk["host"] == self.name)
        return osd

    def wait_until_healthy(self):
        def is_healthy():
            health, *details = self.nacre.lines("health", "detail")
            if health != "HEALTH_OK":
                raise CommandError(health, *details)
            states = [state["state_name"] for state in self.nacre.json("status")["pgmap"]["pgs_by_state"]]
            return states == ["active+clean"]

        wait_until("the cluster is healthy", is_healthy, MACHINE_TIMEOUT)


class Container(System):
    """A newly installed system in the network namespace of a `Host`. `plugged` has its loop devices by name."""

    def __init__(self, workspace, host, package):
        self.workspace, self.host, self.name, self.address = workspace, host, host.name, host.address
        self.root = new_root(workspace, host.name, package, self.base)
        # An overlay does not suit the stores.
        self.data, self.devices = self.root.with_suffix(".data"), self.root.with_suffix(".dev")
        self.plugged = {}
        Command(workspace, "cp", "-a")(self.root / "var/lib/nacre", self.data)
        for directory in "pts", "shm":
            (self.devices / directory).mkdir(parents=True)
        (self.devices / "ptmx").symlink_to("pts/ptmx")
        for name, number in DEVICES.items():
            os.mknod(self.devices / name, 0o20000, os.makedev(*number))
            (self.devices / name).chmod(0o666)
        groups = next(path for path in map(Path, ("/sys/fs/cgroup/unified", "/sys/fs/cgroup")) if path.exists())
        self.group = groups / f"{workspace.path.name}-{self.root.stem}"
        self.group.mkdir()
        workspace.callback(self._save_journal)
        workspace.callback(self._remove_group)
        self.boot()

    def _save_journal(self):
        if self.workspace.keeps_logs:
            journal = self.workspace.attempt("journalctl", "--directory", self.root / "var/log/journal", text=False)
            (self.workspace.logs / f"{self.root.stem}.journal.log").write_bytes(journal.stdout)

    def _remove_group(self):
        def is_removed():
            with contextlib.suppress(OSError):
                for directory, _, _ in os.walk(self.group, topdown=False):
                    os.rmdir(directory)
            return not self.group.exists()

        wait_until("the container has ended", is_removed)

    def boot(self):
        enter = ("sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', self.group)
        spaces = ("unshare", "--fork", "--pid", "--mount", "--uts", "--ipc", "--cgroup", "--kill-child")
        script = ("sh", "-ec", BOOT_CONTAINER, self.root, self.name, self.data, self.devices)
        self.process = self.workspace.spawn(self.name, *enter, *self.host.run.words, *spaces, *script)
        init = wait_until("the container starts", self._init)
        self.run = Command(self.workspace, "nsenter", "--all", "--target", init, "env", "-i", PATH)
        self.socket = f"/proc/{init}/root/run/nacre/nbd.sock"
        wait_until("systemd runs", lambda: self.run.succeeds("test", "-S", "/run/systemd/private"))

    def _init(self):
        """The pid of the container's first process. Until `unshare` runs, the children are other programs."""
        process = Path(f"/proc/{self.process.child.pid}")
        is_unshare = (process / "cmdline").read_text().startswith("unshare\0--fork\0")
        return is_unshare and (process / "task" / process.name / "children").read_text().strip()

    def begin_power_off(self):
        (self.root / "etc/systemd/system/systemd-poweroff.service").write_text(POWER_OFF_UNIT)
        self.systemctl("daemon-reload")
        self.systemctl("start", "--no-block", "--job-mode=replace-irreversibly", "poweroff.target")

    def wait_for_power_off(self):
        wait_until(f"{self.name} has shut down", (self.root / "is-off").exists, MACHINE_TIMEOUT)
        (self.root / "is-off").unlink()
        self.cut_power()

    def cut_power(self):
        self.process.kill()
        self._remove_group()
        self.group.mkdir()

    def plug(self, device, name):
        """Makes a block device of this machine available as /dev/NAME."""
        (self.devices / name).unlink(missing_ok=True)
        os.mknod(self.devices / name, 0o60600, os.stat(device.path).st_rdev)
        self.plugged[name] = device
        return f"/dev/{name}"

    def plug_new(self, name, size="1G"):
        device = new_disk(self.workspace, self.workspace.unused_name(f"{self.name}.{name}"), size)
        self.plug(device, name)
        return device

    def pull(self, name):
        (self.devices / name).unlink()
        del self.plugged[name]

    def confirm(self, line):
        """Runs a command at a terminal. It must ask, and gets a yes."""
        keyboard, terminal = os.openpty()
        for descriptor in keyboard, terminal:
            self.workspace.callback(os.close, descriptor)
        process = self.run.spawn("terminal", "sh", "-ec", line, stdin=terminal)
        process.wait_for_output("type yes")
        os.write(keyboard, b"yes\n")
        assert process.wait() == 0, process.output

    def install(self, package):
        shutil.copy(package, self.root / "nacre.deb")
        self.run("dpkg", "--force-depends", "--force-confold", "-i", "/nacre.deb")


class Machine(System):
    """A system in QEMU, with NVMe drives. The machines of a test share a network inside the namespace `switch`."""

    init = "/sbin/init"
    network = "socket,mcast=230.0.0.1:1234,localaddr=127.0.0.1"

    def __init__(self, workspace, switch, number, package, drives):
        self.workspace, self.switch, self.number = workspace, switch, number
        self.name, self.address = f"host{number}", f"10.77.1.{number}"
        self.drives = [workspace / f"{self.name}.drive{index}" for index in range(drives)]
        self.run = Command(self)
        self.root = new_root(workspace, self.name, package, self.base)
        network = f"[Match]\nType=ether\n[Network]\nAddress={self.address}/24\nLinkLocalAddressing=no\n"
        (self.root / "etc/systemd/network/cluster.network").write_text(network)
        (self.root / "etc/systemd/system/agent.service").write_text(AGENT_UNIT)
        for name, script in ("agent", AGENT), ("bare-init", BARE_INIT):
            (self.root / "usr/local/sbin" / name).write_text(script)
            (self.root / "usr/local/sbin" / name).chmod(0o755)
        run = Command(workspace)
        run("chroot", self.root, "systemctl", "enable", "systemd-networkd")
        run("chroot", self.root, "systemctl", "add-wants", "sysinit.target", "agent.service")
        self._customise()
        self.system_disk = workspace / f"{self.name}.system"
        run("mkfs.ext4", "-q", "-d", self.root, self.system_disk, "3G")
        for drive in self.drives:
            run("truncate", "--size=700M", drive)

    def _customise(self):
        """Changes `root` before it becomes the system's disk."""

    def power_on(self):
        agent = self.workspace / f"{self.name}.agent"
        agent.unlink(missing_ok=True)
        self.listener = self.workspace.enter_context(socket.create_server(str(agent), family=socket.AF_UNIX))
        (kernel,), (initrd,) = self.root.glob("boot/vmlinuz-*"), self.root.glob("boot/initrd.img-*")
        options = f"""-nographic -no-reboot -accel tcg -cpu Westmere -m 1536 -kernel {kernel} -initrd {initrd}
            -drive file={self.system_disk},format=raw,if=virtio -device virtio-rng -device virtio-serial
            -chardev socket,id=agent,path={agent} -device virtserialport,chardev=agent,name=agent
            -netdev {self.network},id=net
            -device virtio-net,netdev=net,mac=52:54:00:00:00:0{self.number}"""
        for index, drive in enumerate(self.drives):
            options += f" -drive file={drive},format=raw,if=none,id=d{index} -device nvme,drive=d{index}"
            options += f",serial={drive.name}"
        parameters = f"{KERNEL_PARAMETERS} root=/dev/vda rw no_timer_check init={self.init}"
        self.process = self.switch.spawn(self.name, "qemu-system-x86_64", *options.split(), "-append", parameters)

    def wait_for_boot(self):
        self.listener.settimeout(MACHINE_TIMEOUT)
        connection = self.workspace.enter_context(self.listener.accept()[0])
        connection.settimeout(MACHINE_TIMEOUT)
        self.agent = connection.makefile("rw")
        assert self.agent.readline() == "ready\n"
        self._wait_for_services()

    def _wait_for_services(self):
        # Without the pause, polling takes half of the machine's only processor.
        script = "systemctl is-active multi-user.target || { sleep 5; systemctl list-jobs; exit 1; }"
        wait_until("the boot ends", lambda: self.sh(script), MACHINE_TIMEOUT)

    def cut_power(self):
        self.process.kill()

    def device(self, drive):
        """The name that udev gives to a drive. The kernel's names change from boot to boot."""
        return f"/dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_{drive.name}"

    def attempt(self, *command, env=None, text=True):
        """Lets a `Command` run programs in the machine."""
        words = [str(word) for word in command]
        print(base64.b64encode(f"{PATH} {shlex.join(words)}".encode()).decode(), file=self.agent, flush=True)
        status, *outputs = self.agent.readline().rstrip("\n").split(" ")
        return subprocess.CompletedProcess(words, int(status), *(base64.b64decode(each).decode() for each in outputs))


class BareMachine(Machine):
    """A machine without systemd and udev, which take most of the time under emulation."""

    init = "/usr/local/sbin/bare-init"
    data = "/root/data"

    def _wait_for_services(self):
        """There are none."""

    def up(self, *options):
        """Starts `nacre up`, and waits until it is ready."""
        command = f"nacre up --data {self.data} --journal-size 64M --busy-poll 0 {shlex.join(options)}"
        wait = "tail --pid=$! -n +1 -f /run/up.log | grep -qx ready || { cat /run/up.log; exit 1; }"
        self.sh(f": >/run/up.log; {command} >/run/up.log 2>&1 & {wait}")
