"""The sequences of calls that ceph-csi makes for volumes, snapshots and lost nodes."""

import json

import pytest
import rbd
from harness.ceph import admit_to_hosts
from harness.commands import Command
from harness.disks import MIB, QemuSession, assert_same, random_bytes
from harness.processes import TIMEOUT, wait_until

pytestmark = pytest.mark.soak("clients")

SIZE = 12 * MIB
VOLUME = rbd.RBD_FEATURE_LAYERING
TEMPORARY = rbd.RBD_FEATURE_LAYERING | rbd.RBD_FEATURE_DEEP_FLATTEN
# After these answers of the manager, ceph-csi does a task itself. Any other error fails the request.
NO_TASKS = ("No handler found", "access denied:")
FIVE_YEARS = 157784760


class Provisioner:
    def __init__(self, connection, io):
        self.connection, self.io, self.library = connection, io, rbd.RBD()
        self.failed_deletions = []

    def image(self, name):
        return rbd.Image(self.io, name)

    def write(self, name, offset, data):
        with self.image(name) as image:
            image.write(data, offset)

    def content(self, name):
        with self.image(name) as image:
            return image.read(0, image.size())

    def is_in_use(self, name):
        with self.image(name) as image:
            assert image.mirror_image_get_info()["state"] == rbd.RBD_MIRROR_IMAGE_DISABLED
            return len(list(image.watchers_list())) > 1

    def depth(self, name):
        with self.image(name) as image:
            try:
                parent = image.parent_info()[1]
            except rbd.ImageNotFound:
                return 0
        return 1 + (self.depth(parent) if parent in self.library.list(self.io) else 0)

    def create(self, name):
        self.library.create(self.io, name, SIZE, old_format=False, features=VOLUME)
        with self.image(name) as image:
            image.metadata_set("csi.storage.k8s.io/pv/name", name)

    def _clone(self, parent, snapshot, name, features):
        self.library.clone(self.io, parent, snapshot, self.io, name, features)

    def _clone_head(self, parent, name, features):
        with self.image(parent) as image:
            image.create_snap(name)
            self._clone(parent, name, name, features)
            image.remove_snap(name)

    def snapshot(self, volume, name):
        """A snapshot is a clone with a snapshot of the same name."""
        self._clone_head(volume, name, TEMPORARY)
        with self.image(name) as image:
            image.create_snap(name)

    def restore(self, snapshot, name):
        self._clone(snapshot, snapshot, name, VOLUME)

    def clone(self, volume, name):
        self._clone_head(volume, f"{name}-temp", TEMPORARY)
        self._clone_head(f"{name}-temp", name, VOLUME)

    def _add_task(self, prefix, **arguments):
        request = json.dumps({"prefix": f"rbd task add {prefix}", "format": "json", **arguments})
        status, _, message = self.connection.mgr_command(request, b"", timeout=TIMEOUT)
        assert status == 0 or any(text in message for text in NO_TASKS), message
        return status == 0

    def flatten(self, name):
        if not self._add_task("flatten", image_spec=f"{self.io.name}/{name}"):
            with self.image(name) as image:
                image.flatten()
        wait_until(f"{name} is flat", lambda: self.depth(name) == 0)

    def hidden_snapshots(self, name):
        """Their former names, which are those of their clones."""
        with self.image(name) as image:
            return [each["trash"]["original_name"] for each in image.list_snaps() if each.get("trash")]

    def delete(self, name):
        assert not self.is_in_use(name)
        with self.image(name) as image:
            image_id = image.id()
        self.library.trash_move(self.io, name, 0)
        if not self._add_task("trash remove", image_id_spec=f"{self.io.name}/{image_id}"):
            self._remove_from_trash(image_id)

    def _remove_from_trash(self, image_id):
        """If clones still need the image, the request fails, and Kubernetes repeats it later."""
        try:
            self.library.trash_remove(self.io, image_id, True)
        except (rbd.ImageHasSnapshots, rbd.ImageBusy):
            self.failed_deletions.append(image_id)

    def delete_snapshot(self, name):
        with self.image(name) as image:
            image.remove_snap(name)
        self.delete(name)

    def wait_until_only(self, *names):
        def left():
            repeated, self.failed_deletions = self.failed_deletions, []
            for image_id in repeated:
                self._remove_from_trash(image_id)
            return sorted(self.library.list(self.io) + [each["name"] for each in self.library.trash_list(self.io)])

        wait_until(f"only {names} are left", lambda: left() == sorted(names))


