#!/usr/bin/env bash
# The kernel's own client of Ceph in an emulated machine, with Debian's `rbd map`: a file system on an image of three hosts,
# written and verified while the other two die, one after the other.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/packages.sh
source "$lib/packages.sh"
# shellcheck source=tools/lib/guest.sh
source "$lib/guest.sh"
# shellcheck source=tools/lib/hosts.sh
source "$lib/hosts.sh"
start_work kernel-client
prepare_guest
make_hosts 1

up 1 --mon-listen 10.77.1.1 --osds 1
up 2 --join "$(invite 1)"
up 3 --join "$(invite 1)"
wait_until 60 "three hosts to be healthy" is_healthy 1
ask 1 config set global ceph_clients true >"$work/log/config.txt"
ask 1 rbd create --size 256M disk

mkdir -p "$work/guest.kernel"/{etc/ceph,run}
ask 1 config generate-minimal-conf >"$work/guest.kernel/etc/ceph/ceph.conf"
ask 1 auth get-or-create client.vms mon 'profile rbd' osd 'profile rbd' -o "$work/guest.kernel/etc/ceph/ceph.client.vms.keyring"
copy_program /usr/bin/rbd "$work/guest.kernel"
copy_program "$(command -v fio)" "$work/guest.kernel"
on 1
guest_runner=("${at[@]}")
start_guest kernel "$(
  cat <<SCRIPT
ip route add default via 10.0.2.2
udevd --daemon
[ "\$(rbd --id vms map rbd/disk)" = /dev/rbd0 ] || { dmesg | tail -n 20; exit 1; }
mkfs.ext4 -q /dev/rbd0
mount -t ext4 /dev/rbd0 /mnt
cp -a /tree /mnt/tree
sync
echo "guest: writes"
fio --name=w --filename=/mnt/load --size=32m --direct=1 --ioengine=libaio --iodepth=8 --rw=randwrite --bs=4k --time_based --runtime=40 \\
  --verify=crc32c --verify_backlog=64 --verify_fatal=1 >/fio.log 2>&1 || { cat /fio.log; dmesg | tail -n 20; exit 1; }
echo 3 >/proc/sys/vm/drop_caches
(cd /mnt/tree && sha256sum -c /manifest >/dev/null)
umount /mnt
if dmesg | grep -i 'i/o error'; then exit 1; fi
rbd --id vms unmap /dev/rbd0
SCRIPT
)"
wait_until 150 "the guest to write" guest_reached kernel writes
for host in 2 3; do
  slay "host$host"
  is_missed() { ask 1 health | matches '1 osds down'; }
  wait_until 30 "host $host to be missed" is_missed
  up "$host"
  wait_until 60 "host $host to be whole again" is_healthy 1
done
await_guest kernel 150

ask 1 rbd export --no-progress disk "$work/disk"
e2fsck -f -n "$work/disk" >"$work/log/e2fsck.txt" 2>&1 || fail "the file system is damaged: $(tail -n 3 "$work/log/e2fsck.txt")"
for host in 1 2 3; do halt "host$host"; done
