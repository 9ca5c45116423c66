#!/usr/bin/env bash
# Three monitors decide together. Their leader is killed again and again while fio writes and verifies and images come and go: no client
# sees an error, and all of them have the same maps in the end. Then how long one waits, and what a minority, a name that is taken, a
# lost disk and a monitor of another cluster are told. ROUNDS is how often the leader is killed (12: some minute).
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
start_work quorum
cd "$work"
define_cluster "$work/cluster"
mkdir "$cluster"
declare -A address=([a]=$mon_addr)
for name in b c; do
  pick_port
  address[$name]=127.0.0.1:$port
done

# mon NAME [ARGUMENT...]: starts a monitor.
mon() {
  spawn "mon.$1" "$NACRE" mon --name "$1" --data "$cluster/mon.$1" --listen "${address[$1]}" "${@:2}"
  await_ready "mon.$1"
}
leader() { n mon dump --format json | jq -re .quorum_leader_name; }
decide() { [[ $(n mon dump --format json | jq -r '.quorum_names | sort | join(" ")') == "$1" ]]; }

mon a
for name in b c; do mon "$name" --join "${address[a]}"; done
wait_until 10 "b and c to know all epochs" n mon add b c
mon_addr=${address[a]},${address[b]},${address[c]}
wait_until 10 "three monitors to decide" decide 'a b c'
for ((i = 0; i < osds; i++)); do
  spawn_osd "$i"
  await_ready "osd.$i" 60
done
start_nbd

# Images and disks go on.
image steady 64M
written() {
  until [[ -e $work/enough ]]; do
    fio --name=steady --ioengine=nbd --uri="$uri" --rw=randwrite --bs=16k --size=64m --iodepth=8 --rate_iops=400 \
      --verify=crc32c --verify_fatal=1 --do_verify=1 || return 1
  done
}
images() {
  local i
  for ((i = 0; ; i++)); do
    rbd create --size 16M "rbd/image$i" && rbd snap create "rbd/image$i@one" && rbd ls >/dev/null &&
      rbd snap rm "rbd/image$i@one" && rbd rm "rbd/image$i" || return 1
    echo "$i" >"$work/images"
    [[ ! -e $work/enough ]] || return 0
  done
}
spawn images images
spawn written written
for ((round = 0; round < ${ROUNDS:-12}; round++)); do
  first=$(leader)
  slay "mon.$first"
  sleep 1
  mon "$first"
  wait_until 20 "three monitors to decide again" decide 'a b c'
  sleep 1
  running written || fail "fio saw an error when mon.$first died"
  running images || fail "images had an error when mon.$first died"
done
: >"$work/enough"
for name in written images; do
  wait_until 90 "the last of $name" stopped "$name"
  wait "${pid_of[$name]}" || fail "$name had an error over the deaths of leaders"
  forget "$name"
done
say "$(<"$work/images") images came and went while $round leaders were killed"

# How long a command waits for another leader, and what a change costs. Each is a process of its own.
milliseconds() {
  local begin
  begin=$(now_ms)
  "$@" >/dev/null
  echo $(($(now_ms) - begin))
}
middle() { sort -n | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] " ms, at most " all[NR] " ms" }'; }
for ((i = 0; i < 5; i++)); do
  first=$(leader)
  slay "mon.$first"
  milliseconds n osd set noout
  mon "$first"
  wait_until 20 "three monitors to decide again" decide 'a b c'
  sleep 2
done >"$work/waited"
say "a change asked for when the leader has just died: $(middle <"$work/waited")"
for ((i = 0; i < 20; i++)); do milliseconds n osd set noscrub; milliseconds n osd unset noscrub; done >"$work/changes"
for ((i = 0; i < 20; i++)); do milliseconds n osd stat; done >"$work/reads"
python3 - "$work/flushed" <<'EOF' >"$work/flushes"
import os, sys, time
with open(sys.argv[1], "wb") as file:
    for _ in range(50):
        file.write(bytes(4096))
        file.flush()
        begin = time.monotonic()
        os.fdatasync(file.fileno())
        print(round((time.monotonic() - begin) * 1000, 2))
EOF
say "a change: $(middle <"$work/changes"); a question: $(middle <"$work/reads"); a flush here: $(middle <"$work/flushes")"
n osd unset noout >"$work/log/noout.txt"

# A name that is taken, and a disk that is lost.
pick_port
address[other]=127.0.0.1:$port
spawn other "$NACRE" mon --name b --data "$cluster/other" --listen "${address[other]}" --join "$mon_addr"
await_ready other
refused() { ! n mon add b >"$work/log/taken.txt" 2>&1 && grep -q "a monitor 'b' decides already" "$work/log/taken.txt"; }
wait_until 10 "a second monitor b to be refused" refused
halt other
gone() { ! n mon dump --format json | matches "${address[other]}"; }
wait_until 10 "the second monitor b to be forgotten" gone
slay mon.b
rm -r "$cluster/mon.b"
mon b --join "${address[a]},${address[c]}"
wait_until 20 "a monitor b with another disk to be taken" n mon add b
wait_until 20 "three monitors to decide again" decide 'a b c'

# A monitor of another cluster.
spawn stranger "$NACRE" mon --name d --data "$cluster/stranger" --listen "${address[other]}"
await_ready stranger
halt stranger
spawn stranger "$NACRE" mon --name d --data "$cluster/stranger" --listen "${address[other]}" --join "$mon_addr"
told() { grep -q 'cluster' "${log_of[stranger]}"; }
wait_until 20 "a monitor of another cluster to be told so" told
say "a monitor of another cluster says: $(grep cluster "${log_of[stranger]}" | sed -n 1p | cut -c1-300)"
slay stranger

# A minority says at once whom it misses.
halt nbd
for ((i = 0; i < osds; i++)); do halt "osd.$i"; done
epoch=$(n osd dump --format json | jq .epoch)
slay mon.a mon.b
sleep 1.5
begin=$(now_ms)
if n osd stat >"$work/log/minority.txt" 2>&1; then fail "one of three monitors answers"; fi
took=$(($(now_ms) - begin))
grep -q 'no quorum: mon.c does not reach' "$work/log/minority.txt" || fail "a minority says: $(<"$work/log/minority.txt")"
for name in a b; do
  grep -q "$name at ${address[$name]}" "$work/log/minority.txt" || fail "a minority does not name $name"
done
((took <= 1000 * ${PATIENCE:-1})) || fail "a minority says so after $took ms"
say "a minority says after $took ms: $(tail -n 1 "$work/log/minority.txt")"

# Each goes on alone from what it has, which is the same.
for name in a b; do mon "$name"; done
wait_until 20 "three monitors to decide again" decide 'a b c'
sleep 1
for name in a b c; do halt "mon.$name"; done
for name in a b c; do
  mon "$name" --accept-lost-epochs "$epoch"
  mon_addr=${address[$name]}
  n osd dump --format json >"$work/map.$name"
  n osd getcrushmap -o "$work/crush.$name" >"$work/log/crush.txt" 2>&1
  n auth ls >"$work/keys.$name" 2>&1 || true
  halt "mon.$name"
done
for name in b c; do
  for what in map crush keys; do
    cmp "$work/$what.a" "$work/$what.$name" || fail "monitors a and $name have another $what"
  done
done