@pytest.fixture(params=["nacre", pytest.param("ceph", marks=pytest.mark.real_ceph)])
def csi(request):
    """With a real Ceph, the tests check their own expectations."""
    if request.param == "nacre":
        ceph, pool = request.getfixturevalue("ceph"), request.getfixturevalue("pool")
    else:
        ceph = request.getfixturevalue("real_ceph")
        pool = ceph.pool
    with ceph.connect() as connection:
        connection.conf_set("rbd_default_clone_format", "2")
        with connection.open_ioctx(pool) as io:
            provisioner = Provisioner(connection, io)
            provisioner.create("volume")
            provisioner.write("volume", 0, random_bytes(SIZE))
            yield provisioner


def test_restored_and_cloned_volumes_have_the_data_of_their_time(csi):
    csi.snapshot("volume", "snapshot")
    with csi.image("volume") as node:
        node.write(b"new", 5 * MIB)
        assert csi.is_in_use("volume")
        csi.clone("volume", "cloned")
        node.write(b"newest", 5 * MIB)
    csi.restore("snapshot", "restored")
    with csi.image("restored") as image:
        image.resize(2 * SIZE)
    assert csi.depth("restored") == csi.depth("cloned") == 2
    data = random_bytes(SIZE)
    assert_same(csi.content("restored"), data + bytes(SIZE))
    assert_same(csi.content("cloned"), data[: 5 * MIB] + b"new" + data[5 * MIB + 3 :])

    for name in ("restored", "cloned", "cloned-temp"):
        csi.delete(name)
    csi.delete_snapshot("snapshot")
    csi.delete("volume")
    csi.wait_until_only()


def test_flattening_releases_the_hidden_snapshots_of_a_volume(csi):
    csi.snapshot("volume", "snapshot")
    csi.restore("snapshot", "restored")
    csi.clone("volume", "cloned")
    assert csi.hidden_snapshots("volume") == ["snapshot", "cloned-temp"]
    for name in csi.hidden_snapshots("volume"):
        csi.flatten(name)
    wait_until("the hidden snapshots are gone", lambda: not csi.hidden_snapshots("volume"))
    csi.delete("volume")
    csi.wait_until_only("snapshot", "restored", "cloned", "cloned-temp")
    csi.restore("snapshot", "again")
    for name in ("restored", "cloned", "again"):
        assert_same(csi.content(name), random_bytes(SIZE))


def test_volumes_are_deleted_before_what_was_made_of_them(csi):
    """Kubernetes deletes in any order. What is still needed stays in the trash until its last clone is gone."""
    csi.snapshot("volume", "snapshot")
    csi.restore("snapshot", "restored")
    csi.delete("volume")
    csi.delete_snapshot("snapshot")
    assert_same(csi.content("restored"), random_bytes(SIZE))
    csi.delete("restored")
    csi.wait_until_only()


@pytest.mark.parametrize(
    ("kind", "fenced", "listed", "released"),
    [
        (["range"], "10.77.1.2/31", "cidr:10.77.1.2:0/31", "10.77.1.2/31"),
        ([], "10.77.1.3", "10.77.1.3:0/0", "10.77.1.3:0/0"),
    ],
    ids=["range", "address"],
)
def test_a_fenced_node_cannot_write(hosts, workspace, kind, fenced, listed, released):
    server, _, node = hosts
    server.up("--mon-listen", server.address)
    server.wait_until_healthy()
    caps = ("mon", 'profile rbd, allow command "osd blocklist"', "osd", "profile rbd")
    env = {"CEPH_CONF": admit_to_hosts(server, workspace, ["csi"], {"csi": caps})}
    here, there = (Command(workspace, *host.run.words, env=env) for host in (server, node))
    blocklist = here.extended("ceph", "--id", "csi", "osd", "blocklist")
    disk, qemu_io = "rbd:csi/volume:id=csi", ("qemu-io", "-f", "raw", "-t", "none")
    here("rbd", "--id", "csi", "create", "--size", "16M", "--image-feature", "layering", "csi/volume")
    pod = QemuSession(there.extended(*qemu_io), disk)
    pod.write(0, byte=1)

    blocklist(*kind, "add", fenced, FIVE_YEARS)
    assert listed in blocklist("ls").split()
    # The new node has the map with the entry, so the OSD has it after this write.
    here(*qemu_io, "-c", "write -P 2 0 8k", disk)
    pod.start_write(4096, byte=3)
    pod.process.wait_for_output("write failed")
    pod.process.kill()
    assert not there.succeeds("timeout", 20, *qemu_io, "-c", "write -P 3 0 4k", disk)
    here(*qemu_io, "-c", "read -P 2 0 8k", disk)

    blocklist(*kind, "rm", released)
    assert listed not in blocklist("ls").split()
    wait_until("the node writes again", lambda: there.succeeds("timeout", 20, *qemu_io, "-c", "write 0 4k", disk))
