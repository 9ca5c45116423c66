# shellcheck shell=bash disable=SC2154  # sourced by Tests/System/guest
# The image is mapped by `nacre rbd device map` and mounted. The gateway is restarted under it, by SIGTERM and by kill -9, and is away
# for seconds: the work goes on when it is back, with no I/O error, also when the image is called otherwise by then and another is
# exported by its name. Then the image grows, and the file system with it.
rbd create --size 512M rbd/busy
rounds=6
files=60
grown=768
give_nacre busy
start_guest busy "$(
  guest_map busy
  cat <<SCRIPT
head -n $files /manifest >/part
cut -c67- /part >/names
mkfs.ext4 -q /dev/nacre/rbd/busy
mount -t ext4 /dev/nacre/rbd/busy /mnt
echo
for round in \$(seq $rounds); do
  echo "guest: begins \$round"
  mkdir /mnt/tree.\$round
  (cd /tree && cpio -o -H newc </names 2>/dev/null) | (cd /mnt/tree.\$round && cpio -idm 2>/dev/null)
  dd if=/dev/urandom of=/mnt/noise bs=64k count=64 conv=fsync 2>/dev/null
  sync
done
echo 3 >/proc/sys/vm/drop_caches
for round in \$(seq $rounds); do (cd /mnt/tree.\$round && sha256sum -c /part >/dev/null); done
echo "guest: begins to grow"
until [ "\$(cat /sys/block/nbd0/size)" = $((grown * 2048)) ]; do usleep 100000; done
resize2fs /dev/nbd0
nacre rbd device resize busy
[ "\$(df -m /mnt | awk 'END { print (\$2 > $grown * 9 / 10) }')" = 1 ]
status=0
nacre rbd device unmap moved || status=\$?
[ \$status = 16 ]
umount /mnt
e2fsck -f -n /dev/nbd0
if dmesg | grep -i "i/o error"; then exit 1; fi
printf 'label: gpt\nsize=64M\nsize=64M\n' | sfdisk -q /dev/nacre/rbd/busy
udevadm settle
[ "\$(readlink -f /dev/nacre/rbd/busy-part2)" = /dev/nbd0p2 ]
nacre rbd device unmap moved
udevadm settle
[ ! -e /dev/nacre/rbd/busy ] && [ ! -e /dev/nacre/rbd/busy-part2 ]
rmmod nbd
status=0
nacre rbd device map --gateway 10.0.2.2:${nbd_addr#*:} busy || status=\$?
[ \$status = 19 ]
SCRIPT
)"
for restart in "1 term" "2 kill" "4 term"; do
  read -r round how <<<"$restart"
  wait_until 90 "the guest to begin round $round" guest_reached busy "begins $round"
  running busy || break
  if [[ $how == term ]]; then halt nbd; else slay nbd; fi
  # Long enough for a client that does not wait to fail.
  sleep 3
  ! guest_says busy "begins $((round + 2))" || fail "the guest did not wait for the gateway: the test shows nothing"
  if [[ $how == kill ]]; then
    rbd mv rbd/busy rbd/moved
    if rbd create --size 512M rbd/busy 2>/dev/null; then fail "another image took the name of one that is in use"; fi
    rbd create --size 512M rbd/other
    # A gateway has another image by that name for a while: it must not take the place of the one that is mounted.
    spawn nbd "$NACRE" nbd --mon "$mon_addr" --listen "$nbd_addr" --export rbd/busy=rbd/other --only-exports
    await_ready nbd
    sleep 2
    halt nbd
  fi
  start_nbd
done
wait_until 120 "the guest to be ready to grow" guest_reached busy "begins to grow"
running busy && rbd resize --size "${grown}M" rbd/moved
await_guest busy 120
# All of it was the image that has another name now.
[[ $(rbd du --format json rbd/other | jq '.images[0].used_size') == 0 ]] || fail "something was written to the image that took the name"
say "ok     a mounted file system goes on over restarts of the gateway and a rename, and grows: $((rounds * files)) files have their checksums"
