"""Domains of libvirt, as docs/start/libvirt.md describes them."""

import uuid

from ..manual import Page
from ..processes import CommandError
from .guests import MEMORY_MIB, Guest, install_guest_system, kernel_parameters
from .hosts import addresses

DOMAIN = """
<domain type='qemu'>
  <name>{name}</name>
  <uuid>{uuid}</uuid>
  <memory unit='MiB'>{memory}</memory>
  <os>
    <type arch='x86_64' machine='pc'>hvm</type>
    <kernel>/vmlinuz-guest</kernel><initrd>/initramfs-guest</initrd><cmdline>{parameters}</cmdline>
  </os>
  <features><acpi/></features>
  <on_reboot>destroy</on_reboot>
  <devices>
    {disk}
    <serial type='file'><source path='/var/log/{name}.console' append='on'/></serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>"""
# A container can neither make namespaces with devices nor set the attributes that remember a file's owner.
QEMU_CONF = "namespaces = []\nremember_owner = 0\ncgroup_controllers = []\nstdio_handler = 'file'\n"


def prepare_hosts(workspace, systems):
    """Lets the hosts run guests, and reach each other with ssh."""
    install_guest_system(workspace, systems)
    first = systems[0]
    first.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "/root/key")
    private, public = (first.run("cat", path) for path in ("/root/key", "/root/key.pub"))
    names = "".join(f"{system.address} {system.name}\n" for system in systems)
    for system in systems:
        system.write("/etc/hosts", f"127.0.0.1 localhost\n{names}")
        system.write("/etc/libvirt/qemu.conf", QEMU_CONF)
        system.write("/root/.ssh/config", "StrictHostKeyChecking accept-new\n")
        system.write("/root/.ssh/authorized_keys", public)
        system.write("/root/.ssh/id_ed25519", private)
        system.run("chmod", "600", "/root/.ssh/id_ed25519")
        system.systemctl("restart", "libvirtd")


def define_secret(system, values=None):
    page = Page("start/libvirt.md", values)
    system.write("/secret.xml", page.file("The key", "<secret>"))
    system.sh(*page.blocks("The key")[1])


class Domain(Guest):
    """A guest whose disk is the image of its name. `host` is where it runs."""

    def __init__(self, name, systems):
        super().__init__(name, systems, lambda system: system.root / f"var/log/{name}.console")
        self.values = {"vm1": name, **addresses(systems)}

    def page(self, values=None):
        return Page("start/libvirt.md", self.values | (values or {}))

    def define(self, values=None):
        """Defines it on all hosts."""
        disk = self.page(values).file("A disk", "<disk")
        identity = uuid.uuid5(uuid.NAMESPACE_DNS, self.name)
        parameters = kernel_parameters(self.name)
        xml = DOMAIN.format(name=self.name, uuid=identity, memory=MEMORY_MIB, parameters=parameters, disk=disk)
        for system in self._hosts:
            system.write(f"/{self.name}.xml", xml)
            system.sh(self.page().line("A disk", "virsh define"))

    def start_on(self, system):
        self.start(system, lambda: system.sh(self.page().line("Operation", "virsh start")))
        self.host = system

    def migrate(self, target):
        try:
            self.host.sh(self.page({"host2": target.name}).line("Operation", "virsh migrate"))
        except CommandError as error:
            error.add_note(target.run("tail", "-n", "40", f"/var/log/libvirt/qemu/{self.name}.log"))
            raise
        assert self.host.run("virsh", "domstate", self.name).strip() == "shut off"
        self.host = target
        self.wait_for_progress(target)

    def shut_down(self):
        self.host.run("virsh", "shutdown", self.name)
        self.wait_for_end(self.host)
        self._wait("is off", lambda: self.host.run("virsh", "domstate", self.name).strip() == "shut off")
