"""Machines with Debian's kernel use an image through `nbd-client` and `rbd device map`."""

import re
import shutil
import time

import pytest
from harness.certificates import Authority
from harness.commands import Command
from harness.connections import Link
from harness.guest import GuestSystem
from harness.handover import renew
from harness.images import Images
from harness.processes import wait_until
from harness.repairs import Filler
from harness.workspace import NACRE, TOP

pytestmark = [pytest.mark.soak("nbd-client"), pytest.mark.timeout(1800)]

# The host's loopback, from inside a guest.
HOST = "10.0.2.2"
# A guest that has reached a step waits until the gateway lists an image of that name.
FUNCTIONS = """
step() {{ echo "guest: at $1"; until nbd-client -l {host} {port} | grep -q "/$1$"; do sleep 1; done; }}
no_errors() {{ if dmesg | grep -iE "i/o error|ext4-fs error"; then exit 1; fi; }}
write() {{ dd if=/dev/urandom of=/mnt/$1 bs=1M count=${{2:-1}} conv=fsync && sha256sum /mnt/$1 >>/mnt/sums && sync; }}
"""


@pytest.fixture
def images(own_cluster, workspace):
    images = Images(own_cluster(osd_options=("--capacity", "192M")), "rbd", workspace)
    images.create("vm1", "128M")
    return images


@pytest.fixture
def system(workspace):
    return GuestSystem(workspace)


@pytest.fixture
def boot(images, system, workspace):
    functions = FUNCTIONS.format(host=HOST, port=port(images.cluster.gateways["nbd"]))
    return lambda name, script: system.boot(Command(workspace), name, functions + script)


def port(address):
    return address.split(":")[1]


def proceed(images, step):
    """A new name needs no space."""
    images.rbd("rename", next(name for name in images.rbd.lines("ls") if name != "vm1" and name != "filler"), step)


def manual_line(page, pattern, address):
    """The one line of a page that matches, for the gateway at this address."""
    (line,) = re.findall(f"^{pattern}.*", (TOP / page).read_text(), re.MULTILINE)
    line = re.sub(" +#.*", "", line).removeprefix("sudo ").replace("10809", port(address))
    return re.sub(r"10\.0\.0\.2|127\.0\.0\.1", HOST, line)


def check_file_system(images, workspace):
    images.rbd("export", "vm1", "vm1.img")
    Command(workspace, "e2fsck")("-f", "-n", "vm1.img")


def test_commands_of_the_manual_work(images, system, boot, workspace):
    cluster, authority = images.cluster, Authority(workspace)
    images.create("start", "1M")
    cluster.start_gateway("plain", "--wait-for-space")
    cluster.start_gateway("tls", "--tls-certificates", authority.pki, "--tls-verify-peer")
    plain, tls = cluster.gateways["plain"], cluster.gateways["tls"]
    shutil.copytree(authority.pki, system.files / "etc/pki/nbd")
    (entry,) = re.findall("^nbd0 .*\n", (TOP / "docs/block/nbd.md").read_text(), re.MULTILINE)
    (system.files / "etc/nbdtab").write_text(entry)
    disconnect = manual_line("docs/block/nbd.md", "nbd-client -d", plain)
    guest = boot(
        "guest",
        f"""
# This nbd-client ignores the port in /etc/nbdtab, so the guest forwards the manual's address.
ip addr add 10.0.0.2/32 dev lo
nc -ll -p 10809 -e nc {HOST} {port(plain)} &
{manual_line("README.md", "sudo nbd-client", plain)}
mkfs.ext4 -q /dev/nbd0
{disconnect}
{manual_line("docs/block/nbd.md", r"nbd-client -N .*/dev/nbd0(?= +#|$)", plain)}
mount -t ext4 /dev/nbd0 /mnt
dmesg -n 7
step full
write large 16
step grown
umount /mnt
{disconnect}
{manual_line("docs/block/nbd.md", "nbd-client nbd0", plain)}
[ $(cat /sys/block/nbd0/size) = 327680 ]
e2fsck -f -p /dev/nbd0
resize2fs /dev/nbd0
{disconnect}
{manual_line("docs/block/nbd.md", "nbd-client .*-certfile", tls).replace("gateway.example", "localhost")}
mount -t ext4 /dev/nbd0 /mnt
sha256sum -c /mnt/sums
write secret
umount /mnt
{disconnect}
no_errors
""",
    )
    guest.wait_for("at full")
    Filler(images).fill()
    proceed(images, "full")
    wait_until("the guest waits for space", lambda: "CLIENT_AWAITS_SPACE" in cluster.health_checks())
    # The kernel looks at requests that take longer than 30 s.
    guest.process.wait_for_output("Possible stuck request")
    images.rbd("rm", "filler")
    guest.wait_for("at grown")
    assert "keep the old size" in images.rbd.attempt("resize", "--size", "160M", "vm1").stderr
    proceed(images, "grown")
    guest.finish()
    check_file_system(images, workspace)


