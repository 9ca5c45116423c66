# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# A fresh Debian as a directory, where programs run in namespaces of their own: one after the other, or with systemd as the first.

debian_release=bookworm
debian_packages=systemd,systemd-sysv,udev,dbus,kmod,iproute2

# prepare_debian [NAME]: makes it, once; it is in $debian then.
prepare_debian() {
  debian=$top/.build-guest/${1:-$debian_release}
  [[ -e $debian/made ]] && return
  rm -rf --one-file-system "$debian"
  mkdir -p "$debian"
  say "making a Debian $debian_release with debootstrap"
  debootstrap --variant=minbase --include="$debian_packages" "$debian_release" "$debian" "${DEBIAN_MIRROR:-http://deb.debian.org/debian}" \
    >"$work/log/debootstrap.log" 2>&1 || fail "debootstrap: $(tail -n 1 "$work/log/debootstrap.log")"
  : >"$debian/made"
}

# in_debian ROOT SCRIPT: runs the script there, with a loopback of its own. Only what installs packages has the host's network.
in_debian() {
  local net=(--net)
  cp /etc/resolv.conf "$1/etc/resolv.conf"
  [[ $2 != *apt-get\ install* ]] || net=()
  # shellcheck disable=SC2016  # expanded there
  unshare --mount --pid --fork --kill-child "${net[@]}" bash -c '
    mount -t proc proc "$0/proc" && mount -t tmpfs run "$0/run" && mount --rbind /dev "$0/dev"
    ip link set lo up
    exec chroot "$0" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root DEBIAN_FRONTEND=noninteractive sh -eux -c "$1"' \
    "$1" "$2" >>"$work/log/debian.log" 2>&1
}

# bring_toolchain ROOT: a release build has Swift's libraries in it; for any other they come along.
bring_toolchain() {
  local library
  ldd "$NACRE" | grep -o '/[^ ]*' | grep /swift/ | while read -r library; do
    mkdir -p "$1$(dirname "$library")"
    cp -L "$library" "$1$library"
  done || true
}

# start_debian ROOT NAME SCRIPT: starts systemd there, runs the script when all is started, and stops it. Fails unless the script passes.
start_debian() {
  local root=$1 name=$2 groups=/sys/fs/cgroup
  [[ ! -d $groups/unified ]] || groups+=/unified
  printf '%s\n' "$3" >"$root/root/trial"
  printf '[Unit]\nAfter=multi-user.target\n[Service]\nType=oneshot\nStandardOutput=file:/root/%s\nStandardError=inherit\nExecStart=%s\n' "$name" \
    "/bin/sh -c 'sh -eux /root/trial && echo passed; systemctl poweroff'" >"$root/etc/systemd/system/trial.service"
  mkdir -p "$root/etc/systemd/system/multi-user.target.wants" "$root/var/log/journal"
  ln -sf ../trial.service "$root/etc/systemd/system/multi-user.target.wants/"
  mkdir -p "$groups/nacre-boot.$$"
  on_exit rmdir "$groups/nacre-boot.$$"
  # shellcheck disable=SC2016  # expanded there
  spawn "$name" bash -c 'echo $$ >"$1/cgroup.procs" && exec unshare --fork --pid --mount --uts --ipc --cgroup --net --kill-child bash -ec "$2" "$0"' \
    "$root" "$groups/nacre-boot.$$" '
    mount --bind "$0" "$0"
    mount -t proc proc "$0/proc" && mount -t sysfs -o ro sys "$0/sys" && mount -t cgroup2 groups "$0/sys/fs/cgroup"
    mount -t tmpfs run "$0/run" && mount -t tmpfs -o mode=755 dev "$0/dev"
    while read -r file major minor; do mknod -m 666 "$0/dev/$file" c "$major" "$minor"; done <<<"null 1 3
zero 1 5
full 1 7
random 1 8
urandom 1 9
tty 5 0"
    mkdir -p "$0"/{dev/pts,dev/shm,old}
    mount -t devpts -o newinstance,ptmxmode=666 pts "$0/dev/pts" && ln -s pts/ptmx "$0/dev/ptmx"
    ip link set lo up
    cd "$0" && pivot_root . old && umount -l /old
    exec env -i container=nacre-boot PATH=/usr/sbin:/usr/bin:/sbin:/bin /sbin/init'
  wait_until 120 "Debian to stop" stopped "$name"
  wait "${pid_of[$name]}" 2>/dev/null || true # as the machine does that it was told to stop
  forget "$name"
  cp "$root/root/$name" "$work/log/$name.log"
  grep -qx passed "$work/log/$name.log" || fail "Debian's $name start"
}

# unpack_debian RELEASE PACKAGE...: unpacks the packages and all that they need, once; the directory is in $debian then. No package
# is configured, which is enough for clients and takes a fraction of the time.
unpack_debian() {
  local release=$1 state=$work/apt-$1 package apt
  shift
  debian=$top/.build-guest/$release-unpacked
  [[ ! -e $debian/made || $(<"$debian/made") != "$*" ]] || return 0
  say "unpacking packages of Debian $release"
  rm -rf --one-file-system "$debian"
  mkdir -p "$debian"/{usr/{bin,sbin,lib,lib64},etc,tmp} "$state"/{lists,archives}/partial
  ln -s usr/{bin,sbin,lib,lib64} "$debian"
  : >"$state/status"
  printf 'deb [signed-by=%s] %s %s main\n' /usr/share/keyrings/debian-archive-keyring.gpg \
    "${DEBIAN_MIRROR:-http://deb.debian.org/debian}" "$release" >"$state/list"
  apt=(apt-get -o "Dir::Etc::SourceList=$state/list" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State=$state"
    -o "Dir::State::status=$state/status" -o "Dir::Cache=$state" -o Debug::NoLocking=1 -o Acquire::GzipIndexes=false)
  {
    bounded 900 "${apt[@]}" update &&
      bounded 1800 "${apt[@]}" install --yes --download-only --no-install-recommends "$@"
  } >"$work/log/apt-$release.log" 2>&1 || fail "apt-get: $(tail -n 1 "$work/log/apt-$release.log")"
  for package in "$state"/archives/*.deb; do
    dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$debian"
  done
  echo 'root:x:0:0:root:/root:/bin/sh' >"$debian/etc/passwd"
  echo '127.0.0.1 localhost' >"$debian/etc/hosts"
  rm -rf "$state"
  echo "$*" >"$debian/made"
}
