#!/usr/bin/env bash
# Images go to files and come back, with and without their snapshots; diffs are those of Ceph's rbd, which merges them too;
# copies, what images take, and what is left when a command is ended or a file is damaged.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
begin_section streams

refused() {
  local want=$1 word=$2 status=0
  shift 2
  rbd "$@" >"$work/log/refused.txt" 2>&1 || status=$?
  ((status == want)) || fail "rbd $*: exit status $status instead of $want: $(<"$work/log/refused.txt")"
  grep -q "$word" "$work/log/refused.txt" || fail "rbd $*: no '$word' in: $(<"$work/log/refused.txt")"
  (($(wc -l <"$work/log/refused.txt") == 1)) || fail "rbd $*: more than a line: $(<"$work/log/refused.txt")"
}
same() { cmp "$1" "$2" || fail "$3"; }
is() { rbd export --no-progress "$1" - | cmp - "$2" || fail "$1 differs: $3"; }
used() { rbd du --format json "$1" | jq '.images[-1].used_size'; }
ceph_rbd() { bounded 20 /usr/bin/rbd "$@" 2>>"$work/log/ceph-rbd.txt"; }

# A file with holes and stored zeros becomes a thin image and a thin file.
head -c 9M /dev/urandom >"$work/one"
truncate -s 40M "$work/one"
dd if=/dev/zero of="$work/one" bs=1M seek=20 count=4 conv=notrunc status=none
head -c 5000 /dev/urandom | dd of="$work/one" bs=1 seek=33333333 conv=notrunc status=none
rbd import --no-progress "$work/one" rbd/one
(($(used rbd/one) <= 9 * 1048576 + 12288)) || fail "the image takes $(used rbd/one) bytes"
rbd export rbd/one "$work/one.back"
same "$work/one" "$work/one.back" "the file that came back differs"
(($(stat -c %b "$work/one.back") * 512 < 10 * 1048576)) || fail "the file takes $(stat -c %b "$work/one.back") blocks"
refused 17 'exists' export rbd/one "$work/one.back"
refused 17 'exists' import "$work/one" rbd/one
refused 2 'does not exist' export rbd/none "$work/none"
[[ ! -e $work/none ]] || fail "a file without an image"
rbd import --no-progress - rbd/piped <"$work/one"
dd if="$work/one" bs=64K status=none | rbd import --object-size 64K - rbd/piped-small
: | rbd import --no-progress - rbd/piped-empty
rbd info rbd/piped-empty --format json | jq -e '.size == 0' >/dev/null || fail "$(rbd info rbd/piped-empty)"
is piped "$work/one" "it came from standard input"
is piped-small "$work/one" "it came from a pipe"
rbd info rbd/piped-small --format json | jq -e '.size == 40 * 1048576 and .order == 16' >/dev/null || fail "$(rbd info rbd/piped-small)"

# Diffs between moments; Ceph's rbd makes the same of two of them.
rbd snap create rbd/one@a
image_uri=$(nbd_uri one)
bounded 30 qemu-io -f raw -c 'write -q -P 0x11 1M 300k' -c 'write -q -P 0x22 30M 8k' -c 'discard -q 4M 4M' "$image_uri" >"$work/log/qemu-io.txt"
rbd export --no-progress rbd/one "$work/two"
rbd snap create rbd/one@b
rbd resize --no-progress --size 36M --allow-shrink rbd/one
bounded 30 qemu-io -f raw -c 'write -q -P 0x33 1200k 300k' -c 'write -q -P 0 0 512k' "$image_uri" >"$work/log/qemu-io.txt"
rbd export --no-progress rbd/one "$work/three"
rbd export-diff rbd/one@a "$work/0-a"
rbd export-diff --from-snap a rbd/one@b "$work/a-b"
rbd export-diff --from-snap b rbd/one "$work/b-now"
(($(stat -c %s "$work/a-b") < 400000)) || fail "a diff of $(stat -c %s "$work/a-b") bytes"
for pair in '0-a a-b' 'a-b b-now'; do
  read -r first second <<<"$pair"
  rm -f "$work"/merged*
  rbd merge-diff "$work/$first" "$work/$second" "$work/merged"
  ceph_rbd merge-diff --no-progress "$work/$first" "$work/$second" "$work/merged.ceph"
  same "$work/merged" "$work/merged.ceph" "Ceph merges $pair to something else"
  "$NACRE" rbd merge-diff - "$work/$second" - <"$work/$first" | cmp - "$work/merged" || fail "merged through pipes it differs"
