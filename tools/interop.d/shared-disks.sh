#!/usr/bin/env bash
# Several OSDs share each disk. No two copies of a group are on one disk, so all OSDs of a disk can be killed while fio verifies
# what it writes. `nacre up` divides disks in this way, also when it is killed while it does, and refuses what does not fit.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
start_work shared-disks
cd "$work"

# are_apart COPIES: true when each group has so many copies, all of them on different disks.
are_apart() {
  n osd tree --format json >"$work/log/tree.json" && n pg ls --format json >"$work/log/pgs.json" &&
    jq -en --argjson copies "$1" --slurpfile tree "$work/log/tree.json" --slurpfile pgs "$work/log/pgs.json" '
      ([$tree[0].nodes[] | select(.type == "disk") | {name, osd: .children[]}] | map({(.osd | tostring): .name}) | add) as $disks
      | $pgs[0].pg_stats | length > 0 and all(.up | map($disks[tostring] // error("an OSD has no disk"))
        | length == $copies and (unique | length) == $copies)'
}

# A process for each OSD, so that those of one disk can be killed.
define_cluster "$work/cluster" 6
spawn_osd() {
  mkdir -p "$cluster/osd.$1"
  spawn "osd.$1" "$NACRE" osd "${small_journal[@]}" --data "$cluster/osd.$1" --mon "$mon_addr" --disk "d$(($1 / 2))" --capacity 4G \
    ${ENCRYPTED:+--encryption always}
}
start_cluster
wait_until 30 "copies on different disks" are_apart 3
wait_until 60 "a healthy cluster" health_is HEALTH_OK
image disk 128M
head -c 64M /dev/urandom >"$work/data"
bounded 60 nbdcopy "$work/data" "$uri"
for disk in 0 1 2; do
  spawn load timeout --foreground --kill-after=5 150 fio --name=load --ioengine=nbd --uri="$uri" --rw=randrw --bs=4k --iodepth=8 \
    --offset=64m --size=32m --verify=crc32c --verify_backlog=64 --verify_fatal=1 --time_based --runtime=15 --eta=always \
    --eta-newline=500ms
  wait_until 30 "the client to write" grep -q 'w=[1-9]' "${log_of[load]}"
  slay "osd.$((2 * disk))" "osd.$((2 * disk + 1))"
  is_missed() { n health detail | matches "disk .*-d$disk is down with osd.$((2 * disk)), osd.$((2 * disk + 1))"; }
  wait_until 30 "disk $disk to be missed" is_missed
  status=0
  wait "${pid_of[load]}" || status=$?
  forget load
  ((status == 0)) || fail "fio saw an error or something else than it had written: $(tail -n 5 "${log_of[load]}")"
  bounded 60 nbdcopy "$uri" "$work/copy"
  cmp -n $((64 << 20)) "$work/copy" "$work/data" || fail "the image is another without disk $disk"
  for osd in $((2 * disk)) $((2 * disk + 1)); do spawn_osd "$osd"; done
  wait_until 90 "a healthy cluster" health_is HEALTH_OK
done
stop_cluster

# `nacre up` with block devices, and a directory where one is mounted.
define_cluster "$work/up"
devices=()
for number in 0 1 2 3; do
  truncate -s 4G "$work/image.$number"
  devices+=("$(losetup --find --show "$work/image.$number")")
  on_exit losetup --detach "${devices[number]}"
  on_exit umount -q "$cluster/disk.$number"
done
mkfs.ext4 -q "${devices[2]}"
mkdir "$work/mounted"
mount "${devices[2]}" "$work/mounted"
on_exit umount -q "$work/mounted"
up=("$NACRE" up "${small_journal[@]}" --mon-listen "$mon_addr" --nbd-listen "$nbd_addr" --data "$cluster")
refused() { # WHAT OPTION...
  if bounded 30 "${up[@]}" "${@:2}" >"$work/log/refused.txt" 2>&1; then fail "nacre up ${*:2} is not refused"; fi
  grep -q "^nacre: .*$1" "$work/log/refused.txt" || fail "instead of '$1' it says: $(<"$work/log/refused.txt")"
}
refused '--osds-per-disk is 0: give 1 to 64' --osd-disk "${devices[0]}" --osds-per-disk 0
refused '--osds-per-disk is for new disks: name them with --osd-disk' --osds-per-disk 2
refused "${devices[0]} has 4096 MiB: 9 OSDs take 4608 at least" --osd-disk "${devices[0]}" --osds-per-disk 9

disks=(--osd-disk "${devices[0]}" --osd-disk "${devices[1]}" --osd-disk "$work/mounted" --osds-per-disk 2)
# Killed at several steps of its first start, it goes on with the next one.
for step in disks osd.0/block osd.1/lock osd.3/block; do
  spawn up "${up[@]}" "${disks[@]}"
  until [[ -e $cluster/$step ]]; do running up || fail "nacre up ended before $step: $(tail -n 1 "${log_of[up]}")"; done
  slay up
done
spawn up "${up[@]}" "${disks[@]}"
await_ready up 90
[[ $(n osd ls | wc -l) == 6 ]] || fail "instead of six OSDs there are: $(n osd tree)"
wait_until 30 "copies on different disks" are_apart 3
n osd df --format json | jq -e '[.nodes[] | select(.id < 2) | .kb] | length == 2 and add < 4 * 1024 * 1024' >"$work/log/df.txt" ||
  fail "two OSDs have more space than their disk: $(n osd df)"
image disk 64M
bounded 60 nbdcopy "$work/data" "$uri"
halt up 40
refused 'has 2 OSDs already, not 3' --osd-disk "$work/mounted" --osds-per-disk 3
umount "$cluster/disk.0" "$cluster/disk.1"

# Another disk comes, and one goes.
spawn up "${up[@]}" --osd-disk "${devices[3]}" --osds-per-disk 2
await_ready up 90
bounded 30 nbdcopy "$uri" - | cmp - "$work/data" || fail "the image differs after a new start"
mapfile -t gone < <(n osd tree --format json | jq '.nodes[] | select(.type == "disk" and (.name | endswith("disk.2"))).children[]')
((${#gone[@]} == 2)) || fail "disk.2 has not two OSDs: $(n osd tree)"
n osd out "${gone[@]}" >>"$work/log/commands.txt"
wait_until 90 "the data to leave the disk" n osd safe-to-destroy "${gone[@]}"
remove() { n osd down "${gone[@]}" && n osd purge "${gone[@]}"; }
wait_until 60 "the disk to be removed" remove
! n osd tree | grep 'disk\.2' || fail "the disk is still there: $(n osd tree)"
wait_until 30 "copies on different disks" are_apart 3
bounded 30 nbdcopy "$uri" - | cmp - "$work/data" || fail "the image differs without the disk"
halt up 40
