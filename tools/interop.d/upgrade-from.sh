#!/usr/bin/env bash
# Three hosts of an earlier release, whose program FORMER names, get the present one: one after the other, while virtual machines write to
# their disks. Then the cluster goes to the newest level, and all data is there.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/hosts.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/hosts.sh"
# shellcheck source=tools/lib/upgrades.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/upgrades.sh"
former=$(realpath -e "${FORMER:?names the program of an earlier release}")
osd_options=() # the former program may not know them
start_work upgrade-from
cd "$work"
make_hosts 1
cp "$former" "$work/former"
cp "$NACRE" "$work/present"

for host in 1 2 3; do install_on "$host" former; done
NACRE=$work/former
start 1 --mon-listen 10.77.1.1 --osds 1
start 2 --join "$(invite 1)"
start 3 --join "$(invite 2)"
wait_until 30 "three monitors to decide" monitors_are 3 3
wait_until 60 "three hosts to be healthy" is_healthy 1
ask 1 rbd create --size 16M kept
ask 1 rbd snap create kept@before
start_machines

for host in 3 2 1; do
  say "host $host gets the present program"
  install_on "$host" present
  # Commands of the former release find the cluster as long as it has one daemon of that release, and so do those of this one.
  halt "host$host" 40
  start "$host"
  wait_until 60 "three monitors to decide" monitors_are "$host" 3
  is_whole() { ask "$host" status --format json | jq -e '.osdmap | .num_up_osds == 3' && ask "$host" pg stat | matches '^[0-9]* pgs: [0-9]* active+clean;'; }
  wait_until 90 "the cluster to be whole again" is_whole
done
NACRE=$work/present
ask 1 config set mon mon_level_delay 1
newest=$(ask 1 --version | awk '{ sub(/[+].*/, "", $2); print $2 }')
has_newest_level() { [[ $(ask 1 osd dump --format json | jq -r .require_osd_release) == "$newest" ]]; }
wait_until 60 "the cluster to go to the level of $newest" has_newest_level
wait_until 30 "three hosts to be healthy" is_healthy 1
end_machines
[[ $(ask 2 rbd snap ls kept --format json | jq -r '.[].name') == before ]] || fail "a snapshot is lost"
for host in 3 2 1; do halt "host$host" 40; done
