#!/usr/bin/env bash
# A host is drained and removed with a command each, while a machine on another host uses its disk. After it the keys of the host open nothing,
# its gateway serves nothing, and the others have new keys, with which they start again.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/hosts.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/hosts.sh"
start_work removal
cd "$work"
make_hosts 1

up 1 --mon-listen 10.77.1.1 --osds 1
up 2 --join "$(invite 1)"
up 3 --join "$(invite 2)"
wait_until 30 "three monitors to decide" monitors_are 1 3
wait_until 60 "three hosts to be healthy" is_healthy 1
ask 1 rbd create --size 16M vm
ask 1 auth get-or-create client.vms mon 'profile rbd' osd 'profile rbd' -o "$work/vms"
cp "$work/1/keyring" "$work/before"

# refused WHAT ARGUMENT...: the command says this in one line.
refused() {
  if ask 1 "${@:2}" >"$work/log/refused.txt" 2>&1; then fail "nacre ${*:2} is not refused"; fi
  grep -q "^nacre: .*$1" "$work/log/refused.txt" || fail "instead of '$1' it says: $(cat "$work/log/refused.txt")"
}
refused 'places for 2 of the 3 copies' host drain host3
refused 'host drain host3. first' host rm host3
ask 1 osd pool set rbd size 2
ask 1 host drain host3 >"$work/log/drain.txt" || fail "the host is not drained: $(cat "$work/log/drain.txt")"
[[ $(ask 1 host ls --format json | jq -r '.[] | select(.host == "host3").state') == drained ]] || fail "$(ask 1 host ls)"

# Host 2 would miss its new keys.
halt host2 40
wait_until 30 "host 2 to be missed" eval "ask 1 health | matches '1 osds down'"
refused 'would miss its new key' host rm host3 --yes-i-really-mean-it
up 2
wait_until 60 "host 2 to be back" is_healthy 1

on 2
spawn load timeout --foreground --kill-after=5 150 "${at[@]}" fio --name=load --ioengine=nbd \
  --uri="nbd://127.0.0.1/rbd/vm" --rw=randrw --bs=4k --iodepth=8 --size=16M --verify=crc32c --verify_backlog=64 \
  --time_based --runtime=20
wait_until 30 "the load to begin" grep -q "uses rbd/vm" "${log_of[host2]}"
# remove COMMAND...: runs it by that. When it is cut off, the same command finishes it, once the host has the administrator's new key.
remove() {
  on 1
  NACRE_CONF=$work/1/cluster.conf NACRE_KEYRING=$work/1/keyring "$@" "${at[@]}" "$NACRE" host rm host3 >"$work/log/rm.txt" 2>&1
}
# Daemons have at least five seconds to write their new keys.
if remove timeout --foreground 3; then fail "a host is removed before the others can have new keys"; fi
wait_until 60 "the host to be removed" remove bounded 60
grep -q 'nacre auth rotate client.vms' "$work/log/rm.txt" || fail "client.vms is not named: $(cat "$work/log/rm.txt")"

# opens_nothing HOST KEYRING ENTITY: with that key no monitor answers.
opens_nothing() {
  on "$1"
  if bounded 30 "${at[@]}" "$NACRE" auth get client.admin -m 10.77.1.1,10.77.1.2 \
    -n "$3" -k "$2" --connect-timeout 3 >"$work/log/old.txt" 2>&1; then
    fail "the old key of $3 opens the cluster"
  fi
}
opens_nothing 3 "$work/3/keyring" client.admin
opens_nothing 3 "$work/3/keyring" client.nbd.host3
opens_nothing 3 "$work/3/mon.host3/maps/keyring" mon.host3
opens_nothing 3 "$work/3/osd.0/keyring" osd.2
opens_nothing 1 "$work/before" client.admin
# Nor has the host learnt the new ones.
key=$(ask 1 auth get-key client.admin)
if grep -raqF "$key" "$work/3"; then fail "the removed host has the new key of client.admin"; fi
on 3
if bounded 2 "${at[@]}" nbdinfo --size nbd://127.0.0.1/rbd/vm >"$work/log/nbdinfo.txt" 2>&1; then fail "the removed host has disks"; fi
if ask 1 osd tree | matches host3; then fail "something is left: $(ask 1 osd tree)"; fi

status=0
wait "${pid_of[load]}" || status=$?
forget load
((status == 0)) || fail "fio saw an error: $(tail -n 5 "${log_of[load]}")"
for host in 1 2; do
  halt "host$host" 40
  up "$host"
  ask "$host" host ls >"$work/log/hosts.txt" || fail "host $host has no key after its start"
done
[[ -e $work/2/osd.1/block && ! -e $work/2/osd.0 ]] || fail "the directory of osd.1 has another number: $(ls "$work/2")"
for host in 3 2 1; do halt "host$host" 40; done
