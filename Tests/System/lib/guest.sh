# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# Debian's own kernel with its nbd driver in an emulated machine (TCG: no hardware virtualisation is needed), with
# busybox, nbd-client, udev and a tree of real files in its initramfs. The host's loopback is 10.0.2.2 from inside.

# shellcheck disable=SC2034  # used by the scripts that source this
guest_packages=(qemu-system-x86 busybox-static fdisk cpio nbd-client e2fsprogs iproute2 xz-utils)
guest_programs=(nbd-client mkfs.ext4 e2fsck resize2fs sfdisk)
guest_cache=

# What the virtual network card, the nbd driver and that for `rbd map` need, in load order; ext4 is built in.
guest_modules=(libcrc32c virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci failover net_failover
  virtio_net virtio_blk nbd gf128mul ghash-generic ctr crypto_null gcm libceph rbd netfs fscache ceph)
# Few guests need these, and load them themselves.
guest_optional_modules=(xfs configfs loop tls nvme-keyring nvme-auth nvme-core nvme-fabrics nvme-tcp nvmet nvmet-tcp)

# Where apt looks for their kernel, where that is not of the Debian here.
guest_apt=()

# What the next guests get beside the machine itself, and words for their kernel.
guest_options=()
guest_kernel=

# What they are run by, where that is not the system itself.
guest_runner=()

# prepare_guest [SUITE]: fetches the kernel and packs the initramfs, once; both stay in the cache. The next guests have this kernel: that
# of the Debian here, or of another, such as trixie.
prepare_guest() {
  local lock
  guest_cache=$top/.build-guest${1:+/$1}
  guest_apt=()
  mkdir -p "$guest_cache"
  exec {lock}>"$guest_cache/lock"
  flock "$lock" # others may be at it
  make_guest "${1:-}"
  exec {lock}>&-
}

make_guest() {
  local package deb root module file
  if [[ -s $guest_cache/vmlinuz && -s $guest_cache/initramfs && -s $guest_cache/manifest ]] &&
    write_guest_init | cmp -s - "$guest_cache/init"; then return; fi
  [[ -z $1 ]] || know_suite "$1"
  root=$work/guest-root
  mkdir -p "$root"/{bin,sbin,dev,proc,sys,mnt,lib/modules,tmp,tree,var/lock} "$work/kernel"
  package=$(apt-cache "${guest_apt[@]}" depends linux-image-cloud-amd64 2>/dev/null | awk '/Depends: linux-image-/ { print $2; exit }')
  if [[ -z $package ]]; then
    as_root apt-get update >/dev/null
    package=$(apt-cache "${guest_apt[@]}" depends linux-image-cloud-amd64 | awk '/Depends: linux-image-/ { print $2; exit }')
  fi
  say "fetching Debian's kernel: $package"
  (cd "$work/kernel" && bounded 300 apt-get "${guest_apt[@]}" download -q "$package") >"$work/log/guest-kernel.log" 2>&1 ||
    fail "apt-get download $package"
  deb=$(echo "$work/kernel/"linux-*.deb)
  dpkg -x "$deb" "$work/kernel/tree"
  for module in "${guest_modules[@]}" "${guest_optional_modules[@]}"; do
    file=$(find "$work/kernel/tree" -path '*/lib/modules/*' \( -name "$module.ko" -o -name "$module.ko.xz" \) -print -quit)
    # What is not there is built in.
    [[ -z $file ]] || xz -dcf "$file" >"$root/lib/modules/$module.ko"
  done
  [[ -e $root/lib/modules/nbd.ko ]] || fail "$package has no nbd driver"

  cp "$(command -v busybox)" "$root/bin/busybox"
  for file in "${guest_programs[@]}"; do copy_program "$(command -v "$file")" "$root"; done
  # Debian's udev, which makes the names of devices. One program is both: which, its name says.
  (cd "$work/kernel" && mkdir udev && apt-get download -q udev) >>"$work/log/guest-kernel.log" 2>&1 || fail "apt-get download udev"
  dpkg -x "$work/kernel/"udev_*.deb "$work/kernel/udev"
  copy_libraries "$work/kernel/udev/bin/udevadm" "$root"
  cp "$work/kernel/udev/bin/udevadm" "$root/sbin/udevadm"
  ln -s udevadm "$root/sbin/udevd"
  # The tree: the drivers, headers of them and documents of the kernel package, as real as files get.
  (cd "$work/kernel/tree" && find . -type f \( -path '*/fs/*' -o -path '*/net/*' -o -path './usr/share/*' \) -print0 |
    LC_ALL=C sort -z | cpio -0pdm --quiet "$root/tree")
  (cd "$root/tree" && find . -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum) >"$root/manifest"
  (($(wc -l <"$root/manifest") >= 200)) || fail "too few files for a tree: $(wc -l <"$root/manifest")"
  write_guest_init >"$root/init"
  chmod +x "$root/init"
  (cd "$root" && find . -print0 | LC_ALL=C sort -z | cpio -0o -H newc --quiet) >"$guest_cache/initramfs.tmp"
  mv "$guest_cache/initramfs.tmp" "$guest_cache/initramfs"
  cp "$work/kernel/tree/boot/"vmlinuz-* "$guest_cache/vmlinuz"
  cp "$root/manifest" "$guest_cache/manifest"
  cp "$root/init" "$guest_cache/init"
  rm -rf "$work/kernel" "$root"
}

