#!/bin/sh
# Runs in the guest of test_nfs_smb.py. /port has the port of Ganesha.
set -eu

same() { [ "$1" = "$2" ] || { echo "guest: '$1' is not '$2'" && exit 1; }; }

for module in sunrpc grace lockd nfs dns_resolver auth_rpcgss nfsv4; do find /tree -name $module.ko -exec insmod {} \;; done
mount -t nfs4 10.0.2.2:/share /mnt -o "vers=4.1,addr=10.0.2.2,port=$(cat /port),noac,lookupcache=none"
cp /bin/busybox /mnt/copy
mv /mnt/copy /mnt/moved
same "$(cat /mnt/dir/file)" newer
cd /mnt/.snap/s/dir
exec 3<file
echo "guest: awaits a restart"
until [ -e /mnt/restarted ]; do sleep 1; done
same "$(cat <&3)" old
exec 3<&-
echo "guest: reads by name: $(cat file 2>&1)"
same "$(cat /mnt/.snap/s/dir/file)" old
cmp /bin/busybox /mnt/moved
cd /
umount /mnt
