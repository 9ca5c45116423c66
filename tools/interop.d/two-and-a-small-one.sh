#!/usr/bin/env bash
# Two hosts with data and a small third one that only has a monitor. With two copies on each of the two any host may die, as
# docs/hosts.md says, and writes go on.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/hosts.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/hosts.sh"
start_work two-and-a-small-one
cd "$work"
make_hosts 1

up 1 --mon-listen 10.77.1.1 --osds 2
up 2 --join "$(invite 1)" --osds 2
up 3 --join "$(invite 1)" --osds 0
[[ ! -e $work/3/osd.0 ]] || fail "the small host has an OSD"
wait_until 30 "three monitors to decide" monitors_are 3 3

# The commands of the page.
NACRE_CONF=$work/1/cluster.conf NACRE_KEYRING=$work/1/keyring
export NACRE_CONF NACRE_KEYRING
on 1
nacre() { bounded 30 "${at[@]}" "$NACRE" "$@"; }
eval "$(awk '/^nacre osd getcrushmap -o map/ { shown = 1 } /^```/ { shown = 0 } shown' "$top/docs/hosts.md")"
unset NACRE_CONF NACRE_KEYRING
ask 3 osd pool get rbd min_size | matches 2 || fail "one copy is enough: $(ask 3 osd pool get rbd min_size)"
wait_until 60 "four copies of all" is_healthy 3
ask 1 pg dump --format json >"$work/log/groups.json"

ask 1 rbd create --size 32M vm1
for host in 1 2; do
  on $((3 - host))
  spawn load timeout --foreground --kill-after=5 150 "${at[@]}" fio --name=load --ioengine=nbd --uri=nbd://127.0.0.1/rbd/vm1 \
    --rw=randrw --bs=4k --iodepth=8 --size=32M --verify=crc32c --verify_backlog=64 --time_based --runtime=20
  wait_until 30 "the load to begin" grep -q 'uses rbd/vm1' "${log_of[host$((3 - host))]}"
  slay "host$host"
  is_missed() { ask 3 health | matches '2 osds down'; }
  wait_until 30 "host $host to be missed" is_missed
  bounded 30 "${at[@]}" nbdinfo nbd://127.0.0.1/rbd/vm1 >"$work/log/info.txt" || fail "the image is gone with host $host"
  status=0
  wait "${pid_of[load]}" || status=$?
  forget load
  ((status == 0)) || fail "fio saw an error or something else than it had written: $(tail -n 5 "${log_of[load]}")"
  up "$host"
  wait_until 60 "host $host to be whole again" is_healthy 3
done
for host in 3 2 1; do halt "host$host" 40; done
