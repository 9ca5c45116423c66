#!/usr/bin/env bash
# The commands around images, on a cluster that serves them: other names, the trash, namespaces, metadata, limits that hold, and
# snapshots of several images at one moment.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
begin_section family

# refused STATUS PART COMMAND...: ends with STATUS and one line that has PART in it.
refused() {
  local want=$1 part=$2 status=0
  shift 2
  rbd "$@" >"$work/log/refused.txt" 2>&1 || status=$?
  ((status == want)) || fail "rbd $*: exit status $status instead of $want: $(<"$work/log/refused.txt")"
  grep -qF -- "$part" "$work/log/refused.txt" || fail "rbd $*: no '$part' in: $(<"$work/log/refused.txt")"
}
# is WANTED COMMAND...: what a command shows, with its lines joined.
is() {
  local want=$1 got
  shift
  got=$(rbd "$@" | xargs)
  [[ $got == "$want" ]] || fail "rbd $*: '$got' instead of '$want'"
}
has() { bounded 30 qemu-io -r -f raw -c "read -q -P $2 $3 64k" "$(nbd_uri "$1")" >"$work/log/qemu-io.txt" 2>&1; }
put() { bounded 30 qemu-io -f raw -c "write -q -P $2 $3 64k" "$(nbd_uri "$1")" >"$work/log/qemu-io.txt" 2>&1; }

# Another name, while a client holds the image: it goes on, and the old name is kept for it until it leaves.
image disk 64M
put disk 0x11 0
cat >"$work/hold.py" <<'PY'
# Writes a block for every line it reads.
import sys
import nbd
handle = nbd.NBD()
handle.connect_uri(sys.argv[1])
print("ready", flush=True)
for line in sys.stdin:
    handle.pwrite(bytes([int(line)]) * 65536, 1 << 20)
    print("done", flush=True)
handle.shutdown()
PY
coproc holder { exec /usr/bin/python3 "$work/hold.py" "$uri"; }
holding=$holder_PID
on_exit end "$holding"
read -r -t 30 -u "${holder[0]}" _ || fail "the image cannot be held"
rbd rename disk kept
refused 16 "name of image 'rbd/kept'" create --size 32M disk
echo 7 >&"${holder[1]}"
read -r -t 30 -u "${holder[0]}" _ || fail "the client of the renamed image does not get on"
has kept 7 1M || fail "the renamed image lost a write"
refused 22 'across pools' mv kept --dest-pool other --dest x
refused 16 'in use by' trash mv kept
exec {holder[1]}>&-
wait "$holding" || true
created() { rbd create --size 32M disk 2>"$work/log/refused.txt"; }
wait_until 10 "the old name to be free" created
has disk 0 1M || fail "the new image of the old name has the old one's data"
refused 17 'already exists' mv kept disk

# The trash.
rbd trash mv kept --expires-at tomorrow
is disk ls
id=$(rbd trash ls --format json | jq -r '.[0].id')
is "$id kept" trash ls
rbd trash ls -l | matches "^$id  kept  USER .* protected until " || fail "trash ls -l: $(rbd trash ls -l)"
rbd info --image-id "$id" | matches "^rbd image 'kept':" || fail "info --image-id: $(rbd info --image-id "$id")"
refused 1 '--force' trash rm "$id"
rbd trash purge
rbd trash restore "$id" --image back
has back 0x11 0 || fail "the restored image has other data"
rbd trash mv disk
rbd trash purge
is '' trash ls
refused 22 'date -d' trash mv back --expires-at someday
rbd trash purge schedule add --pool rbd 1d 03:00
is 'every 1d starting at 03:00:00+00:00' trash purge schedule ls --pool rbd
rbd trash purge schedule status | matches '^rbd ' || fail "purge schedule status: $(rbd trash purge schedule status)"
rbd trash purge schedule rm --pool rbd 1d 03:00
refused 2 'no such schedule' trash purge schedule rm --pool rbd
# Without a pool it is for all that there are.
rbd trash purge schedule add 1d
rbd trash purge schedule ls --pool rbd | matches 'every 1d' || fail "no schedule: $(rbd trash purge schedule ls --pool rbd)"
rbd trash purge schedule rm --pool rbd 1d

