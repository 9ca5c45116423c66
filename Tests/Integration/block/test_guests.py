"""Virtual machines with Debian's kernel are cloned and migrated while they write."""

import shutil

import pytest
from harness.ceph import admit
from harness.commands import Command
from harness.disks import MIB, random_bytes
from harness.guest import GUEST_TIMEOUT, Guest, GuestSystem
from harness.processes import wait_until
from harness.qemu import Machine

pytestmark = [pytest.mark.soak("machines"), pytest.mark.timeout(3600)]

# In the initramfs: replays the journal, checks the file system, and makes it the root.
SWITCH_ROOT = """\
mount -t ext4 /dev/vda /mnt
umount /mnt
e2fsck -f -n /dev/vda >/dev/null
mount -t ext4 /dev/vda /mnt
mount -t devtmpfs dev /mnt/dev
exec switch_root /mnt /init
"""
INIT = """\
#!/bin/busybox sh
export PATH=/bin
/bin/busybox --install -s /bin
mount -t proc proc /proc
if sh -eu /rc; then echo "guest: passed"; else echo "guest: failed"; fi
mount -o remount,ro /
poweroff -f
"""
# Verifies all files that machines have synced, and adds more.
WRITE_FILES = r"""
name=$(sed 's/.*machine=\([a-z]*\).*/\1/' /proc/cmdline)
rounds=$(sed 's/.*rounds=\([0-9]*\).*/\1/' /proc/cmdline)
cd /data
cat *.sums | sha256sum -c >/dev/null
number=$(ls | grep -c "^$name.*sums$") || true
echo "guest: finds $(ls | grep -c '^first.*sums$') of first, $(ls | grep -c '^second.*sums$') of second"
end=$((number + rounds))
while [ $number -lt $end ]; do
  number=$((number + 1))
  dd if=/dev/urandom of=again bs=4k count=10 2>/dev/null
  dd if=/dev/urandom of=$name.$number bs=4k count=25 conv=fsync 2>/dev/null
  sha256sum $name.$number >$name.$number.sums
  sync
  echo "guest: synced $number"
done
"""
# Writes and verifies the disk until it grows.
RUN_FIO = r"""
mkdir -p /dev/shm
mount -t tmpfs shm /dev/shm
size=$(cat /sys/block/vda/size)
pass=0
while [ "$(cat /sys/block/vda/size)" = "$size" ]; do
  fio --name=load --filename=/dev/vda --ioengine=psync --direct=1 --thread --numjobs=4 --size=1m \
    --offset_increment=16m --rw=randwrite --randseed=$pass --bssplit=4k/60:32k/40 --verify=crc32c --verify_fatal=1 \
    --do_verify=1 --group_reporting >/fio.txt 2>&1 || { cat /fio.txt; exit 1; }
  pass=$((pass + 1))
done
"""


def make_root_file_system(workspace):
    root, run = workspace / "root", Command(workspace)
    for name in ("bin", "dev", "proc", "data"):
        (root / name).mkdir(parents=True)
    shutil.copy(shutil.which("busybox"), root / "bin")
    (root / "data/golden").write_bytes(random_bytes(3 * MIB))
    (root / "data/golden.sums").write_text(run("env", "-C", root / "data", "sha256sum", "golden"))
    (root / "init").write_text(INIT)
    (root / "init").chmod(0o755)
    (root / "rc").write_text(WRITE_FILES)
    run("mkfs.ext4", "-q", "-d", root, "root.img", "256M")
    return workspace / "root.img"


def synced(guest):
    return len(guest.messages("synced"))


def files_at_boot(guest):
    """The numbers of files of the first and of the second machine."""
    (counts,) = guest.messages(r"finds (\d+) of first, (\d+) of second")
    return tuple(map(int, counts))


def test_clone_of_a_running_machine_boots_with_its_synced_files(cluster, pool, workspace):
    def boot(name, rounds):
        drive = f"file={cluster.uri(f'{pool}/{name}')},format=raw,if=virtio,cache=none,discard=unmap"
        return system.boot(Command(workspace), name, "", "-drive", drive, parameters=f"machine={name} rounds={rounds}")

    system, rbd = GuestSystem(workspace), cluster.rbd
    (system.files / "root.sh").write_text(SWITCH_ROOT)
    rbd("import", make_root_file_system(workspace), f"{pool}/first")

    first = boot("first", 100_000)
    first.wait_for("synced 3")
    before = synced(first)
    rbd("snap", "create", f"{pool}/first@running")
    after = synced(first) + 1
    rbd("clone", f"{pool}/first@running", f"{pool}/second")
    second = boot("second", 6)
    second.wait_for("synced 1")
    inherited, _ = files_at_boot(second)
    assert before <= inherited <= after
    meanwhile = synced(first)
    rbd("flatten", f"{pool}/second")
    second.finish()
    first.wait_for(f"synced {meanwhile + 1}")

    # A power cut.
    last = synced(first)
    first.process.kill()
    first = boot("first", 1)
    first.finish()
    own, foreign = files_at_boot(first)
    assert own >= last and foreign == 0

    rbd("snap", "purge", f"{pool}/first")
    rbd("rm", f"{pool}/first")
    second = boot("second", 1)
    second.finish()
    assert files_at_boot(second) == (inherited, 6)


def wait_for_writes(machine):
    def has_written():
        (disk,) = machine.ask("query-blockstats")
        return disk["stats"]["wr_operations"] >= 500

    wait_until("the guest writes", has_written, GUEST_TIMEOUT)


def migrate_while_paused(source, name, uri, options):
    """The emulator, unlike KVM, misses some writes to memory while a running machine migrates."""
    channel = f"unix:{source.workspace / name}.migration"
    target = Machine(source.workspace, name, uri, *options, "-incoming", channel)
    source.ask("stop")
    source.ask("migrate", uri=channel)
    wait_until("the migration is complete", lambda: source.ask("query-migrate").get("status") == "completed")
    wait_until("the target has the machine", lambda: target.ask("query-status")["status"] == "paused")
    target.ask("cont")
    wait_until("the machine runs", lambda: target.ask("query-status")["status"] == "running")
    source.process.stop()
    return target


def test_machine_migrates_between_gateways_and_librbd_while_it_verifies_its_disk(own_cluster, workspace):
    system = GuestSystem(workspace)
    system.add_program("fio")
    options = ("-m", 640, "-serial", "stdio", *system.boot_options("guest", RUN_FIO))
    cluster = own_cluster()
    cluster.start_gateway("second")
    librbd = f"rbd:rbd/disk:conf={admit(cluster, workspace).conf}"
    first, *others = [cluster.create_image("rbd/disk"), cluster.uri("rbd/disk", "second"), librbd, librbd] * 2

    machine = Machine(workspace, "start", first, *options)
    for number, uri in enumerate(others):
        wait_for_writes(machine)
        machine = migrate_while_paused(machine, f"move{number}", uri, options)
    wait_for_writes(machine)
    machine.ask("block_resize", device="disk", size=65 * MIB)
    Guest(machine.process).finish()
