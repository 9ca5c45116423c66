#!/bin/sh
# Runs in the guest of test_kernel_client.py. /settings has MONITOR, IS_NACRE, and the keys ALL and MIXED.
set -eu
# shellcheck source=/dev/null
. /settings

attach() { mkdir -p "$1" && mount -t ceph "$MONITOR:/" "$1" -o "name=$2,secret=$3,mds_namespace=files,ms_mode=prefer-crc,noshare${4:-}"; }
same() { [ "$1" = "$2" ] || { echo "guest: '$1' is not '$2'" && exit 1; }; }
# With busybox's cat, a file that another mount had just written appeared twice on a real Ceph. The cause is unknown.
content() { dd if="$1" 2>/dev/null; }
refused() { if timeout 120 "$@" 2>/errors; then echo "guest: $* has succeeded" && exit 1; fi; }

ip route add default via 10.0.2.2
attach /one all "$ALL"
attach /two all "$ALL"
cp -a /tree /one/tree
(cd /two/tree && sha256sum -c -s /manifest)

mail=volumes/_nogroup/mail
echo old >/one/$mail/file
mkdir /two/$mail/.snap/monday
echo new >/one/$mail/file
same "$(cat /two/$mail/.snap/monday/file /two/$mail/file | xargs)" "old new"
same "$(ls /one/$mail/.snap)" monday
ls -l /two/volumes/_nogroup
refused dd if=/dev/zero of=/one/$mail/large bs=1M count=60 conv=fsync
grep quota /errors
: >/one/$mail/large
# With several ranks, this listing has a stub of the subvolume's root.
(cd /one/$mail && touch /two/volumes/_nogroup/other && ls .. && refused truncate -s 1G large)
grep quota /errors
rm /one/$mail/large
echo 2 >/proc/sys/vm/drop_caches
ls /one/volumes/_nogroup
rmdir /one/$mail/.snap/monday

for number in 1 2 3; do
  echo old >/one/rewritten
  echo $number >/two/rewritten
  same "$(content /one/rewritten)" $number
done

# A program is mapped while another mount has it open for writing. Byte 9 of its header is unused.
attach /three all "$ALL"
cp /bin/busybox /three/true
exec 3<>/three/true 4</one/true
/one/true
printf x | dd of=/three/true bs=1 seek=9 conv=notrunc,fsync
exec 3>&-
umount /three
same "$(dd if=/one/true bs=1 skip=9 count=1 2>/dev/null)" x
exec 4<&-

echo text >/one/readable
attach /mixed mixed "$MIXED" ,recover_session=clean
same "$(content /mixed/readable)" text
# Ceph 16 accepts this write, although the key may only read here.
if "$IS_NACRE"; then
  refused sh -c 'echo more >>/mixed/readable'
  grep denied /errors
fi
echo more >>/one/readable
same "$(xargs </mixed/readable)" "text more"
echo mixed >/mixed/tree/new

sync /mixed/tree/new
ls /mixed/$mail
echo "guest: awaits an eviction"
until [ -e /two/volumes/evicted ]; do sleep 1; done
same "$(content /two/tree/new)" mixed
echo again >/two/$mail/file
until [ "$(content /mixed/$mail/file)" = again ]; do sleep 1; done
echo recovered >/mixed/tree/new
same "$(content /one/tree/new)" recovered
dmesg | grep 'auto reconnect'

echo "guest: writes"
number=0
until [ -e /two/volumes/stop ]; do
  number=$((number + 1))
  echo $number >>/one/log
  same "$(tail -n 1 /two/log)" $number
  for directory in . $mail; do
    echo $number >/two/"$directory"/new
    mv /two/"$directory"/new /two/"$directory"/last
    same "$(content /one/"$directory"/last)" $number
  done
done
same "$(wc -l </one/log)" $number
rm -r /two/tree
umount /one /two /mixed
# The usage of a quota may cross the release of its inode.
if dmesg | grep -v 'failed to find inode' | grep -E 'WARNING|BUG|corrupt| ceph: .*(bad|error|fail)'; then exit 1; fi
