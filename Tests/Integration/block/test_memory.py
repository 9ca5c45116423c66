"""The gateway's memory is bounded, and daemons outlive the programs that use their disks."""

import contextlib
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.commands import Command
from harness.disks import MIB
from harness.guest import GuestSystem
from harness.handover import Gateway, RawClient, renew
from harness.images import Images
from harness.processes import wait_until
from harness.workspace import NACRE

CLIENTS, LENGTH = 16, 32 * MIB
# What the manual states, and the program itself.
LIMIT = (256 + 6 * CLIENTS + 48) * MIB

# A tmpfs cannot be evicted, so the program comes from a disk. Only then can the kernel drop its code.
SHORTAGE = """
ip link set lo up
insmod /lib/modules/xfs.ko
mkdir -p /store /run
mount -t ext4 /dev/vda /store
export PATH=/store:$PATH NACRE_MON=127.0.0.1 HOME=/store
nacre up --data /store/data --osds 1 >/store/log 2>&1 &
up=$!
trap 'cat /store/log' EXIT
until grep -qsx ready /store/log; do kill -0 $up; sleep 1; done
nacre osd pool set rbd size 1 --yes-i-really-mean-it
hold() { awk -v bytes=$(($1 << 20)) 'BEGIN { text = sprintf("%" bytes "s", ""); system("exec sleep 9999") }' & }
available() { awk '/MemAvailable/ { print int($2 / 1024) }' /proc/meminfo; }
for system in ext4 xfs; do
  nacre rbd create --size 320M $system
  device=$(nacre rbd device map $system)
  mkfs.$system -q $device
  mount -t $system $device /mnt
  for _ in $(seq 40); do
    [ $(available) -gt 70 ] || break
    hold 10 && sleep 1
  done
  timeout 300 dd if=/dev/zero of=/mnt/file bs=1M count=100 conv=fsync
  echo "guest: has written $system"
  for _ in $(seq 20); do hold 20; done
  until dmesg -c | grep 'Killed process'; do sleep 1; done
  echo text | dd of=/mnt/other conv=fsync
  killall awk sleep || true
  umount /mnt
done
for process in $(pidof nacre); do
  unflagged=$(cat /proc/$process/task/*/stat | awk '{ sub(/.*\\) /, "") } !and($7, 524288)' | wc -l)
  echo "guest: survives with $(cat /proc/$process/oom_score_adj) $unflagged"
done
! grep 'lack of memory' /store/log
"""


def memory(process, field="VmRSS"):
    """0 for a process that has ended."""
    with contextlib.suppress(OSError, TypeError):
        return int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{process}/status").read_text())[1]) * 1024
    return 0


def peak_of_handover(gateway):
    """The most memory that the gateway and its keeper have at one time."""
    process, peak = gateway.child.pid, 0
    with ThreadPoolExecutor(1) as threads:
        restart = threads.submit(renew, gateway)
        while not restart.done():
            with contextlib.suppress(OSError):
                lists = Path(f"/proc/{process}/task").glob("*/children")
                children = [child for each in lists for child in each.read_text().split()]
                # Until it executes the program, a child shares the memory of its parent.
                keepers = [each for each in children if "keep-connections" in Path(f"/proc/{each}/cmdline").read_text()]
                peak = max(peak, sum(memory(each) for each in (process, *keepers)))
        restart.result()
    return peak


@pytest.mark.long
def test_waiting_writes_stay_within_the_limit_through_handovers(own_cluster, workspace):
    images = Images(own_cluster(), "rbd", workspace)
    nacre, gateway = images.cluster.nacre, Gateway(images, "--wait-for-space")
    process = gateway.process.child.pid
    images.rbd("create", "--size", "1G", "disk")
    nacre("osd", "pool", "create", "other", 8)
    images.rbd("create", "--size", "1G", "other/disk")
    clients = [RawClient(gateway, "disk", socket.AF_UNIX) for _ in range(CLIENTS)]
    clients[0].write(0, bytes([1]) * MIB)
    nacre("osd", "pool", "set-quota", "rbd", "max_bytes", "1K")
    wait_until("the quota is reached", lambda: "POOL_FULL" in images.cluster.health_checks())
    gateway.pool = "other"
    bystander = RawClient(gateway, "disk")

    def write(number):
        clients[number].socket.settimeout(300)
        clients[number].write(number * LENGTH, bytes([number + 1]) * LENGTH)

    with ThreadPoolExecutor(CLIENTS) as threads:
        writes = threads.map(write, range(CLIENTS))
        try:
            for handovers in range(3):
                wait_until("the budget is used up", lambda: memory(process) > 256 * MIB)
                wait_until("writes wait", lambda: "CLIENT_AWAITS_SPACE" in images.cluster.health_checks())
                assert memory(process, "VmHWM") < (2 * LIMIT if handovers else LIMIT)
                assert 256 * MIB < peak_of_handover(gateway.process) < 2 * LIMIT
            bystander.write(0, bytes([7]) * LENGTH)
            bystander.send(RawClient.READ, 0, LENGTH)
            assert bystander.reply(LENGTH).count(7) == LENGTH
        finally:
            nacre("osd", "pool", "set-quota", "rbd", "max_bytes", "0")
        list(writes)
    for number, client in enumerate(clients):
        client.send(RawClient.READ, number * LENGTH, LENGTH)
        assert client.reply(LENGTH).count(number + 1) == LENGTH


@pytest.mark.soak("nbd-client")
@pytest.mark.timeout(1800)
def test_host_that_is_short_of_memory_finishes_its_writes(workspace):
    run, system, store = Command(workspace), GuestSystem(workspace), workspace / "store"
    run("strip", "-o", workspace / "nacre", NACRE)
    for program in workspace / "nacre", "/sbin/mkfs.xfs":
        system.add_program(program)
    for library in "libssl.so.3", "librocksdb.so.7.8":
        system.add_library(library)
    store.mkdir()
    (system.files / "usr/bin/nacre").rename(store / "nacre")
    run("mkfs.ext4", "-q", "-d", store, "store.img", "4G")
    disk = ("-drive", "file=store.img,format=raw,if=virtio")
    guest = system.boot(run, "guest", SHORTAGE, "-m", 640, *disk)
    guest.finish()
    assert guest.messages(r"has written (\w+)") == ["ext4", "xfs"]
    # `nacre up` and `device keep`, with no thread that lacks PR_SET_IO_FLUSHER.
    assert guest.messages(r"survives with (\S+ \d+)") == ["-999 0"] * 2
