# shellcheck shell=bash disable=SC2154  # sourced by Tests/System/guest
# A disk that a virtual machine has through shared memory grows while the machine writes to it, and the machine goes on without an
# error when the gateway is killed in the middle of that. There is a queue for each processor.
rbd create --size 64M rbd/vm3
start_door() {
  spawn door "$NACRE" nbd --mon "$mon_addr" --listen none --socket "$work/door.sock" --vhost-user "$work/vm3.sock=rbd/vm3"
  await_ready door
}
start_door
guest_options=(-object memory-backend-memfd,id=memory,size=1G,share=on -machine memory-backend=memory
  -chardev "socket,id=vm3,path=$work/vm3.sock,reconnect=1" -device vhost-user-blk-pci,chardev=vm3)
start_guest shared "$(
  cat <<'SCRIPT'
[ "$(ls /sys/block/vda/mq | wc -l)" = "$(nproc)" ]
grows() { until [ "$(cat /sys/block/$1/size)" = $(($2 * 2048)) ]; do usleep 10000; done; echo "guest: $1 has $2"; }
dd if=/dev/urandom of=/tmp/data bs=1M count=8 2>/dev/null
(until [ -e /done ]; do dd if=/tmp/data of=/dev/vda bs=16k conv=fsync 2>/dev/null || echo "guest: lost"; done) &
echo "guest: writes"
grows vda 128
grows vda 256
: >/done
wait
echo 3 >/proc/sys/vm/drop_caches
head -c 8388608 /dev/vda | cmp - /tmp/data
if dmesg | grep -i "i/o error"; then exit 1; fi
SCRIPT
)"
guest_options=()
wait_until 150 "the guest to write" guest_reached shared writes
rbd resize --no-progress --size 128M rbd/vm3
wait_until 10 "the disk to have grown" guest_reached shared "vda has 128"
slay door
start_door
rbd resize --no-progress --size 256M rbd/vm3
wait_until 30 "the disk to have grown after the gateway was killed" guest_reached shared "vda has 256"
await_guest shared 60
halt door
say "ok     a disk in shared memory grows, and lives through the end of its gateway"