@pytest.mark.parametrize("client", ["nbd-client", "device", "attachment"])
def test_two_machines_mount_one_file_system_in_turn(images, system, boot, workspace, client):
    """The first never unmounts it. As a device, it reconnects after the second has left."""
    cluster = images.cluster
    images.create("start", "1M")
    if client != "nbd-client":
        system.add_program(NACRE, "nacre")
        (system.files / "run").mkdir()

    def connect(source):
        gateway = port(Link(workspace, cluster.gateways["nbd"], source).address)
        if client == "nbd-client":
            return f"nbd-client -N rbd/vm1 {HOST} {gateway} /dev/nbd0"
        options = "wait-for-space"
        if client == "attachment":
            options += f",attachment={int(images.rbd('attachment', 'add', 'vm1', source))}"
        return f"nacre rbd device map --gateway {HOST}:{gateway} -o {options} vm1"

    first = boot(
        "first",
        f"""
{connect("127.0.0.2")}
mkfs.ext4 -q /dev/nbd0
mount -t ext4 /dev/nbd0 /mnt
write first
step restarted
write again
no_errors
step displaced
if write late; then exit 1; fi
""",
    )
    first.wait_for("at restarted")
    if client != "nbd-client":
        cluster.restart("nbd", kill=True)
    proceed(images, "restarted")
    first.wait_for("at displaced")
    if client == "attachment":
        images.rbd("attachment", "rm", "vm1", "127.0.0.2")
    second = boot(
        "second",
        f"""
{connect("127.0.0.3")}
mount -t ext4 /dev/nbd0 /mnt
sha256sum -c /mnt/sums
write second
umount /mnt
{"nbd-client -d /dev/nbd0" if client == "nbd-client" else "nacre rbd device unmap vm1"}
no_errors
""",
    )
    second.finish()
    if client != "nbd-client":
        cluster.restart("nbd")
    proceed(images, "displaced")
    first.finish()
    check_file_system(images, workspace)
    assert len(Command(workspace, "debugfs").lines("-R", "cat /sums", "vm1.img")) == 3


@pytest.mark.parametrize("connections", [1, 4])
def test_fio_verifies_ext4_while_the_gateway_hands_over(images, system, boot, workspace, connections):
    gateway, address = images.cluster.daemons["nbd"], f"{HOST} {port(images.cluster.gateways['nbd'])}"
    images.create("start", "1M")
    system.add_program("fio")
    guest = boot(
        "guest",
        f"""
mkdir -p /dev/shm
mount -t tmpfs shm /dev/shm
nbd-client -N rbd/vm1 {address} /dev/nbd0 -C {connections} -t 86400
mkfs.ext4 -q /dev/nbd0
mount -t ext4 /dev/nbd0 /mnt
pass=0
until nbd-client -l {address} | grep -q /enough; do
  echo "guest: pass $pass"
  fio --name=load --directory=/mnt --ioengine=libaio --iodepth=8 --direct=1 --thread --numjobs=2 --size=4m \\
    --rw=randwrite --randseed=$pass --bssplit=4k/60:256k/40 --fsync=64 --verify=crc32c --verify_fatal=1 \\
    >/fio.txt 2>&1 || {{ cat /fio.txt; exit 1; }}
  pass=$((pass + 1))
done
umount /mnt
no_errors
if dmesg | grep -E "nbd0: (Receive|Dead|Wrong|Send)"; then exit 1; fi
nbd-client -d /dev/nbd0
""",
    )
    guest.wait_for("pass 0")
    handovers = 0
    while guest.process.is_running and (handovers < 20 or not guest.messages("pass 3")):
        before = images.rbd.json("lock", "ls", "vm1")
        renew(gateway)
        wait_until("the successor owns the image", lambda old=before: images.rbd.json("lock", "ls", "vm1") != old)
        handovers += 1
        # The guest works in between.
        time.sleep(0.5)
    proceed(images, "enough")
    guest.finish()
    check_file_system(images, workspace)
