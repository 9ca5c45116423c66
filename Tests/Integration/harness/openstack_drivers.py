"""The process behind ceph/test_openstack.py: it calls OpenStack's drivers as their services do.

usage: openstack_drivers.py CEPH_CONF SCENARIO

Cinder and Nova declare options of the same names, so a scenario imports only one of them.
"""

import io
import os
import subprocess
import sys
import uuid
from types import SimpleNamespace

import rados
import rbd
from oslo_config import cfg

CEPH_CONF = sys.argv[1]
MIB, GIB = 1 << 20, 1 << 30
GOLD = 0x47


def step(text):
    print(text, flush=True)


def images(pool, user):
    """The names of a pool's images, also of those in the trash."""
    with rados.Rados(conffile=CEPH_CONF, rados_id=user) as cluster, cluster.open_ioctx(pool) as pool_io:
        return sorted(rbd.RBD().list(pool_io) + [each["name"] for each in rbd.RBD().trash_list(pool_io)])


def assert_empty(pool, user):
    assert images(pool, user) == []
    with rados.Rados(conffile=CEPH_CONF, rados_id=user) as cluster, cluster.open_ioctx(pool) as pool_io:
        left = [each.key for each in pool_io.list_objects() if each.key.startswith(("rbd_header.", "rbd_id."))]
    assert left == []


class Disk:
    """What libvirt gives QEMU: the hosts and ports of the monitors, and a key. No configuration file names monitors."""

    def __init__(self, name, hosts, ports, user):
        monitors = r"\;".join(rf"{host}\:{port}" for host, port in zip(hosts, ports, strict=True))
        with open(CEPH_CONF) as source, open("qemu.conf", "w") as target:
            target.writelines(line for line in source if "mon_host" not in line and "mon host" not in line)
        self.uri = f"rbd:{name}:id={user}:mon_host={monitors}:conf={os.path.abspath('qemu.conf')}"

    def run(self, *commands):
        options = [word for command in commands for word in ("-c", command)]
        subprocess.run(["qemu-io", "-f", "raw", *options, self.uri], check=True, timeout=100, stdout=subprocess.DEVNULL)

    def assert_size(self, size):
        output = subprocess.check_output(["qemu-img", "info", "-f", "raw", self.uri], text=True, timeout=100)
        assert f"({size} bytes)" in output, output


class Machine:
    """A QEMU that keeps its disk open."""

    def __init__(self, disk):
        command = ["timeout", "--foreground", "300", "qemu-io", "-f", "raw", "-t", "none", disk.uri]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, command):
        print(command, file=self.process.stdin, flush=True)
        while "ops/sec" not in (line := self.process.stdout.readline()):
            assert line and "failed" not in line, f"{command}: {line}"

    def stop(self):
        self.process.communicate()
        assert self.process.returncode == 0


class Glance:
    def __init__(self):
        import glance_store
        from glance_store._drivers.rbd import Store

        self.conf = cfg.ConfigOpts()
        glance_store.register_opts(self.conf)
        settings = {"stores": ["rbd"], "default_store": "rbd", "rbd_store_pool": "images"}
        for name, value in (settings | {"rbd_store_user": "glance", "rbd_store_ceph_conf": CEPH_CONF}).items():
            self.conf.set_override(name, value, "glance_store")
        self.conf([], default_config_files=[])
        glance_store.create_stores(self.conf)
        self.store = Store(self.conf)
        self.store.configure()

    def location(self, url):
        from glance_store.location import get_location_from_uri

        return get_location_from_uri(url, conf=self.conf)

    def upload(self, is_size_known):
        step("Glance: upload")
        data = bytes([GOLD]) * (20 * MIB)
        url, size, *_ = self.store.add(str(uuid.uuid4()), io.BytesIO(data), len(data) * is_size_known, "sha256")
        assert size == self.store.get_size(self.location(url)) == len(data)
        assert self.download(url) == data
        return url

    def download(self, url):
        return b"".join(self.store.get(self.location(url))[0])

    def delete(self, url):
        step("Glance: delete")
        self.store.delete(self.location(url))


