"""The machine of docs/start/three-hosts.md, which uses NBD."""

import pytest
from harness.hypervisors.guests import MEMORY_MIB, Guest, install_guest_system, kernel_parameters
from harness.hypervisors.hosts import start_cluster
from harness.manual import Page

pytestmark = [pytest.mark.soak("libvirt"), pytest.mark.timeout(1800)]

HARDWARE = (
    f"-nodefaults -display none -accel tcg -m {MEMORY_MIB} -serial file:/vm.console"
    f" -kernel /vmlinuz-guest -initrd /initramfs-guest -append '{kernel_parameters('vm1')}'"
)


def test_machine_waits_for_space_and_outlives_its_host(workspace, hosts, package):
    first, second, _ = systems = start_cluster(workspace, hosts, package)
    install_guest_system(workspace, systems)
    first.sh("qemu-img create -f qcow2 debian.qcow2 64M", "qemu-io -c 'write -P 7 32M 1M' debian.qcow2")
    *_, (*preparation, qemu) = Page("start/three-hosts.md", {"-enable-kvm -m 2G": HARDWARE}).blocks("")
    first.sh(*preparation)
    second.run("qemu-io", "-r", "-f", "raw", "-c", "read -P 7 32M 1M", "nbd://127.0.0.1/rbd/vm1")

    guest = Guest("vm1", systems, lambda system: system.root / "vm.console")
    guest.start(first, lambda: first.run.spawn("qemu", "sh", "-c", qemu))
    guest.pause_on_full_pool(first, second.nacre, "rbd")
    first.cut_power()
    guest.start(second, lambda: second.run.spawn("qemu", "sh", "-c", qemu))
