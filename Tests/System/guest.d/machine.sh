# shellcheck shell=bash disable=SC2154  # sourced by Tests/System/guest
# Disks of a virtual machine that QEMU has over NBD grow by one command, while the machine does nothing and while it writes; and they
# live through a restart of the gateway afterwards.
rbd create --size 64M rbd/vm1
rbd create --size 64M rbd/vm2
qmp=$work/qmp
guest_options=(-blockdev "driver=nbd,node-name=net,server.type=inet,server.host=${nbd_addr%:*},server.port=${nbd_addr#*:},export=rbd/vm1"
  -blockdev driver=raw,node-name=vm1,file=net,cache.direct=on,discard=unmap -object throttle-group,id=limits,x-iops-total=100000
  -blockdev driver=throttle,node-name=limited,throttle-group=limits,file=vm1 -device virtio-blk-pci,drive=limited
  -drive "file=$(nbd_uri vm2),format=raw,if=virtio,cache=none,discard=unmap" -qmp "unix:$qmp,server=on,wait=off")
start_guest machine "$(
  cat <<'SCRIPT'
grows() { until [ "$(cat /sys/block/$1/size)" = $(($2 * 2048)) ]; do usleep 10000; done; echo "guest: $1 has $2"; }
echo "guest: waits"
grows vda 128
(until [ -e /done ]; do dd if=/dev/zero of=/dev/vdb bs=1M count=64 conv=fsync 2>/dev/null || echo "guest: lost"; done) &
echo "guest: writes"
grows vdb 256
grows vdb 512
dd if=/dev/zero of=/dev/vdb bs=1M seek=511 count=1 conv=fsync
: >/done
wait
echo "guest: is left alone"
sleep 8
dd if=/dev/zero of=/dev/vda bs=1M seek=127 count=1 conv=fsync
if dmesg | grep -i "i/o error"; then exit 1; fi
SCRIPT
)"
guest_options=()
wait_until 150 "the guest to wait" guest_reached machine waits
rbd resize --no-progress --size 128M rbd/vm1 --qmp "$qmp"
wait_until 4 "the disk to have grown when the command has ended" guest_says machine "vda has 128"
wait_until 150 "the guest to write" guest_reached machine writes
for size in 256 512; do
  rbd resize --no-progress --size "${size}M" rbd/vm2 --qmp "$qmp"
  wait_until 4 "the other disk to have grown" guest_says machine "vdb has $size"
done
status=0
rbd resize --no-progress --size 1G rbd/vm1 --qmp "$work/none" 2>"$work/err" || status=$?
[[ $status == 2 && $(<"$work/err") == *"no virtual machine answers"* ]] || fail "$status: $(<"$work/err")"
wait_until 150 "the guest to be left alone" guest_reached machine "is left alone"
slay nbd
start_nbd
await_guest machine 60
say "ok     disks of a running machine grow by one command"