class Cinder:
    def __init__(self):
        from cinder import objects

        objects.register_all()
        from cinder.volume import configuration
        from cinder.volume.drivers.rbd import RBD_OPTS, RBDDriver

        cfg.CONF([], project="cinder", default_config_files=[], default_config_dirs=[])
        cfg.CONF.set_override("lock_path", os.getcwd(), "oslo_concurrency")
        backend = configuration.Configuration(RBD_OPTS, config_group="ceph")
        for name, value in {"rbd_pool": "volumes", "rbd_user": "cinder", "rbd_ceph_conf": CEPH_CONF}.items():
            cfg.CONF.set_override(name, value, "ceph")
        self.driver = RBDDriver(configuration=backend)
        self.driver.do_setup(None)
        self.driver.check_for_setup_error()

    @staticmethod
    def volume_type(is_multiattach):
        specs = {"multiattach": "<is> True"} if is_multiattach else {}
        return SimpleNamespace(extra_specs=specs, get={"qos_specs_id": None}.get)

    def volume(self, size=1, is_multiattach=False):
        """What the database has about a volume."""
        number = str(uuid.uuid4())
        fields = {"encryption_key_id": None, "use_quota": True, "provider_location": None}
        return SimpleNamespace(
            id=number, name=f"volume-{number}", size=size, volume_type=self.volume_type(is_multiattach), **fields
        )

    def snapshot(self, volume):
        snapshot = SimpleNamespace(name=f"snapshot-{uuid.uuid4()}", volume_name=volume.name, volume_size=volume.size)
        self.driver.create_snapshot(snapshot)
        return snapshot

    def attach(self, volume):
        data = self.driver.initialize_connection(volume, {})["data"]
        return Disk(data["name"], data["hosts"], data["ports"], data["auth_username"])

    def image(self, volume):
        from cinder.volume.drivers.rbd import RBDVolumeProxy

        return RBDVolumeProxy(self.driver, volume.name, read_only=True)


def volumes():
    glance, cinder = Glance(), Cinder()
    driver = cinder.driver
    url = glance.upload(is_size_known=True)

    step("Cinder: create from an image, attach")
    boot = cinder.volume()
    assert driver.clone_image(None, boot, (url, None), {"disk_format": "raw"}, None)[1]
    cinder.attach(boot).run(f"read -P {GOLD} 0 20M", "read -P 0 20M 1M", "write -P 1 4k 4k")

    step("Cinder: create, attach, snapshot and extend in use")
    volume = cinder.volume()
    driver.create_volume(volume)
    disk = cinder.attach(volume)
    machine = Machine(disk)
    machine.run("write -P 1 0 5M")
    snapshot = cinder.snapshot(volume)
    machine.run("write -P 2 0 1M")
    driver.extend_volume(volume, 2)
    volume.size = 2
    disk.assert_size(2 * GIB)

    step("Cinder: clone a snapshot, and a volume in use")
    restored, cloned = cinder.volume(2), cinder.volume(3)
    driver.create_volume_from_snapshot(restored, snapshot)
    driver.create_cloned_volume(cloned, volume)
    machine.run("write -P 3 0 1M")
    machine.stop()
    cinder.attach(restored).run("read -P 1 0 5M", "write -P 4 4k 4k", "read -P 1 8k 1M")
    cinder.attach(cloned).run("read -P 2 0 1M", "read -P 1 1M 4M")
    cinder.attach(cloned).assert_size(3 * GIB)

    step("Cinder: statistics")
    statistics = driver.get_volume_stats(refresh=True)
    assert statistics["backend_state"] == "up" and 0 < statistics["free_capacity_gb"] <= statistics["total_capacity_gb"]

    step("Cinder: revert, delete")
    before = cinder.snapshot(boot)
    cinder.attach(boot).run("write -P 5 0 8M")
    driver.revert_to_snapshot(None, boot, before)
    cinder.attach(boot).run(f"read -P {GOLD} 0 4k", "read -P 1 4k 4k", f"read -P {GOLD} 8k 8M")
    driver.delete_snapshot(before)
    driver.delete_snapshot(snapshot)
    cinder.attach(restored).run("read -P 1 8k 4M")
    for each in (boot, restored, cloned, volume):
        driver.delete_volume(each)

    # Cinder never removes the snapshot that it takes to clone a volume. So it only renames the source.
    source = f"{volume.name}.deleted"
    assert images("volumes", "cinder") == [source]
    with rados.Rados(conffile=CEPH_CONF, rados_id="cinder") as cluster, cluster.open_ioctx("volumes") as pool:
        with rbd.Image(pool, source) as image:
            assert [each["name"] for each in image.list_snaps()] == [f"{cloned.name}.clone_snap"]
            image.unprotect_snap(f"{cloned.name}.clone_snap")
            image.remove_snap(f"{cloned.name}.clone_snap")
        rbd.RBD().remove(pool, source)
    glance.delete(url)
    assert_empty("volumes", "cinder")
    assert_empty("images", "glance")


