"""Debian 13 with the hypervisors: as containers, and as emulated machines for what needs the kernel's rbd driver."""

import base64
import shlex

from ..commands import Command
from ..debian import BareMachine, Container
from ..installation import create_cluster
from ..manual import Page

POOL = "vms"
KEYRING = "ceph.client.vms.keyring"


class Hypervisor(Container):
    base = "prepare-hypervisor"

    def write(self, path, text):
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)


class KernelHost(BareMachine):
    """A client of the cluster on `hosts`, with udev. Its console is the output of `process`."""

    base = "prepare-hypervisor"

    def __init__(self, workspace, hosts, number, package):
        switch, tap = Command(workspace, "ip", "netns", "exec", hosts.switch_namespace), f"tap{number}"
        switch("ip", "tuntap", "add", tap, "mode", "tap")
        switch("ip", "link", "set", tap, "master", "br0", "up")
        self.network = f"tap,ifname={tap},script=no,downscript=no"
        super().__init__(workspace, switch, number, package, drives=0)

    def _wait_for_services(self):
        self.sh(
            f"""hostname {self.name}
            modprobe -a virtio_net rbd
            ip address add {self.address}/24 dev "$(ls /sys/class/net | grep ^e)"
            ip link set "$(ls /sys/class/net | grep ^e)" up
            mount -t cgroup2 groups /sys/fs/cgroup
            /usr/lib/systemd/systemd-udevd --daemon"""
        )

    def write(self, path, text):
        path, encoded = shlex.quote(path), base64.b64encode(text.encode()).decode()
        self.sh(f'mkdir -p "$(dirname {path})"; echo {encoded} | base64 -d >{path}')

    def check_kernel(self):
        assert "WARNING" not in self.run("dmesg")


def boot(machines):
    for machine in machines:
        machine.power_on()
    for machine in machines:
        machine.wait_for_boot()


def addresses(systems):
    """The values for the addresses in the manual's examples."""
    return {f"10.0.0.{number}": system.address for number, system in enumerate(systems, 1)}


def create_pool(system):
    """Follows docs/start/three-hosts.md, and returns the keyring."""
    (lines,) = Page("start/three-hosts.md").blocks("Hypervisors")
    system.sh(*lines)
    return system.run("cat", KEYRING)


def start_cluster(workspace, hosts, package, kind=Hypervisor):
    systems = [kind(workspace, host, package) for host in hosts]
    for system in systems:
        system.plug_new("sdb", "2G")
    create_cluster(systems)
    return systems
