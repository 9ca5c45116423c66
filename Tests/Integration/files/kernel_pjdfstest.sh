#!/bin/sh
# Runs in the guest of test_kernel_suites.py. /settings has MONITOR, and the key ALL.
set -eu
# shellcheck source=/dev/null
. /settings

ip route add default via 10.0.2.2
mount -t ceph "$MONITOR:/" /mnt -o "name=all,secret=$ALL,mds_namespace=files,ms_mode=prefer-crc"

# pjdfstest makes up names with `openssl md5`.
printf '#!/bin/sh\nmd5sum | cut -c 1-32\n' >/usr/bin/openssl
chmod +x /usr/bin/openssl
cd /mnt/other
for file in /usr/bin/tests/*/*.t; do
  name=${file#*/tests/}
  sh "$file" >/result 2>&1 </dev/null || echo 'not ok: it did not end' >>/result
  grep '^not ok' /result | grep -v '# TODO' | sed "s|^|guest: $name: |"
  echo "guest: $(grep -c -e '^ok' -e '# TODO' /result) cases of $name passed"
done
if dmesg | grep -E 'WARNING|BUG|corrupt| ceph: .*(bad|error|fail)'; then exit 1; fi