done
cat >"$work/draw.py" <<'PY'
# Writes pairs of diffs that follow each other, drawn from a seed.
import random
import struct
import sys

def draw(rng, begin, end):
    size = rng.randrange(1, 3000)
    out = [b"rbd diff v1\n"]
    for tag, name in ((b"f", begin), (b"t", end)):
        if name:
            out += [tag, struct.pack("<I", len(name)), name]
    out += [b"s", struct.pack("<Q", size)]
    position = rng.randrange(300)
    while position < size:
        length = min(rng.randrange(1, 500), size - position)
        if rng.random() < 0.4:
            out += [b"z", struct.pack("<QQ", position, length)]
        else:
            out += [b"w", struct.pack("<QQ", position, length), rng.randbytes(length)]
        position += length + rng.choice((0, rng.randrange(400)))
    return b"".join(out + [b"e"])

for seed in range(int(sys.argv[1])):
    rng = random.Random(seed)
    for name, moments in (("first", (None, b"a")), ("second", (b"a", b"b"))):
        with open(f"{name}.{seed}", "wb") as file:
            file.write(draw(rng, *moments))
PY
/usr/bin/python3 "$work/draw.py" 25
for ((seed = 0; seed < 25; seed++)); do
  rm -f "$work"/merged*
  "$NACRE" rbd merge-diff "first.$seed" "second.$seed" "$work/merged" || fail "diffs of seed $seed are not merged"
  ceph_rbd merge-diff --no-progress "first.$seed" "second.$seed" "$work/merged.ceph"
  same "$work/merged" "$work/merged.ceph" "Ceph merges the diffs of seed $seed to something else"
done
refused 22 'do not follow' merge-diff "$work/0-a" "$work/b-now" "$work/none"
refused 22 'no diff' merge-diff "$work/one" "$work/b-now" "$work/none"
[[ ! -e $work/none ]] || fail "a file of a merge that failed"

rbd create --size 1M rbd/copy
rbd import-diff "$work/0-a" rbd/copy
is copy@a "$work/one" "after the first diff"
refused 17 'already exists' import-diff "$work/0-a" rbd/copy
refused 22 'does not exist' import-diff "$work/b-now" rbd/copy
head -c 200000 "$work/a-b" >"$work/cut"
refused 22 'cut off' import-diff "$work/cut" rbd/copy
is copy "$work/one" "after a diff that was cut off"
rbd import-diff - rbd/copy <"$work/a-b"
is copy@b "$work/two" "after the second diff"
rbd import-diff "$work/b-now" rbd/copy
is copy "$work/three" "after the third diff"

# All of it at once, by file and by copy.
rbd snap protect rbd/one@a
rbd export --no-progress --export-format 2 rbd/one "$work/all"
rbd import --no-progress "$work/all" rbd/all
rbd deep cp --no-progress rbd/one rbd/deep
rbd cp --no-progress rbd/one@b rbd/flat
is flat "$work/two" "a copy of a snapshot"
[[ -z $(rbd snap ls rbd/flat) ]] || fail "a copy has snapshots"
for name in all deep; do
  is "$name@a" "$work/one" "the first snapshot of rbd/$name"
  is "$name@b" "$work/two" "the second snapshot of rbd/$name"
  is "$name" "$work/three" "rbd/$name"
  [[ $(rbd snap ls "rbd/$name" --format json | jq -c '[.[] | [.name, .protected]]') == '[["a","true"],["b","false"]]' ]] ||
    fail "snapshots of rbd/$name: $(rbd snap ls "rbd/$name")"
done
head -c 3M "$work/all" >"$work/cut2"
refused 22 'cut off' import "$work/cut2" rbd/cut
rbd ls | matches '^cut$' && fail "an image of a file that was cut off"

