#!/usr/bin/env bash
# The first of three hosts is set back to a snapshot: to one from before the others came, and to one of the night before. It answers with nothing
# old, learns what has happened since, and is a host like the others again. Its OSD is no witness of what its disk has forgotten.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/hosts.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/hosts.sh"
start_work restored-host
cd "$work"
make_hosts 1

# snapshot NAME: of the disk of host 1, which is stopped for it and starts again.
snapshot() {
  halt host1 40
  cp -a "$work/1" "$work/$1"
  up 1
}
# restore NAME: host 1 begins again with that.
restore() {
  slay host1
  rm -r "${work:?}/1"
  cp -a "$work/$1" "$work/1"
  up 1
}
write_disk() { # HOST FILE
  head -c 4M /dev/urandom >"$work/$2"
  on "$1"
  bounded 30 "${at[@]}" nbdcopy --flush "$work/$2" nbd://127.0.0.1/rbd/vm1
}
expect_disk() { # HOST FILE
  on "$1"
  bounded 60 "${at[@]}" nbdcopy nbd://127.0.0.1/rbd/vm1 - | cmp - "$work/$2" || fail "host $1 reads something else than $2"
}

up 1 --mon-listen 10.77.1.1 --osds 1
snapshot alone
up 2 --join "$(invite 1)"
up 3 --join "$(invite 2)"
wait_until 30 "three monitors to decide" monitors_are 3 3
wait_until 60 "three hosts to be healthy" is_healthy 1
ask 1 rbd create --size 4M vm1
write_disk 2 first

restore alone
[[ $(ask 1 rbd ls) == vm1 ]] || fail "host 1 answers with what it knew before"
expect_disk 1 first
wait_until 60 "its monitor to decide again" monitors_are 3 3
wait_until 60 "the cluster to be healthy again" is_healthy 2
ask 2 log last 100 | matches 'osd.0 comes back with an older copy' || fail "the log does not name the older disk"

# The others that are there know no more than its older disk: host 3 was away when the newest data was written, and the OSD of host 2 is.
snapshot night
wait_until 60 "the cluster to be healthy with host 1" is_healthy 2
halt host3 40
wait_until 30 "the OSD of host 3 to be missed" eval "ask 2 health | matches '1 osds down'"
write_disk 2 second
halt host1 40
halt host2 40
rm -r "${work:?}/1"
cp -a "$work/night" "$work/1"
mkdir "$work/away"
mv "$work/2/osd."* "$work/away"
for host in 1 2 3; do
  on "$host"
  spawn "host$host" "${at[@]}" "$NACRE" up --data "$work/$host"
done
for host in 1 2 3; do wait_until 90 "host $host to serve" serves_or_ended "$host"; done
wait_until 60 "the groups to wait for the newer copy" eval "ask 2 health detail | matches PG_AVAILABILITY"
on 1
if bounded 8 "${at[@]}" nbdcopy nbd://127.0.0.1/rbd/vm1 "$work/old"; then fail "host 1 serves what it had before"; fi
halt host2 40
mv "$work/away/osd."* "$work/2"
up 2
expect_disk 1 second
wait_until 90 "the cluster to be healthy at the end" is_healthy 2
