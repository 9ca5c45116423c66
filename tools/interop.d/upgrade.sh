#!/usr/bin/env bash
# Three hosts get a new program and are upgraded at once: their daemons restart one host at a time, and virtual machines see no error. Then
# the new program of one host does not start, and the other hosts wait until it is repaired.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/hosts.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/hosts.sh"
# shellcheck source=tools/lib/stamp.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/stamp.sh"
# shellcheck source=tools/lib/upgrades.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/upgrades.sh"
start_work upgrade
cd "$work"
make_hosts 1

for build in first second third; do
  strip -o "$work/$build" "$NACRE"
  stamp "$work/$build" "$build"
done
NACRE=$work/first

upgrade() {
  on "$1"
  NACRE_CONF=$work/$1/cluster.conf NACRE_KEYRING=$work/$1/keyring bounded 400 "${at[@]}" "$work/bin$1/nacre" upgrade ||
    return
}

for host in 1 2 3; do install_on "$host" first; done
start 1 --mon-listen 10.77.1.1 --osds 1
start 2 --join "$(invite 1)"
start 3 --join "$(invite 2)"
wait_until 30 "three monitors to decide" monitors_are 3 3
wait_until 60 "three hosts to be healthy" is_healthy 1

start_machines

runs() { # BUILD COUNT: that many daemons run it
  ask 1 versions --format json | jq -e --arg build "+$1" --argjson count "$2" \
    '[.overall | to_entries[] | select(.key | endswith($build)) | .value] | add == $count' >"$work/log/versions.txt"
}
runs first 6 || fail "the versions are: $(ask 1 versions)"

say "three hosts are upgraded at once"
for host in 1 2 3; do install_on "$host" second; done
ask 1 log last 1 >"$work/log/before.txt"
for host in 1 2 3; do spawn "upgrade$host" upgrade "$host"; done
for host in 1 2 3; do
  await "upgrade$host" 400
  ((status == 0)) || fail "the upgrade of host $host: $(tail -n 1 "${log_of[upgrade$host]}")"
  tail -n 1 "${log_of[upgrade$host]}" | matches '^all daemons of this host run nacre .*+second$' || fail "host $host has another program"
done
runs second 6 || fail "the versions are: $(ask 1 versions)"
wait_until 60 "the hosts to be healthy" is_healthy 1
# Each OSD went down in the turn of its host. osd.0 is on host 1.
ask 1 log last 200 >"$work/log/cluster.txt"
awk '
  match($0, /host host[1-3] has the turn/) { turn = substr($0, RSTART + 9, 1); turns++ }
  match($0, /osd\.[0-2] is marked down/) { if (substr($0, RSTART + 4, 1) + 1 != turn) exit 1; downs++ }
  END { if (turns != 3 || downs != 3) exit 1 }' "$work/log/cluster.txt" || fail "not one host at a time: $(grep -E 'turn|down' "$work/log/cluster.txt")"
[[ $(upgrade 1) == 'all daemons of this host run '* ]] || fail "a second upgrade does something"

say "the new program of host 3 does not start"
for host in 1 2; do install_on "$host" third; done
printf '#!/bin/bash\n[[ $1 != up ]] || { echo "error while loading shared libraries" && exit 127; }\nexec "%s" "$@"\n' "$work/third" >"$work/broken"
chmod +x "$work/broken"
install_on 3 broken
spawn upgrade3 upgrade 3
await upgrade3 200
((status != 0)) || fail "host 3 is upgraded to a program that does not start"
tail -n 1 "${log_of[upgrade3]}" | matches "^nacre: \`nacre up.* has ended.*All other daemons of this host are as they were$" ||
  fail "the failure is: $(tail -n 1 "${log_of[upgrade3]}")"
for host in 1 2; do spawn "upgrade$host" upgrade "$host"; done
for host in 1 2; do
  wait_until 30 "host $host to wait" grep -q '^waits: host host3 has the turn' "${log_of[upgrade$host]}"
  running "host$host" || fail "host $host has ended"
done
runs second 4 || fail "the versions are: $(ask 1 versions)"

say "it is repaired"
install_on 3 third
forget host3
start 3
for host in 1 2; do
  await "upgrade$host" 400
  ((status == 0)) || fail "the upgrade of host $host: $(tail -n 1 "${log_of[upgrade$host]}")"
done
runs third 6 || fail "the versions are: $(ask 1 versions)"

end_machines

# A command in the turn of its host.
status=0
ask 2 turn -- bash -c "$NACRE turn show; exit 5" >"$work/log/turn.txt" || status=$?
((status == 5)) || fail "the exit status of a command is $status"
grep -q '^host host2 has the turn' "$work/log/turn.txt" || fail "host 2 does not have the turn: $(cat "$work/log/turn.txt")"
[[ $(ask 1 turn show) == 'no host has the turn' ]] || fail "the turn does not end"
for host in 3 2 1; do halt "host$host" 40; done