# What has changed, and what it takes.
rbd diff --from-snap a rbd/one@b --format json |
  jq -e 'map(select(.exists == "true") | .length) | add == 300 * 1024 + 8192 + 0' >/dev/null ||
  fail "diff: $(rbd diff --from-snap a rbd/one@b)"
rbd diff --from-snap a rbd/one@b | matches -E '^4194304 +4194304 +zero$' || fail "diff: $(rbd diff --from-snap a rbd/one@b)"
rbd du rbd/one | matches '^NAME  *PROVISIONED  *USED$' || fail "du: $(rbd du rbd/one)"
rbd du rbd/one | matches -E '^<TOTAL> +36 MiB ' || fail "du: $(rbd du rbd/one)"
rbd du rbd/one --format json | jq -e '.images | length == 3 and .[1].snapshot == "b" and .[1].used_size == 315392' >/dev/null ||
  fail "du: $(rbd du rbd/one --format json)"

# Stored zeros are given back, in an image that goes on.
rbd create --size 16M rbd/zeros
bounded 30 qemu-io -f raw -c 'write -q -P 0x44 0 1M' -c 'write -q -P 0 4M 4M' "$(nbd_uri zeros)" >"$work/log/qemu-io.txt"
rbd export --no-progress rbd/zeros "$work/zeros"
rbd sparsify --no-progress rbd/zeros
(($(used rbd/zeros) == 1048576)) || fail "sparsify leaves $(used rbd/zeros) bytes"
is zeros "$work/zeros" "after sparsify"

# From the server of another disk, whole and thin.
pick_port
spawn source qemu-nbd --persistent --read-only --format=raw --bind=127.0.0.1 --port="$port" --export-name=disk "$work/one"
serves() { nbdinfo --size "nbd://127.0.0.1:$port/disk"; }
wait_until 20 "qemu-nbd" serves
rbd import --no-progress "nbd://127.0.0.1:$port/disk" rbd/served
is served "$work/one" "it came from an NBD server"
(($(used rbd/served) <= 9 * 1048576 + 12288)) || fail "an import from an NBD server takes $(used rbd/served) bytes"
refused 2 'none' import "nbd://127.0.0.1:$port/none" rbd/none
slay source
refused 111 'refused' import "nbd://127.0.0.1:$port/disk" rbd/none
rbd ls | matches '^none$' && fail "an image of a server that is not there"

# Whoever ends a command finds nothing half done.
mkfifo "$work/slow"
{ head -c 6M /dev/urandom; exec sleep 3600; } >"$work/slow" &
slow=$!
on_exit end "$slow"
spawn import "$NACRE" rbd import -m "$mon_addr" "$work/slow" rbd/ended
has_begun() { rbd ls | matches '^ended$'; }
wait_until 10 "an import to begin" has_begun
refused 2 'not completely' info rbd/ended
kill -INT "${pid_of[import]}"
wait_until 10 "an import to end" stopped import
forget import
kill "$slow" 2>/dev/null || true
rbd ls | matches '^ended$' && fail "half an image is left"

# One that was killed holds up nobody who repeats it.
mkfifo "$work/silent"
{ head -c 6M /dev/urandom; exec sleep 3600; } >"$work/silent" &
slow=$!
on_exit end "$slow"
spawn import "$NACRE" rbd import -m "$mon_addr" "$work/silent" rbd/ended
wait_until 10 "an import to begin" has_begun
in_use() { rbd ls | matches '^ended$' && n rados -p rbd listwatchers "rbd_header.$(n rados -p rbd get rbd_id.ended - | tail -c +5)" | matches admin@; }
wait_until 10 "an import to write" in_use
slay import
kill "$slow" 2>/dev/null || true
rbd import --no-progress "$work/one" rbd/ended
is ended "$work/one" "imported again after kill -9"

rbd bench --io-type readwrite --io-size 16K --io-total 8M --io-pattern rand rbd/zeros >"$work/log/bench.txt"
grep -Eq '^elapsed: [0-9]+   ops: 512   ops/sec: [0-9.]+   bytes/sec: .*/s$' "$work/log/bench.txt" || fail "bench: $(<"$work/log/bench.txt")"
stop_cluster