# know_suite SUITE: apt finds the packages of another Debian in $guest_apt, and the lists of the host stay as they are.
know_suite() {
  local lists=$work/apt
  mkdir -p "$lists/partial"
  printf 'deb [signed-by=%s] http://deb.debian.org/debian %s main\n' /usr/share/keyrings/debian-archive-keyring.gpg "$1" >"$lists.list"
  guest_apt=(-o "Dir::Etc::SourceList=$lists.list" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$lists"
    -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache=)
  bounded 300 apt-get "${guest_apt[@]}" update --error-on=any >"$work/log/apt.log" 2>&1 || fail "apt-get update of $1: $(tail -n 1 "$work/log/apt.log")"
}

copy_program() {
  mkdir -p "$2$(dirname "$1")"
  cp -L "$1" "$2$1"
  copy_libraries "$1" "$2"
}

copy_libraries() {
  local library
  ldd "$1" | grep -o '/[^ ]*' | while read -r library; do
    mkdir -p "$2$(dirname "$library")"
    cp -L "$library" "$2$library"
  done
}

# The first program in the guest: drivers, network, then /work.sh, which the caller supplies with each boot. Its last
# word on the console is what run_guest waits for. A /root.sh goes on in a file system of its own instead. The list of
# programs is in it so that a cache without one is noticed.
write_guest_init() {
  cat <<INIT
#!/bin/busybox sh
# with ${guest_programs[*]} udevd ${guest_optional_modules[*]}
export PATH=/bin:/sbin:/usr/bin:/usr/sbin
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
for module in ${guest_modules[*]}; do
  [ ! -e /lib/modules/\$module.ko ] || insmod /lib/modules/\$module.ko || echo "guest: no \$module"
done
ip link set lo up
ip link set eth0 up
ip addr add 10.0.2.15/24 dev eth0
for processor in /sys/devices/system/cpu/cpu[0-9]*; do taskset -c "\${processor##*cpu}" sleep 0.05; done
echo # what follows begins a line
echo "guest: its processors wake up"
[ ! -e /root.sh ] || exec sh -eu /root.sh
if sh -eu /work.sh; then echo "guest: passed"; else echo "guest: failed"; fi
poweroff -f
INIT
}

# run_guest NAME SECONDS SCRIPT: boots, runs the script (its text) in the guest, and fails unless it passes.
run_guest() {
  local name=$1 seconds=$2
  start_guest "$1" "$3"
  await_guest "$name" "$seconds"
}

# start_guest NAME SCRIPT: boots and returns once the script begins; the console is the log of process NAME.
start_guest() {
  local attempt
  pack_guest "$1" "$2"
  for attempt in 1 2 3; do
    # One thread emulates both processors. With a thread for each, QEMU before 8.1 can run a stale translation of code that the
    # kernel has just patched, and the kernel panics ("Oops: int3").
    spawn "$1" "${guest_runner[@]}" qemu-system-x86_64 -accel tcg,thread=single -smp 2 -cpu max -m 1024 -kernel "$guest_cache/vmlinuz" \
      -initrd "$work/guest.$1.cpio" -append "console=ttyS0 panic=-1 quiet no_timer_check mitigations=off cryptomgr.notests $guest_kernel" -nographic -no-reboot \
      -nic user,model=virtio-net-pci "${guest_options[@]}"
    # Now and then the emulator starts a processor without its timer. Then whatever sleeps there does not wake up.
    (wait_until 30 "the guest's processors" guest_reached "$1" 'its processors wake up') 2>/dev/null || true
    if guest_says "$1" 'its processors wake up'; then return; fi
    say "the emulator did not start $1 properly ($attempt of 3)"
    slay "$1"
  done
  fail "the emulator did not start $1"
}