# Schedules of snapshots.
rbd snap schedule add --pool rbd 1h --keep 24h,7d,4w >"$work/log/schedule.txt"
is 'FOR EVERY KEEP rbd 1h 24h,7d,4w' snap schedule ls
rbd snap schedule status --format json | jq -e '.[0].schedule.keep == "24h,7d,4w" and .[0].problem == ""' >/dev/null ||
  fail "schedule status: $(rbd snap schedule status)"
refused 17 'remove that first' snap schedule add --pool rbd 2h --keep 24h
refused 22 '24h,7d,4w' snap schedule add --image back 1h --keep often
refused 22 '--image or --group' snap schedule add 1h --keep 24h
refused 2 'no schedule of its own' snap schedule rm --image back
rbd snap schedule rm --pool rbd >"$work/log/schedule.txt"
is '' snap schedule ls

# What is not here says what to do instead.
refused 95 'rbd export-diff' mirror pool status
refused 95 'cryptsetup' encryption format back luks2 key

# Namespaces: the same name is another image.
refused 2 'does not exist' create --size 32M rbd/lab/back
refused 2 'does not exist' cp back rbd/lab/back
rbd namespace create rbd/lab
refused 17 'already exists' namespace create rbd/lab
rbd create --size 32M rbd/lab/back
put lab/back 0x22 0
has lab/back 0x22 0 && has back 0x11 0 || fail "two namespaces share an image"
is 'NAME lab' namespace ls
is back ls rbd/lab
bounded 20 nbdinfo --list "nbd://$nbd_addr" | matches 'rbd/lab/back' || fail "nbdinfo --list does not know rbd/lab/back"
n rados -p rbd ls | grep -c rbd_id.back | matches -x 1 || fail "rados ls shows other namespaces"
n rados -p rbd -N lab ls | matches -x rbd_id.back || fail "rados -N lab ls"
n rados -p rbd ls --all | matches -P '^lab\trbd_id.back$' || fail "rados ls --all"
refused 16 '1 images' namespace rm rbd/lab
rbd rm rbd/lab/back
rbd namespace rm rbd/lab
refused 2 'does not exist' ls rbd/lab

# What is kept with an image, and what snapshots may be. Who watches hears of changes.
coproc watcher { exec "$NACRE" rbd -m "$mon_addr" watch back; }
on_exit end "$watcher_PID"
read -r -t 30 -u "${watcher[0]}" line && [[ $line == 'press enter'* ]] || fail "rbd watch: ${line:-}"
rbd image-meta set back owner 'Anna K.'
read -r -t 30 -u "${watcher[0]}" line && [[ $line == 'back received notification: '* ]] || fail "rbd watch: ${line:-}"
exec {watcher[1]}>&-
is 'Anna K.' image-meta get back owner
[[ $(rbd image-meta list back --format json) == '{"owner":"Anna K."}' ]] || fail "image-meta list"
rbd image-meta remove back owner
refused 2 owner image-meta get back owner
rbd snap create back@one
rbd snap rename back@one back@first
rbd snap limit set back --limit 1
refused 122 'may have 1' snap create back@two
rbd snap limit clear back
rbd feature disable back object-map fast-diff
refused 22 journaling feature enable back journaling
is 'Total Images: 1 Total Snapshots: 1 Provisioned Size: 64 MiB' pool stats
rbd snap purge back

