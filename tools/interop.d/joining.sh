#!/usr/bin/env bash
# Hosts join with the commands that `nacre up` prints. One that is killed at any step of it goes on with the same token, and has joined once
# in the end. A clone of it has its name, too. Another brings disks, of which those that hold anything are refused. The addresses of both come
# late.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/hosts.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/hosts.sh"
start_work joining
cd "$work"
make_hosts 1

# An address that is mistyped leaves nothing behind that would stand in the way of what follows.
on 1
for address in 10.77.1.99 0.0.0.0 no.such.host; do
  if bounded 30 "${at[@]}" "$NACRE" up --data "$work/1" --mon-listen "$address" >"$work/log/refused.txt" 2>&1; then
    fail "a monitor listens at $address"
  fi
  grep -qE "^nacre: --mon-listen $address:6789(: the host name is not known| is no address of this host)" "$work/log/refused.txt" ||
    fail "instead of naming the address it says: $(cat "$work/log/refused.txt")"
  [[ ! -e $work/1 ]] || fail "--mon-listen $address has left something"
done

# A host that knows its own name as 127.0.1.1, as Debian's installer has it.
printf '127.0.0.1 localhost\n127.0.1.1 host1\n' >"$work/hosts"
# shellcheck disable=SC2016  # the inner shell expands
if bounded 30 "${at[@]}" unshare --mount bash -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$work/hosts" \
  "$NACRE" up --data "$work/1" --mon-listen host1 >"$work/log/refused.txt" 2>&1; then
  fail "a monitor listens where no other host reaches it"
fi
grep -q '^nacre: --mon-listen host1:6789: here host1 is 127.0.1.1, .*: 10.77.1.1$' "$work/log/refused.txt" ||
  fail "instead of the address it says: $(cat "$work/log/refused.txt")"

# A cluster of this host alone becomes one of several, and has as many OSDs as it was begun with.
up 1 --osds 2
on 1
bounded 30 "${at[@]}" "$NACRE" auth enable --keyring "$work/1/keyring" >"$work/log/enable.txt"
halt host1 40
up 1
halt host1 40
up 1 --mon-listen 10.77.1.1
[[ $(ask 1 osd ls | wc -l) == 2 ]] || fail "instead of two OSDs there are: $(ask 1 osd tree)"
halt host1 40
rm -r "$work/1"

up 1 --mon-listen 10.77.1.1 --osds 2
eval "$(grep '^    export ' "${log_of[host1]}")"
on 1
bounded 30 "${at[@]}" "$NACRE" status >"$work/log/status.txt" || fail "the printed line does not lead to the cluster"
unset NACRE_CONF NACRE_KEYRING
token=$(sed -n 's/.* --join //p' "${log_of[host1]}")

# die_at CONDITION...: joins, and is killed as soon as that is true. Nothing here waits: each step takes a moment only.
die_at() {
  on 2
  spawn host2 "${at[@]}" "$NACRE" up --data "$work/2" --join "$token"
  until "$@"; do running host2 || fail "joining ended before '$*': $(tail -n 1 "${log_of[host2]}")"; done
  slay host2
}
has() { [[ -e $work/2/$1 ]]; }
says() { grep -q "^ready $1" "${log_of[host2]}"; }
for file in keyring cluster.conf mon.host2 mon.host2/maps osd.0 osd.0/lock osd.0/block; do die_at has "$file"; done
for daemon in mon osd nbd; do die_at says "$daemon"; done
up 2 # which takes the token away, too
if ask 1 auth ls | matches invited; then fail "its token opens the cluster still"; fi
[[ $(ask 2 osd ls | wc -l) == 3 ]] || fail "a host that was killed while it joined has left OSDs: $(ask 2 osd tree)"
[[ $(ask 2 mon dump | grep -c host2) == 1 ]] || fail "it has left monitors: $(ask 2 mon dump)"
halt host2 40

# start_late NAME DIR: `nacre up` on the third host, whose address comes after it, as at boot.
start_late() {
  ip -n "$hosts_name-3" addr del 10.77.1.3/24 dev eth1
  spawn "$1" "${at[@]}" "$NACRE" up --data "$2"
  wait_until 20 "$1 to miss its address" grep -q 'waits for its address 10.77.1.3' "${log_of[$1]}"
  ip -n "$hosts_name-3" addr add 10.77.1.3/24 dev eth1
  wait_until 60 "$1 to serve" grep -q '^ready$' "${log_of[$1]}"
}