def multiattach():
    cinder = Cinder()
    driver = cinder.driver

    step("Cinder: create for two machines")
    volume = cinder.volume(is_multiattach=True)
    volume.provider_location = driver.create_volume(volume)["provider_location"]
    machines = [Machine(cinder.attach(volume)) for _ in range(2)]
    for number, (writer, reader) in enumerate([machines, machines[::-1]] * 2, 1):
        writer.run(f"write -P {number} 0 64k")
        reader.run(f"read -P {number} 0 64k")
    with cinder.image(volume) as image:
        assert not image.features() & rbd.RBD_FEATURE_EXCLUSIVE_LOCK and not image.list_lockers()

    step("Cinder: snapshot and extend under both")
    snapshot = cinder.snapshot(volume)
    driver.extend_volume(volume, 2)
    for number, machine in enumerate(machines):
        machine.run(f"write -P 9 {number * 4096} 4k")
    for machine in machines:
        machine.stop()
    restored = cinder.volume(is_multiattach=True)
    driver.create_volume_from_snapshot(restored, snapshot)
    cinder.attach(restored).run("read -P 4 0 64k")

    step("Cinder: retype for one machine")
    assert driver.retype(None, volume, cinder.volume_type(False), {}, None)[0]
    with cinder.image(volume) as image:
        assert image.features() & rbd.RBD_FEATURE_EXCLUSIVE_LOCK
    cinder.attach(volume).run("read -P 9 0 8k", "write 0 4k")

    step("Cinder: delete")
    driver.delete_volume(restored)
    driver.delete_snapshot(snapshot)
    driver.delete_volume(volume)
    assert_empty("volumes", "cinder")


def machines():
    from nova.storage.rbd_utils import RESIZE_SNAPSHOT_NAME, RBDDriver

    glance = Glance()
    nova = RBDDriver("vms", "nova", CEPH_CONF, 60)
    location = {"url": glance.upload(is_size_known=False)}

    step("Nova: boot from an image")
    assert nova.is_cloneable(location, {"disk_format": "raw"})
    nova.clone(location, "vm_disk")
    nova.resize("vm_disk", 64 * MIB)
    assert nova.exists("vm_disk") and nova.size("vm_disk") == 64 * MIB
    disk = Disk("vms/vm_disk", *nova.get_mon_addrs(), "nova")
    machine = Machine(disk)
    machine.run(f"read -P {GOLD} 0 20M")
    machine.run("write -P 1 4k 4k")
    usage = nova.get_pool_info()
    assert 0 < usage["free"] <= usage["total"]

    step("Nova: make an image of the running machine")
    pool, _, _ = nova.parent_info("vm_disk")
    fsid, name = nova.get_fsid(), str(uuid.uuid4())
    nova.create_snap("vm_disk", "upload", protect=True)
    machine.run("write -P 2 4k 4k")
    nova.clone({"url": f"rbd://{fsid}/vms/vm_disk/upload"}, name, dest_pool=pool)
    nova.flatten(name, pool=pool)
    nova.remove_snap("vm_disk", "upload", force=True)
    nova.create_snap(name, "snap", pool=pool, protect=True)
    url = f"rbd://{fsid}/{pool}/{name}/snap"
    gold = bytes([GOLD])
    assert glance.download(url) == (gold * 4096 + b"\1" * 4096).ljust(20 * MIB, gold).ljust(64 * MIB, b"\0")
    machine.stop()

    step("Nova: resize, and revert")
    nova.create_snap("vm_disk", RESIZE_SNAPSHOT_NAME)
    nova.resize("vm_disk", 128 * MIB)
    disk.run("write -P 3 0 8M")
    nova.rollback_to_snap("vm_disk", RESIZE_SNAPSHOT_NAME)
    nova.remove_snap("vm_disk", RESIZE_SNAPSHOT_NAME)
    disk.assert_size(64 * MIB)
    disk.run("read -P 2 4k 4k", f"read -P {GOLD} 8k 8M")

    step("Nova: import a configuration drive, delete")
    with open("drive", "wb") as drive:
        drive.write(gold * MIB)
    nova.import_image("drive", "vm_disk.config")
    nova.cleanup_volumes(lambda each: each.startswith("vm_"))
    glance.delete(url)
    glance.delete(location["url"])
    assert_empty("vms", "nova")
    assert_empty("images", "glance")


{"volumes": volumes, "multiattach": multiattach, "machines": machines}[sys.argv[2]]()
