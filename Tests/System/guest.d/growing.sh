# shellcheck shell=bash disable=SC2154  # sourced by Tests/System/guest
# A device grows while the gateway holds its writes, and the gateway is killed in the middle of that. From Linux 6.9 on the kernel waits
# with a new size for all that is under way, and takes no other connection meanwhile: the host must not hang. It has Debian 13's.
prepare_guest trixie
rbd create --size 64M rbd/grows
give_nacre growing
copy_program "$(command -v fio)" "$work/guest.growing"
start_guest growing "$(
  cat <<SCRIPT
uname -r
udevd --daemon
nacre rbd device map --gateway 10.0.2.2:${nbd_addr#*:} rbd/grows
writes="fio --name=w --filename=/dev/nbd0 --direct=1 --ioengine=libaio --iodepth=32 --rw=randwrite --bs=4k --size=4m"
\$writes --time_based --runtime=1d >/fio.log 2>&1 &
until [ "\$(awk '{ print (\$2 > 16) }' /sys/block/nbd0/inflight)" = 1 ]; do usleep 10000; done
echo "guest: writes"
until cat /proc/[0-9]*/stack 2>/dev/null | grep -q blk_mq_freeze_queue_wait; do usleep 100000; done
echo "guest: waits with the new size"
until [ "\$(cat /sys/block/nbd0/size)" = 262144 ]; do usleep 100000; done
echo "guest: has grown"
kill \$!
wait \$! || :
echo "guest: reads what it writes"
\$writes --io_size=1m --verify=crc32c --verify_fatal=1 --do_verify=1 >/fio.log 2>&1 || { cat /fio.log; exit 1; }
if dmesg | grep -i "i/o error"; then exit 1; fi
nacre rbd device unmap grows
SCRIPT
)"
wait_until 150 "the guest to write" guest_reached growing writes
rbd config image set rbd/grows rbd_qos_write_iops_limit 1
rbd resize --no-progress --size 128M rbd/grows
wait_until 60 "the kernel to wait with the new size" guest_reached growing "waits with the new size"
slay nbd
start_nbd
rbd config image remove rbd/grows rbd_qos_write_iops_limit
wait_until 60 "the device to have grown" guest_reached growing "has grown"
wait_until 60 "the guest to write again" guest_reached growing "reads what it writes"
await_guest growing 90
say "ok     a device grows under load, also when its gateway is killed in the middle of that"
