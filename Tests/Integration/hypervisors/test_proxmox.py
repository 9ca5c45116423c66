"""Proxmox's storage plugin, set up as docs/start/proxmox.md says. The tests make the calls that `qm` makes."""

import contextlib
import json
import shutil
from pathlib import Path

import pytest
from harness.disks import MIB
from harness.hypervisors.guests import MEMORY_MIB, Guest, build_verifier, install_guest_system, kernel_parameters
from harness.hypervisors.hosts import KEYRING, POOL, KernelHost, addresses, boot, create_pool, start_cluster
from harness.manual import Page
from harness.processes import wait_until
from harness.qemu import QEMU, Monitor
from harness.workspace import TOP

pytestmark = [pytest.mark.proxmox, pytest.mark.timeout(3600)]

VOLUME = "vm-300-disk-0"


@pytest.fixture
def install_plugin(pytestconfig):
    """A function that installs the plugin in a system's root, and the stand-in for `pvesm`."""
    sources = Path(pytestconfig.getoption("proxmox")) / "src"

    def install(root):
        shutil.copytree(sources / "PVE", root / "usr/share/perl5/PVE")
        shutil.copy(sources / "udev-rbd/50-rbd-pve.rules", root / "etc/udev/rules.d")
        namer = sources / "udev-rbd/ceph-rbdnamer-pve"
        for program, path in (namer, namer.name), (TOP / "Tests/Conformance/lib/proxmox.pl", "../local/sbin/pvesm"):
            Path(shutil.copy(program, root / "usr/libexec" / path)).chmod(0o755)
        (root / "etc/pve/priv").mkdir(parents=True)

    return install


def add_storage(nodes, systems, options=""):
    """Proxmox would share /etc/pve between the nodes."""
    keyring = create_pool(systems[0])
    for node in nodes:
        node.write(f"/{KEYRING}", keyring)
        node.sh(f"{Page('start/proxmox.md', addresses(systems)).line('', 'pvesm add')} {options}")
        assert not node.run.succeeds("test", "-e", "/etc/ceph/ceph.conf")


def activate(node):
    """Returns the options for QEMU. The plugin may print remarks before them."""
    return json.loads(node.run.lines("pvesm", "activate", VOLUME)[-1])


class Machine(Guest):
    """A guest in QEMU, with the disk that the plugin describes."""

    def __init__(self, nodes):
        super().__init__("vm300", nodes, lambda node: node.root / "vm.console")
        self.processes = {}

    def ask(self, node, command, **arguments):
        with contextlib.closing(Monitor(node.root / "vm.qmp")) as monitor:
            return monitor(command, **arguments)

    def launch(self, node, *options):
        file = activate(node) | {"cache": {"direct": True}}
        disk = {"driver": "raw", "node-name": "disk", "cache": {"direct": True}, "file": file}
        self.processes[node] = node.run.spawn(
            "qemu",
            *QEMU,
            *("-accel", "tcg", "-m", MEMORY_MIB, "-no-reboot", "-qmp", "unix:/vm.qmp,server=on,wait=off"),
            *("-kernel", "/vmlinuz-guest", "-initrd", "/initramfs-guest", "-append", kernel_parameters(self.name)),
            *("-chardev", "file,id=console,path=/vm.console,append=on", "-serial", "chardev:console"),
            *("-blockdev", json.dumps(disk), "-device", "virtio-blk-pci,drive=disk", *options),
        )
        self.ask(node, "query-status")

    def migrate(self, source, target):
        channel = f"tcp:{target.address}:60000"
        self.launch(target, "-incoming", channel)
        self.ask(source, "migrate", uri=channel)
        wait_until("the migration is complete", lambda: self.ask(source, "query-migrate").get("status") == "completed")
        self.wait_for_progress(target)
        self.ask(source, "quit")
        assert self.processes[source].wait() == 0
        source.run("pvesm", "deactivate", VOLUME)
        self.wait_for_progress(target)

    def grow(self, node, size):
        node.run("pvesm", "resize", VOLUME, size)
        self.ask(node, "block_resize", **{"node-name": "disk", "size": size})

    def shut_down(self, node):
        self.ask(node, "system_powerdown")
        self.wait_for_end(node)
        assert self.processes[node].wait() == 0


class DeviceUser(Guest):
    """The verifier on a mapped device. An emulated node is too slow for a machine of its own."""

    def __init__(self, nodes):
        super().__init__("vm300", nodes, lambda node: node.process.log)
        self.pids = {}

    def _activate(self, node):
        return activate(node)["filename"]

    def _run(self, node, device):
        self.pids[node] = int(node.sh(f"/verifier {device} {self.name} >/dev/console 2>&1 & echo $!"))

    def launch(self, node):
        self._run(node, self._activate(node))

    def migrate(self, source, target):
        """As in a live migration, both nodes have the disk mapped while each of them writes."""
        device = self._activate(target)
        self.wait_for_progress(source)
        self.shut_down(source)
        self.start(target, lambda: self._run(target, device))
        source.run("pvesm", "deactivate", VOLUME)
        assert not source.run.succeeds("test", "-e", device)
        self.wait_for_progress(target)

    def grow(self, node, size):
        node.run("pvesm", "resize", VOLUME, size)

    def shut_down(self, node):
        node.run("kill", self.pids[node])
        self.wait_for_end(node)


def use_disk(guest, first, second, nacre):
    """The guest migrates, grows, waits for space, and outlives the first node."""
    first.run("pvesm", "alloc", VOLUME, 64 * MIB)
    guest.start(first, lambda: guest.launch(first))
    guest.migrate(first, second)
    guest.migrate(second, first)
    assert guest.size(first) == 64 * MIB
    guest.grow(first, 96 * MIB)
    guest.wait_for_size(first, 96 * MIB)
    guest.pause_on_full_pool(first, nacre, POOL)

    assert not nacre.json("osd", "blocklist", "ls")
    first.cut_power()
    guest.start(second, lambda: guest.launch(second))
    assert nacre.json("osd", "blocklist", "ls")
    assert guest.size(second) == 96 * MIB
    guest.shut_down(second)
    second.run("pvesm", "free", VOLUME)
    assert nacre("rbd", "ls", POOL) == ""


def test_librbd(workspace, hosts, package, install_plugin):
    first, second, third = systems = start_cluster(workspace, hosts, package)
    nodes = first, second
    install_guest_system(workspace, nodes)
    for node in nodes:
        install_plugin(node.root)
    add_storage(nodes, systems)
    assert first.run.lines("pvesm", "check-volumes")[-1] == "ok remove"
    use_disk(Machine(nodes), first, second, third.nacre)


def test_krbd(workspace, hosts, package, install_plugin):
    class Node(KernelHost):
        def _customise(self):
            super()._customise()
            install_plugin(self.root)
            shutil.copy(build_verifier(workspace), self.root)

    systems = start_cluster(workspace, hosts, package)
    first, second = nodes = [Node(workspace, hosts, number, package) for number in (4, 5)]
    boot(nodes)
    add_storage(nodes, systems, "--krbd 1")
    assert second.run.lines("pvesm", "check-devices")[-1] == "ok remove"
    use_disk(DeviceUser(nodes), first, second, systems[0].nacre)
    second.check_kernel()
