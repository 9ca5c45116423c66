#!/usr/bin/env bash
# Images go to a real Ceph and come back, with their snapshots, by files and through pipes; then each side goes on with what the
# other has changed. Skipped where Debian's Ceph is not installed: it takes minutes to fetch.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/packages.sh
source "$lib/packages.sh"
# shellcheck source=tools/lib/ceph.sh
source "$lib/ceph.sh"
[[ -z ${NACRE_REQUIRE_PROGRAMS:-} ]] || need_packages "${ceph_packages[@]}"
for package in "${ceph_packages[@]}"; do
  installed "$package" || { say "skipped: the package $package is not installed" && exit 0; }
done
begin_section ceph-streams
start_ceph "$work/ceph"

ceph_rbd() { bounded 60 /usr/bin/rbd -c "$ceph_dir/ceph.conf" "$@" 2>>"$work/log/ceph-rbd.txt"; }
# What an image is: the sum of each snapshot and of the image as it is, and the snapshots' names, sizes and protection.
state() {
  local rbd=$1 image=$2 snapshot
  for snapshot in $($rbd snap ls "$image" --format json | jq -r '.[].name'); do
    printf '%s %s\n' "$snapshot" "$($rbd export --no-progress "$image@$snapshot" - | sha256sum)"
  done
  printf 'now %s\n' "$($rbd export --no-progress "$image" - | sha256sum)"
  $rbd snap ls "$image" --format json | jq -c '.[] | [.name, .size, .protected]'
  $rbd info "$image" --format json | jq -c '[.size, .order]'
}
# same WHAT HERE THERE: an image of ours and one of Ceph's are the same.
same() {
  state rbd "$2" >"$work/log/here.txt"
  state ceph_rbd "$3" >"$work/log/there.txt"
  diff "$work/log/here.txt" "$work/log/there.txt" >&2 || fail "$1: $2 is not what Ceph's $3 is"
}
change_here() { bounded 30 qemu-io -f raw "${@:2}" "$(nbd_uri "$1")" >>"$work/log/qemu-io.txt"; }
change_there() { bounded 30 qemu-io -f raw "${@:2}" "rbd:rbd/$1:conf=$ceph_dir/ceph.conf" >>"$work/log/qemu-io.txt"; }

# A history with everything in it: another size, holes, stored zeros, a protected snapshot, and one that was removed.
rbd create --size 24M --object-size 1M rbd/ours
change_here ours -c 'write -P 0x11 0 5M' -c 'write -P 0x22 20M 300k'
rbd snap create --no-progress rbd/ours@a
change_here ours -c 'write -P 0x33 1M 100k' -c 'discard 2M 2M' -c 'write -P 0 4M 512k'
rbd snap create --no-progress rbd/ours@gone
rbd resize --no-progress --size 30M rbd/ours
change_here ours -c 'write -P 0x44 27M 2M'
rbd snap create --no-progress rbd/ours@b
rbd snap protect rbd/ours@b
rbd snap rm --no-progress rbd/ours@gone
rbd resize --no-progress --size 22M --allow-shrink rbd/ours
change_here ours -c 'write -P 0x55 512 1024'

# There and back at once.
rbd export --no-progress --export-format 2 rbd/ours "$work/ours"
ceph_rbd import --no-progress --export-format 2 "$work/ours" rbd/theirs
same "by a file" rbd/ours rbd/theirs
rbd export --no-progress --export-format 2 rbd/ours - | ceph_rbd import --no-progress --export-format 2 - rbd/piped
same "through a pipe" rbd/ours rbd/piped
ceph_rbd export --no-progress --export-format 2 rbd/theirs "$work/theirs"
rbd import --no-progress --export-format 2 "$work/theirs" rbd/back
same "back by a file" rbd/back rbd/theirs
ceph_rbd export --no-progress --export-format 2 rbd/theirs - | rbd import --no-progress --export-format 2 - rbd/back-piped
same "back through a pipe" rbd/back-piped rbd/theirs

# Each goes on with what the other has changed. What was written since the last snapshot stays behind.
for image in back theirs; do
  command=rbd
  [[ $image == back ]] || command=ceph_rbd
  $command snap unprotect "rbd/$image@b"
  $command snap rollback --no-progress "rbd/$image@b"
done
change_there theirs -c 'write -P 0x66 3M 1M' -c 'discard 0 1M' -c 'write -P 0x77 29M 70k'
ceph_rbd snap create --no-progress rbd/theirs@c
ceph_rbd export-diff --no-progress --from-snap b rbd/theirs@c - | rbd import-diff --no-progress - rbd/back
same "with Ceph's changes" rbd/back rbd/theirs
change_here back -c 'write -P 0x88 3500k 900k' -c 'discard 27M 1M' -c 'write -P 0x99 12345344 5120'
rbd resize --no-progress --size 40M rbd/back
change_here back -c 'write -P 0xaa 39M 1M'
rbd snap create --no-progress rbd/back@d
rbd export-diff --no-progress --from-snap c rbd/back@d "$work/c-d"
ceph_rbd import-diff --no-progress "$work/c-d" rbd/theirs
same "with our changes" rbd/back rbd/theirs

# A clone goes as what it reads as, whole and from a snapshot on.
rbd clone rbd/back@d rbd/clone
change_here clone -c 'write -P 0xbb 3M 6k' -c 'discard 39M 512k'
rbd snap create --no-progress rbd/clone@mine
rbd export --no-progress --export-format 2 rbd/clone - | ceph_rbd import --no-progress --export-format 2 - rbd/clone
same "a clone" rbd/clone rbd/clone
ceph_rbd snap protect rbd/theirs@c
ceph_rbd clone rbd/theirs@c rbd/their-clone
change_there their-clone -c 'write -P 0xcc 7M 10k'
ceph_rbd snap create --no-progress rbd/their-clone@mine
ceph_rbd export --no-progress --export-format 2 rbd/their-clone - | rbd import --no-progress --export-format 2 - rbd/their-clone
same "Ceph's clone" rbd/their-clone rbd/their-clone
stop_cluster
