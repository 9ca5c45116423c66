# shellcheck shell=sh
# The guest of test_kernel_client.py.
ip route add default via 10.0.2.2
udevd --daemon
# Warnings about the emulated processor do not count.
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
coded=$(rbd map coded)
same "$coded" /gold
cp /gold /tmp/coded
change "$coded" /tmp/coded 1023
same "$coded" /tmp/coded
for image in gold ours ours@t theirs theirs@t second coded; do echo "guest: content $image $(md5sum </tmp/$image)"; done

load=$(rbd map load)
coded_load=$(rbd map coded-load)
signal=$(rbd map signal)
echo "guest: writes"
while [ "$(cat "/sys/block/${signal#/dev/}/size")" = 2048 ]; do
  fio --direct=1 --ioengine=libaio --iodepth=8 --rw=randwrite --bs=4k --time_based --runtime=15 \
    --verify=crc32c --verify_backlog=64 --verify_fatal=1 --name=file --filename=/mnt/load --size=32m \
    --name=clone --filename="$load" --name=coded --filename="$coded_load" >/fio.log 2>&1 || { cat /fio.log; exit 1; }
done
same "$coded" /tmp/coded
echo 3 >/proc/sys/vm/drop_caches
(cd /mnt/tree && sha256sum -c /manifest >/dev/null)
umount /mnt
for device in /dev/rbd[0-9]*; do rbd unmap "$device"; done
if dmesg | grep -i 'i/o error'; then exit 1; fi
if dmesg | grep -m 3 WARNING; then exit 1; fi
