# shellcheck shell=bash disable=SC2154  # sourced by Tests/System/guest
# The gateway hangs, and then the whole cluster, and then two gateways with a device each: `unmap` comes back within 10 s, and says why
# where it could do nothing.
pick_port
other_addr=127.0.0.1:$port
spawn other "$NACRE" nbd --mon "$mon_addr" --listen "$other_addr"
await_ready other
for name in one two three four; do rbd create --size 64M "rbd/$name"; done
give_nacre hanging
start_guest hanging "$(
  cat <<SCRIPT
udevd --daemon
now() { cut -d. -f1 /proc/uptime; }
hang() { # DEVICE: writes until that hangs.
  while
    rm -f /done
    (dd if=/dev/zero of=\$1 bs=4k count=256 conv=fsync 2>/dev/null; : >/done) &
    sleep 3
    [ -e /done ]
  do :; done
}
take() { # IMAGE: takes the device away, while a command that waits for nobody takes \$usual seconds.
  begin=\$(now)
  status=0
  nacre rbd device unmap -o force \$1 || status=\$?
  took=\$((\$(now) - begin - usual))
  echo "guest: \$1 was unmapped after \$took s with status \$status"
  [ \$took -le 10 ]
}
measure() {
  begin=\$(now)
  nacre rbd device list
  usual=\$((\$(now) - begin))
}
for name in one two; do
  device=\$(nacre rbd device map --gateway 10.0.2.2:${nbd_addr#*:} rbd/\$name)
  echo "guest: has \$name"
  hang \$device
  status=0
  nacre rbd device unmap \$name || status=\$?
  [ \$status = 16 ]
  measure
  take \$name
  until [ ! -e /sys/block/nbd0/pid ]; do usleep 100000; done
done
three=\$(nacre rbd device map --gateway 10.0.2.2:${nbd_addr#*:} rbd/three)
four=\$(nacre rbd device map --gateway 10.0.2.2:${other_addr#*:} rbd/four)
echo "guest: has both"
hang \$three
hang \$four
# Two at once take longer on this machine, also when they wait for nobody.
nacre rbd device list &
measure
wait \$!
take three &
take four
wait \$!
echo "guest: is done"
until [ ! -e /sys/block/nbd0/pid ] && [ ! -e /sys/block/nbd1/pid ]; do usleep 100000; done
SCRIPT
)"
wait_until 150 "the guest to have a device" guest_reached hanging "has one"
kill -STOP "${pid_of[nbd]}"
wait_until 150 "the guest to unmap" guest_reached hanging "one was unmapped"
kill -CONT "${pid_of[nbd]}"
wait_until 150 "the guest to have another device" guest_reached hanging "has two"
for name in $(mon_names) $(osd_names); do kill -STOP "${pid_of[$name]}"; done
wait_until 150 "the guest to unmap" guest_reached hanging "two was unmapped"
for name in $(mon_names) $(osd_names); do kill -CONT "${pid_of[$name]}"; done
wait_until 150 "the guest to have two devices" guest_reached hanging "has both"
kill -STOP "${pid_of[nbd]}" "${pid_of[other]}"
wait_until 150 "the guest to unmap both" guest_reached hanging "is done"
kill -CONT "${pid_of[nbd]}" "${pid_of[other]}"
await_guest hanging 60
halt other
say "ok     a device is given back within 10 s while its gateway hangs, while its cluster does, and while another device hangs"
