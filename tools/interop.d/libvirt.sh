#!/usr/bin/env bash
# libvirt's own storage pool of type rbd, with a key: volumes are created, resized, cloned and deleted, and a virtual machine has one as
# its disk.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/packages.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/packages.sh"
need_packages libvirt-daemon libvirt-clients libvirt-daemon-driver-storage-rbd libvirt-daemon-driver-qemu
begin_section libvirt

# A daemon of its own for each run, for a user without rights, and only with the drivers that are needed: others want D-Bus.
home=$work/libvirt
drivers=$(dirname "$(dpkg -L libvirt-daemon libvirt-daemon-driver-qemu | grep '/libvirt_driver_storage.so$')")
mkdir -p "$home"/{run,drivers}
ln -s "$drivers"/libvirt_driver_{storage,secret,qemu}.so "$home/drivers/"
session=(env "HOME=$home" "XDG_RUNTIME_DIR=$home/run" "XDG_CONFIG_HOME=$home/config" "XDG_CACHE_HOME=$home/cache" "XDG_DATA_HOME=$home/data"
  "LIBVIRT_DRIVER_DIR=$home/drivers" LIBVIRT_AUTOSTART=0)
if ((EUID == 0)); then
  chmod 711 "$work"
  chown -R nobody:nogroup "$home"
  session=(setpriv --reuid=nobody --regid=nogroup --clear-groups "${session[@]}")
fi
v() { bounded 60 "${session[@]}" virsh -q -c qemu:///session "$@" 2>"$work/err" || { cat "$work/err" >&2 && return 1; }; }
# in_machine COMMAND: QEMU reads or writes the machine's disk as the machine would. Its answer is in QEMU's log.
in_machine() { v qemu-monitor-command --hmp vm "qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend \"$1\"" >"$work/out"; }
# size IMAGE: in MiB, as Nacre says.
size() { rbd info --format json "$1" | jq '.size / 1048576'; }

n config set global ceph_clients true
n auth enable --keyring "$work/admin.keyring" >"$work/log/enable.txt"
export NACRE_KEYRING=$work/admin.keyring
n auth get-or-create client.libvirt mon 'profile rbd' osd 'profile rbd pool=rbd' >"$work/out"
# The NBD server gets its key.
halt nbd
start_nbd

"${session[@]}" libvirtd >"$work/log/libvirtd.log" 2>&1 &
libvirtd=$!
on_exit end "$libvirtd"
wait_until 20 "libvirtd" v version >"$work/out" 2>&1

say "a pool and its volumes"
secret=6f1d0e8a-3c52-4c0e-9d41-0b2f1c7a5e33
cat >"$home/secret.xml" <<END
<secret ephemeral="no" private="no"><uuid>$secret</uuid><usage type="ceph"><name>client.libvirt</name></usage></secret>
END
v secret-define "$home/secret.xml"
n auth get-key client.libvirt | tr -d '\n' >"$home/key"
chmod 644 "$home/key"
v secret-set-value "$secret" --file "$home/key"
host="<host name=\"${mon_addr%:*}\" port=\"${mon_addr##*:}\"/>"
cat >"$home/pool.xml" <<END
<pool type="rbd"><name>vms</name><source><name>rbd</name>$host
<auth type="ceph" username="libvirt"><secret uuid="$secret"/></auth></source></pool>
END
v pool-define "$home/pool.xml"
v pool-start vms
rbd create --size 16M ours
v pool-refresh vms
v vol-list vms | matches '^ ours ' || fail "vol-list: $(v vol-list vms)"
v vol-create-as vms disk 64M
(($(size disk) == 64)) || fail "created with $(size disk) MiB"
v vol-resize disk 96M --pool vms
(($(size disk) == 96)) || fail "resized to $(size disk) MiB"

say "a virtual machine's disk"
cat >"$home/vm.xml" <<END
<domain type="qemu"><name>vm</name><memory unit="MiB">64</memory><os><type arch="x86_64">hvm</type></os>
<devices><emulator>/usr/bin/qemu-system-x86_64</emulator><disk type="network" device="disk"><driver name="qemu" type="raw" discard="unmap"/>
<auth username="libvirt"><secret type="ceph" uuid="$secret"/></auth>
<source protocol="rbd" name="rbd/disk">$host</source><target dev="vda" bus="virtio"/></disk></devices></domain>
END
v define "$home/vm.xml"
v start vm
in_machine 'write -P 0x31 0 64k'
v blockresize vm vda 128M
in_machine 'write -P 0x32 100M 64k'
(($(size disk) == 128)) || fail "resized to $(size disk) MiB while in use"
v destroy vm
v undefine vm
c=$(qemu-io -r -f raw -c 'read -P 0x31 0 64k' -c 'read -P 0x32 100M 64k' "$(nbd_uri disk)")
[[ $c != *failed* ]] || fail "what the machine wrote is not there: $c"

say "clones"
v vol-clone disk copy --pool vms
c=$(qemu-io -r -f raw -c 'read -P 0x31 0 64k' "$(nbd_uri copy)")
[[ $c != *failed* ]] || fail "the clone has other data: $c"
v vol-delete copy --pool vms
v vol-delete disk --pool vms --delete-snapshots
[[ $(rbd ls) == ours ]] || fail "images left: $(rbd ls)"
v pool-destroy vms
v pool-undefine vms
