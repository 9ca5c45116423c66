#!/usr/bin/env bash
# The kernel's own client of Ceph in an emulated machine, with Debian's `rbd map`: a file system on an image of three hosts,
# written and verified while the other two die or stop, one after the other. Snapshots and clones are mapped too, and the clones
# are written. The kernel must not warn. KERNEL=trixie takes the kernel of that Debian.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/packages.sh
source "$lib/packages.sh"
# shellcheck source=tools/lib/guest.sh
source "$lib/guest.sh"
# shellcheck source=tools/lib/hosts.sh
source "$lib/hosts.sh"
start_work kernel-client
prepare_guest "${KERNEL:-}"
make_hosts 1

up 1 --mon-listen 10.77.1.1 --osds 1
up 2 --join "$(invite 1)"
up 3 --join "$(invite 1)"
wait_until 60 "three hosts to be healthy" is_healthy 1
ask 1 config set global ceph_clients true >"$work/log/config.txt"
ask 1 rbd create --size 256M disk
# The guest writes until this image grows.
ask 1 rbd create --size 1M signal

mkdir -p "$work/guest.kernel"/{etc/ceph,run}
head -c 16M /dev/urandom >"$work/guest.kernel/gold"
ask 1 rbd import --no-progress "$work/guest.kernel/gold" gold
ask 1 rbd snap create gold@s
ask 1 rbd clone gold@s ours
ask 1 rbd clone gold@s load
ask 1 config generate-minimal-conf >"$work/guest.kernel/etc/ceph/ceph.conf"
ask 1 auth get-or-create client.vms mon 'profile rbd' osd 'profile rbd' -o "$work/guest.kernel/etc/ceph/ceph.client.vms.keyring"
copy_program /usr/bin/rbd "$work/guest.kernel"
copy_program "$(command -v fio)" "$work/guest.kernel"
on 1
guest_runner=("${at[@]}")
start_guest kernel "$(
  cat <<'SCRIPT'
ip route add default via 10.0.2.2
udevd --daemon
# What the kernel says about the emulated processor does not count.
dmesg -c >/dev/null
trap '[ $? = 0 ] || dmesg | tail -n 20' EXIT
rbd() { /usr/bin/rbd --id vms "$@"; }
same() { echo 3 >/proc/sys/vm/drop_caches && cmp "$1" "$2"; }
# change DEVICE FILE BLOCK: writes three blocks of 4 KiB to both.
change() {
  head -c 12288 /dev/urandom >/tmp/patch
  for target in "$1" "$2"; do dd if=/tmp/patch of="$target" bs=4096 seek="$3" conv=notrunc,fsync 2>/dev/null; done
}

[ "$(rbd map rbd/disk)" = /dev/rbd0 ]
mkfs.ext4 -q /dev/rbd0
mount -t ext4 /dev/rbd0 /mnt
cp -a /tree /mnt/tree
sync

head=$(rbd map gold)
cp /gold /tmp/gold
change "$head" /tmp/gold 1
snapshot=$(rbd map gold@s)
same "$snapshot" /gold
rbd clone gold@s theirs
for image in ours theirs; do
  clone=$(rbd map $image)
  same "$clone" /gold
  cp /gold /tmp/$image
  change "$clone" /tmp/$image 1023 # in two objects
  rbd snap create --no-progress $image@t
  cp /tmp/$image /tmp/$image@t
  change "$clone" /tmp/$image 1024
  change "$clone" /tmp/$image 2100 # the first write to this object follows a snapshot
  same "$clone" /tmp/$image
  same "$(rbd map $image@t)" /tmp/$image@t
done
rbd clone theirs@t second
cp /tmp/theirs@t /tmp/second
second=$(rbd map second)
change "$second" /tmp/second 3500
same "$second" /tmp/second
rbd flatten --no-progress second
change "$second" /tmp/second 7
same "$second" /tmp/second
for image in gold ours ours@t theirs theirs@t second; do echo "guest: content $image $(md5sum </tmp/$image)"; done

load=$(rbd map load)
signal=$(rbd map signal)
echo "guest: writes"
while [ "$(cat "/sys/block/${signal#/dev/}/size")" = 2048 ]; do
  fio --direct=1 --ioengine=libaio --iodepth=8 --rw=randwrite --bs=4k --time_based --runtime=15 \
    --verify=crc32c --verify_backlog=64 --verify_fatal=1 --name=file --filename=/mnt/load --size=32m \
    --name=clone --filename="$load" >/fio.log 2>&1 || { cat /fio.log; exit 1; }
done
echo 3 >/proc/sys/vm/drop_caches
(cd /mnt/tree && sha256sum -c /manifest >/dev/null)
umount /mnt
for device in /dev/rbd[0-9]*; do rbd unmap "$device"; done
if dmesg | grep -i 'i/o error'; then exit 1; fi
if dmesg | grep -m 3 WARNING; then exit 1; fi
SCRIPT
)"
wait_until 400 "the guest to write" guest_reached kernel writes
guest_says kernel writes || await_guest kernel 10
is_missed() { ask 1 health | matches '1 osds down'; }
for stop in slay halt; do
  for host in 2 3; do
    "$stop" "host$host"
    wait_until 30 "host $host to be missed" is_missed
    up "$host"
    wait_until 60 "host $host to be whole again" is_healthy 1
  done
done
ask 1 rbd resize --no-progress --size 2M signal
await_guest kernel 200
if grep -h 'has not sent a request again' "$work"/log/host*.log; then fail "the kernel was stalled until an OSD closed its connection"; fi

for image in gold ours ours@t theirs theirs@t second; do
  guest_says kernel "content $image $(ask 1 rbd export --no-progress "$image" - | md5sum)" || fail "$image differs from what the guest wrote"
done
ask 1 rbd export --no-progress disk "$work/disk"
e2fsck -f -n "$work/disk" >"$work/log/e2fsck.txt" 2>&1 || fail "the file system is damaged: $(tail -n 3 "$work/log/e2fsck.txt")"
for host in 1 2 3; do halt "host$host"; done
