# shellcheck shell=bash disable=SC2154  # sourced by Tests/System/guest
# A device has two gateways. One is killed, then the other hangs, then goes on, and then has the device again: fio, which writes the same blocks again and again,
# sees no error, and finds what it wrote last, nothing older.
pick_port
other_addr=127.0.0.1:$port
spawn_other() {
  spawn other "$NACRE" nbd --mon "$mon_addr" --listen "$other_addr"
  await_ready other
}
spawn_other
rbd create --size 64M rbd/disk
give_nacre handover
copy_program "$(command -v fio)" "$work/guest.handover"
start_guest handover "$(
  cat <<SCRIPT
udevd --daemon
nacre rbd device map --gateway 10.0.2.2:${nbd_addr#*:},10.0.2.2:${other_addr#*:} -o io-timeout=6 rbd/disk
round=1
until [ -e /last ]; do
  echo "guest: round \$round"
  fio --name=same --filename=/dev/nbd0 --direct=1 --ioengine=libaio --iodepth=32 --rw=randwrite --bs=4k --size=1m --loops=4 \
    --verify=crc32c --verify_fatal=1 --do_verify=1 --randseed=\$round >/fio.log 2>&1 || { cat /fio.log; exit 1; }
  # The host ends it by a size.
  [ "\$(cat /sys/block/nbd0/size)" = 131072 ] || : >/last
  round=\$((round + 1))
done
if dmesg | grep -i "i/o error"; then exit 1; fi
dmesg | grep nbd0 | tail -n 5
nacre rbd device unmap disk
SCRIPT
)"
uses() { [[ -n $(ss -Htn state established "sport = :${1#*:}") ]]; }
last_round() { grep -o '^guest: round [0-9]*' "${log_of[handover]}" | tail -n 1 | grep -o '[0-9]*$'; }
goes_on() { stopped handover || (($(last_round) > $1)); }
await_rounds() { wait_until 150 "the guest to go on $1" goes_on "$(($(last_round) + 1))"; }

# By then the first gateway has written, too.
wait_until 150 "the guest to begin" guest_reached handover "round 2"
slay nbd
await_rounds "at the other gateway"
start_nbd
kill -STOP "${pid_of[other]}"
await_rounds "while the other gateway hangs"
# What it had read and not done yet comes now, when the same blocks have newer data.
kill -CONT "${pid_of[other]}"
await_rounds "beside a gateway that has woken up"
slay other
spawn_other
slay nbd
await_rounds "at the gateway that it had before"
running handover && rbd resize --size 128M rbd/disk
await_guest handover 120
halt other
start_nbd # the cluster is stopped as a whole
say "ok     the work on a device goes on at another gateway, when one is killed and when one hangs, and nothing old comes back"