# pack_guest NAME SCRIPT: what the guest boots from, in $work/guest.NAME.cpio. What lies in $work/guest.NAME is in the guest.
pack_guest() {
  local overlay=$work/guest.$1
  mkdir -p "$overlay"
  printf '%s\n' "$2" >"$overlay/work.sh"
  # Neither archive is compressed, because the emulated machine is slow.
  cp "$guest_cache/initramfs" "$overlay.cpio"
  (cd "$overlay" && find . | cpio -o -H newc --quiet) >>"$overlay.cpio"
}

await_guest() {
  wait_until "$2" "the guest to finish $1" stopped "$1"
  wait "${pid_of[$1]}" || fail "qemu ended with $? in $1"
  forget "$1"
  grep -q '^guest: passed' "${log_of[$1]}" || {
    tail -n 25 "${log_of[$1]}" >&2
    fail "the guest failed in $1: $(tr -d '\r' <"${log_of[$1]}" | grep -a -m 1 -B 1 -E 'Oops|Kernel panic|^guest: failed' | paste -sd ' ')"
  }
}

# What await_guest then tells of a guest that has ended is why.
guest_reached() { guest_says "$@" || stopped "$1"; }

guest_says() { grep -q "^guest: $2" "${log_of[$1]}"; }

# The two halves of the classic proof, as guest scripts: write a tree to a new file system; find it whole again.
guest_connect() { printf 'nbd-client -N rbd/%s 10.0.2.2 %s /dev/nbd0 %s\n' "$1" "${nbd_addr#*:}" "${2:-}"; }

# give_nacre NAME: the guest of that name gets the program, and the rules for names of devices.
give_nacre() {
  local overlay=$work/guest.$1
  mkdir -p "$overlay"/{etc/udev/rules.d,usr/lib/udev,usr/bin,run}
  copy_libraries "$NACRE" "$overlay"
  # With its debug information, it would fill the initramfs.
  strip --strip-debug -o "$overlay/usr/bin/nacre" "$NACRE"
  cp "$top/udev/60-nacre.rules" "$overlay/etc/udev/rules.d/"
  cp "$top/udev/nacre-device-name" "$overlay/usr/lib/udev/"
}

# guest_map IMAGE: makes it a device as `nacre rbd device map` does, with the name that udev gives it.
guest_map() {
  cat <<SCRIPT
udevd --daemon
nacre rbd device map --gateway 10.0.2.2:${nbd_addr#*:} rbd/$1
udevadm settle
[ "\$(readlink -f /dev/nacre/rbd/$1)" = /dev/nbd0 ]
SCRIPT
}

# guest_fill IMAGE [END]: END is what happens once all is copied: umount (default), or only sync.
guest_fill() {
  guest_connect "$1"
  cat <<'SCRIPT'
mkfs.ext4 -q /dev/nbd0
mount -t ext4 /dev/nbd0 /mnt
cp -a /tree /mnt/tree
(cd /mnt/tree && sha256sum -c /manifest >/dev/null)
sync
echo "guest: synced"
SCRIPT
  if [[ ${2:-umount} == umount ]]; then printf 'umount /mnt\nnbd-client -d /dev/nbd0\n'; else printf 'while :; do sleep 1; done\n'; fi
}

# guest_check IMAGE: the tree of an image that was unmounted.
guest_check() {
  guest_connect "$1"
  printf 'e2fsck -f -n /dev/nbd0\n'
  guest_compare
}

# guest_check_after_cut IMAGE: ext4 replays its journal first, as at any boot; then nothing may be left to repair.
guest_check_after_cut() {
  guest_connect "$1"
  printf 'mount -t ext4 /dev/nbd0 /mnt\numount /mnt\ne2fsck -f -n /dev/nbd0\n'
  guest_compare
}

guest_compare() {
  cat <<'SCRIPT'
mount -t ext4 /dev/nbd0 /mnt
(cd /mnt/tree && sha256sum -c /manifest >/dev/null)
echo "guest: $(find /mnt/tree -type f | wc -l) files have their checksums"
umount /mnt
nbd-client -d /dev/nbd0
SCRIPT
}