# While it is away a clone of it joins on the third, which has its name, too. Both monitors decide in the end.
as_clone() { on 3 && at[-1]=2; }
as_clone
spawn clone "${at[@]}" "$NACRE" up --data "$work/clone" --join "$(invite 1)" --osds 0
wait_until 60 "the clone to serve" grep -q '^ready$' "${log_of[clone]}"
up 2 --join "$token"
wait_until 30 "three monitors to decide" monitors_are 1 3
[[ $(ask 1 quorum_status --format json | jq -r '.quorum_names | sort | join(" ")') == 'a host2 host2-2' ]] ||
  fail "hosts of one name are not told apart: $(ask 1 mon dump)"
halt clone 40
as_clone
# The copy that somebody makes before an upgrade is not taken for its monitor.
cp -a "$work/clone/mon.host2-2" "$work/clone/mon.host2-2.bak"
start_late clone "$work/clone"
wait_until 30 "the clone's monitor to decide again" monitors_are 1 3
halt clone 40
as_clone
if bounded 30 "${at[@]}" "$NACRE" up --data "$work/clone" --mon-listen 10.77.1.9 >"$work/log/refused.txt" 2>&1; then
  fail "a monitor listens at the address of nobody"
fi
grep -q '^nacre: --mon-listen 10.77.1.9:6789 is no address of this host: it has 127.0.0.1, 10.77.1.3' "$work/log/refused.txt" ||
  fail "instead of naming the address it says: $(cat "$work/log/refused.txt")"
ask 1 health | matches 'all copies of an object may lie on one host: 2 hosts for 3 copies' ||
  fail "nobody is warned that one host may have all copies: $(ask 1 health)"

# refused HOST WHAT OPTION...: `nacre up` ends with one line that says this.
refused() {
  on "$1"
  if bounded 30 "${at[@]}" "$NACRE" up --data "$work/none" "${@:3}" >"$work/log/refused.txt" 2>&1; then
    fail "nacre up ${*:3} is not refused"
  fi
  grep -q "^nacre: .*$2" "$work/log/refused.txt" || fail "instead of '$2' it says: $(cat "$work/log/refused.txt")"
}
refused 3 'auth invite' --join "$token"
refused 3 'no whole token' --join "${token%?????}"
refused 3 'a cluster begins with a monitor' --no-mon

# Disks for the third.
token=$(invite 2)
truncate -s 2G "$work/disk"
disk=$(losetup --find --show "$work/disk")
on_exit losetup --detach "$disk"
mkdir "$work/directory"
mkfs.ext4 -q -L precious "$disk"
refused 3 "$disk holds a file system (ext4) called 'precious'" --join "$token" --osd-disk "$disk"
wipefs --quiet --all "$disk"
refused 3 "$disk holds data at byte" --join "$token" --osd-disk "$disk"
blkdiscard --force --zeroout "$disk" 2>"$work/log/blkdiscard.txt"
echo 'label: gpt' | sfdisk --quiet --no-reread --no-tell-kernel "$disk"
refused 3 "$disk holds a partition table (gpt)" --join "$token" --osd-disk "$work/directory" --osd-disk "$disk"
blkdiscard --force --zeroout "$disk" 2>"$work/log/blkdiscard.txt"
: >"$work/directory/file"
refused 3 "directory holds 'file'" --join "$token" --osd-disk "$disk" --osd-disk "$work/directory"
rm "$work/directory/file"
up 3 --join "$token" --osd-disk "$disk" --osd-disk "$work/directory"
[[ $(ls "$work/3") == *osd.0*osd.1* && ! -e $work/3/osd.2 ]] || fail "instead of an OSD for each disk there are: $(ls "$work/3")"
[[ -e $work/directory/block && ! -e $work/3/osd.0/block ]] || fail "an OSD is not on its disk"
wait_until 60 "three hosts to be healthy" is_healthy 3
ask 3 osd crush rule dump --format json | matches chooseleaf_firstn || fail "copies may still lie on one host"

# The mount is gone with the process, as after a restart of the host. Without its disk an OSD is named and not made anew.
halt host3 40
on 3
start_late host3 "$work/3"
wait_until 60 "the third host to be whole again" is_healthy 3
halt host3 40
losetup --detach "$disk"
up 3
wait_until 10 "the disk to be missed" grep -q "the OSD in $work/3/osd.0 has ended: its disk is not there" "${log_of[host3]}"
[[ ! -e $work/3/osd.0/block ]] || fail "a new OSD was made where a disk was"
for host in 3 2 1; do halt "host$host" 40; done
