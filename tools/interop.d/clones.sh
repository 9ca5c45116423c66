#!/usr/bin/env bash
# A golden image and machines made from it: each reads as the image does, a small write copies a few blocks, and the image goes
# when nobody shows it any more.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
begin_section clones

# The kilobytes that all OSDs use.
used() {
  "$NACRE" osd df -m "$mon_addr" --format json | jq '[.nodes[] | select(.type == "osd") | .kb_used] | add'
}
reads_as() { bounded 60 nbdcopy "$(nbd_uri "$1")" - | cmp - "$2" || fail "$1 differs: $3"; }
# refused STATUS WORD COMMAND...: the exit status, and one line that has the word.
refused() {
  local want=$1 word=$2 status=0
  shift 2
  rbd "$@" >"$work/log/refused.txt" 2>&1 || status=$?
  ((status == want)) || fail "rbd $*: exit status $status instead of $want: $(<"$work/log/refused.txt")"
  grep -q "$word" "$work/log/refused.txt" || fail "rbd $*: no '$word' in: $(<"$work/log/refused.txt")"
}

head -c 20M /dev/urandom >"$work/golden"
truncate -s 32M "$work/golden"
image golden 32M
bounded 60 nbdcopy "$work/golden" "$uri"
rbd snap create golden@v1
refused 2 'does not exist' clone golden@v2 vm
refused 22 'no snapshot' clone golden vm

# OSDs say now and then what they have.
is_counted() { (($(used) >= 3 * 20 * 1024)); }
wait_until 30 "the golden image to be counted" is_counted
before=$(used) began=$(now_ms)
for vm in {0..9}; do rbd clone golden@v1 "vm$vm"; done
say "ten clones took $(($(now_ms) - began)) ms"
reads_as vm0 "$work/golden" "a clone reads as its parent"

# What is written to a clone is its own, whole blocks and parts of them; the golden image goes on.
cp "$work/golden" "$work/vm"
patch() { head -c "$2" /dev/zero | tr '\0' "$3" | dd of="$work/vm" bs=1 seek="$1" conv=notrunc status=none; }
for vm in {0..9}; do
  bounded 30 qemu-io -f raw -c 'write -q -P 0x41 5M 4k' -c 'write -q -P 0x42 12345344 1024' -c 'discard -q 16M 4M' \
    "$(nbd_uri "vm$vm")" >"$work/log/qemu-io.txt"
done
patch 5242880 4096 A
patch 12345344 1024 B
dd if=/dev/zero of="$work/vm" bs=1M seek=16 count=4 conv=notrunc status=none
bounded 30 qemu-io -f raw -c 'write -q -P 0x43 0 8M' "$(nbd_uri golden)" >"$work/log/qemu-io.txt"
for vm in 0 9; do reads_as "vm$vm" "$work/vm" "it has what was written to it"; done
reads_as golden@v1 "$work/golden" "a parent does not change"
# What was freed counts until a record says so on the disk.
takes_little() { (($(used) - before < 48 * 1024)); }
wait_until 30 "ten clones with a few blocks each to take less than 48 MiB" takes_little
bounded 30 nbdinfo --map=qemu:allocation-depth "$(nbd_uri vm0)" >"$work/log/depth.txt"
grep -q 'backing depth 2' "$work/log/depth.txt" || fail "nothing shows through: $(<"$work/log/depth.txt")"

# A backup of a clone takes what was written to it since the last, and makes of that what the clone is now.
rbd snap create vm9@backup
rbd cp vm9@backup restored
rbd snap create restored@backup
bounded 30 qemu-io -f raw -c 'write -q -P 0x44 9M 8k' -c 'write -q -P 0x45 12345000 1024' "$(nbd_uri vm9)" >"$work/log/qemu-io.txt"
changed=$(rbd diff --from-snap backup vm9 --format json | jq '[.[].length | tonumber] | add')
((changed == 16384)) || fail "a diff of 9 KiB in four blocks tells of $changed bytes"
bounded 30 nbdinfo --map=qemu:dirty-bitmap:backup "$(nbd_uri vm9)" >"$work/log/dirty.txt"
[[ $(awk '$3 == 1 { sum += $2 } END { print sum }' "$work/log/dirty.txt") == 16384 ]] ||
  fail "the bitmap differs from the diff: $(<"$work/log/dirty.txt")"
rbd export-diff --from-snap backup vm9 "$work/backup"
(($(stat -c %s "$work/backup") < 17000)) || fail "a diff of 9 KiB takes $(stat -c %s "$work/backup") bytes"
rbd import-diff "$work/backup" restored
bounded 60 nbdcopy "$(nbd_uri vm9)" "$work/vm9"
reads_as restored "$work/vm9" "a backup of a clone and its changes do not make the clone"
rbd snap purge vm9
rbd snap purge restored
rbd rm restored

# Who knows whom.
[[ $(rbd info vm0 --format json | jq -r '.parent | "\(.pool)/\(.image)@\(.snapshot) \(.overlap)"') == "rbd/golden@v1 33554432" ]] ||
  fail "info does not name the parent"
rbd ls -l | matches '^vm3 .*rbd/golden@v1' || fail "ls -l does not name the parent"
rbd snap create vm0@mine
rbd clone vm0@mine grandchild --object-size 64K
reads_as grandchild "$work/vm" "a clone of a clone"
(($(rbd children golden@v1 | wc -l) == 10)) || fail "children: $(rbd children golden@v1)"
(($(rbd children --descendants golden | wc -l) == 11)) || fail "descendants: $(rbd children --descendants golden)"

# The snapshot is out of sight at once, and its data goes with the last clone.
refused 39 'rbd/vm' rm golden
rbd snap rm golden@v1
[[ -z $(rbd snap ls golden) ]] || fail "a removed snapshot is shown"
rbd deep cp golden copy
[[ -z $(rbd snap ls copy) ]] || fail "a removed snapshot is copied"
rbd rm copy
refused 39 'rbd/vm' rm golden
for vm in {1..9}; do rbd rm "vm$vm"; done
reads_as vm0 "$work/vm" "its parent's snapshot was removed"
# The pool of a clone's parent stays.
rbd snap create vm0@far
n osd pool create far 1 >>"$work/log/commands.txt"
n rbd pool init far >>"$work/log/commands.txt"
rbd clone vm0@far far/vm
status=0
n osd pool delete rbd rbd --yes-i-really-really-mean-it >"$work/log/refused.txt" 2>&1 || status=$?
[[ $status == 16 ]] && grep -q "far/vm shows data of 'rbd/vm0'" "$work/log/refused.txt" ||
  fail "a pool that a clone needs: $status: $(<"$work/log/refused.txt")"
rbd rm far/vm
rbd snap rm vm0@far
rbd flatten vm0
refused 22 'no parent' flatten vm0
refused 39 'rbd/vm0' rm golden
rbd flatten grandchild
rbd snap purge vm0
rbd rm golden
for image in vm0 grandchild; do reads_as "$image" "$work/vm" "it needs no parent any more"; done
[[ $(rbd info vm0 --format json | jq .parent) == null ]] || fail "a flattened image has a parent"