# Limits hold for all connections together, and change while the image is in use.
rate() {
  bounded 30 fio --name=x --ioengine=nbd --uri="$(nbd_uri back)" --rw="$1" --bs=4k --iodepth=8 --size=32M --time_based \
    --runtime=3 --numjobs=2 --group_reporting --output-format=json >"$work/log/fio.json" 2>"$work/log/fio.txt" ||
    fail "fio: $(tail -n 1 "$work/log/fio.txt")"
  # Its first lines are no JSON.
  sed -n '/^{/,$p' "$work/log/fio.json" | jq ".jobs[0].${1#rand} | .total_ios * 1000 / .runtime | round"
}
# Without a limit there are thousands. That limits hold to a tenth is shown where no machine can be busy: in RateGateTests.
limited() {
  local got
  got=$(rate "$2")
  ((got > 0 && got * 2 <= $1 * 3)) || fail "$got requests a second, the limit is $1"
}
rbd config pool set rbd rbd_qos_iops_limit 40
limited 40 randwrite
rbd config image set back rbd_qos_iops_limit 100
limited 100 randread
rbd config image list back | matches -E '^rbd_qos_iops_limit +100 +image' || fail "config: $(rbd config image list back)"
rbd config image set back rbd_qos_iops_limit 0
rbd config image set back rbd_qos_write_bps_limit 256K
limited 64 randwrite
rbd config image remove back rbd_qos_write_bps_limit
rbd config pool remove rbd rbd_qos_iops_limit
refused 22 "nearest is 'rbd_qos_iops_limit'" config image set back rbd_qos_iop_limit 5

# One moment of two images: a client writes numbers to one and then the other, and no snapshot has the second without the first.
rbd group create pair
for name in back other; do
  [[ $name == back ]] || rbd create --size 64M "$name"
  rbd group image add pair "$name"
done
is 'rbd/back rbd/other' group image ls pair
refused 31 'in a group' rm other
cat >"$work/pair.py" <<'PY'
# Counts in the first image, then in the second, for as long as standard input is open.
import select
import sys
import nbd
first, second = (nbd.NBD() for _ in range(2))
first.connect_uri(sys.argv[1])
second.connect_uri(sys.argv[2])
count = 0
while not select.select([sys.stdin], [], [], 0)[0]:
    count += 1
    for handle in (first, second):
        handle.pwrite(count.to_bytes(4, "big") * 128, 0)
    # Before this the first image holds other data, which is no count.
    if count == 1:
        print("ready", flush=True)
print(count, flush=True)
PY
cat >"$work/number.py" <<'PY'
import sys
import nbd
handle = nbd.NBD()
handle.connect_uri(sys.argv[1])
print(int.from_bytes(handle.pread(4, 0), "big"))
PY
coproc counter { exec /usr/bin/python3 "$work/pair.py" "$(nbd_uri back)" "$(nbd_uri other)"; }
counting=$counter_PID
on_exit end "$counting"
exec {counted}<&"${counter[0]}"
read -r -t 30 -u "$counted" _ || fail "the pair cannot be written to"
for round in 1 2 3 4 5; do rbd group snap create "pair@round-$round"; done
exec {counter[1]}>&-
read -r -t 30 -u "$counted" count || fail "who writes does not get on"
wait "$counting" || true
number() {
  local snapshot
  snapshot=$(rbd snap ls --all "$1" --format json | jq -r ".[$2].name")
  bounded 30 /usr/bin/python3 "$work/number.py" "$(nbd_uri "$1@$snapshot")"
}
for round in 0 1 2 3 4; do
  first=$(number back "$round") second=$(number other "$round")
  ((first == second || first == second + 1)) || fail "round $round has $first in the first image and $second in the second"
  say "round $round: $first and $second of $count"
done
is '' snap ls back
rbd group snap rename pair@round-1 begin
rbd group snap rollback pair@begin
rbd group snap ls pair | matches -E '^begin +complete$' || fail "group snap ls: $(rbd group snap ls pair)"
rbd group rm pair
for name in back other; do rbd rm "$name"; done
is '' ls
stop_cluster
