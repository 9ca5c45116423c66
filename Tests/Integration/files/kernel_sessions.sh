#!/bin/sh
# Runs in the guest of test_kernel_client.py. /settings has MONITOR, and the keys READER and FENCED.
set -eu
# shellcheck source=/dev/null
. /settings

attach() { mkdir "/$1" && mount -t ceph "$MONITOR:/" "/$1" -o "name=$1,secret=$2,mds_namespace=files,ms_mode=prefer-crc,noshare"; }
same() { [ "$1" = "$2" ] || { echo "guest: '$1' is not '$2'" && exit 1; }; }
await() { echo "guest: awaits $1" && until [ -e "/reader/steps/$1" ]; do sleep 1; done; }

attach reader "$READER"
exec 3</reader/tree/a
same "$(cat /reader/tree/a)" old
same "$(cd /reader/tree && echo *)" "a sub"
await pause
same "$(cat <&3)" new
same "$(cd /reader/tree && echo *)" "a b sub"
same "$(cat /reader/tree/.snap/s/a)" old
exec 3<&-

attach fenced "$FENCED"
cd /fenced/tree
ls -l
await eviction
# The kernel may need an attempt to learn that its session has ended.
for _ in 1 2 3; do
  for change in 'rm b' 'mv sub moved' 'echo lost >a'; do
    if sh -c "$change"; then echo "guest: $change has succeeded" && exit 1; fi
  done
done
cd /
umount /reader
