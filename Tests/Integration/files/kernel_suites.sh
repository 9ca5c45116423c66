#!/bin/sh
# Runs in the guest of test_kernel_suites.py. /settings has MONITOR, and the key ALL.
set -eu
# shellcheck source=/dev/null
. /settings
export PATH="$PATH:/usr/bin"

ip route add default via 10.0.2.2
for mount in one two; do
  mkdir /$mount
  mount -t ceph "$MONITOR:/" /$mount -o "name=all,secret=$ALL,mds_namespace=files,ms_mode=prefer-crc,noshare"
done

echo "guest: stresses"
fsx -q -N 1000 -S 1 -o 32768 -l 500000 -P / /one/fsx &
pids=$!
fsx -q -N 1000 -S 2 -o 32768 -l 500000 -P / /two/other/fsx2 &
pids="$pids $!"
for mount in one two; do
  fsstress -d /$mount/other/stress -n 300 -p 2 -s $! -f sync=0 &
  pids="$pids $!"
done
for pid in $pids; do wait "$pid"; done
echo "guest: has stressed"
for mount in one two; do (cd /$mount && find . -exec stat -c '%n %i %f %s %h' {} + | sort >/tree.$mount); done
cmp /tree.one /tree.two
if dmesg | grep -E 'WARNING|BUG|corrupt| ceph: .*(bad|error|fail)'; then exit 1; fi
