#!/usr/bin/env bash
# Exports by names that people give: aliases, read-only ones, a default; what is listed; who uses what stands in the log; a server
# that nobody can reach any more ends.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
begin_section exports
n rbd create --size 64M rbd/disk
n rbd create --size 32M rbd/other

socket=$work/named.sock
spawn named "$NACRE" nbd --mon "$mon_addr" --listen none --socket "$socket" --export =disk --export look=disk,ro --only-exports
await_ready named
grep -q "^ready nbd nbd+unix" "${log_of[named]}" || fail "the ready line: $(grep ^ready "${log_of[named]}")"
at() { printf 'nbd+unix:///%s?socket=%s' "$1" "$socket"; }

[[ $(nbdinfo --size "$(at '')") == $((64 << 20)) ]] || fail "the default export"
nbdinfo --is read-only "$(at look)" || fail "'look' can be written to"
! nbdinfo --is read-only "$(at '')" || fail "the default export is read-only"
! nbdinfo --size "$(at rbd/other)" 2>"$work/err" || fail "an image that is not exported can be opened"
[[ $(nbdinfo --list --json "$(at '')" | jq -r '.exports[].uri' | sed 's,.*:///,,; s,?.*,,' | sort | paste -sd ,) == ,look ]] ||
  fail "the list"

# One writes, the other reads it.
/usr/bin/python3 - "$(at '')" "$(at look)" <<'PYTHON'
import sys, nbd
writer, reader = nbd.NBD(), nbd.NBD()
writer.connect_uri(sys.argv[1])
reader.connect_uri(sys.argv[2])
writer.pwrite(b"x" * 4096, 8192)
assert reader.pread(4096, 8192) == b"x" * 4096
PYTHON
wait_until 10 "the log to say who uses the disk" grep -q 'process [0-9]* (.*) uses rbd/disk' "${log_of[named]}"

# What makes no sense ends at once.
status=0
"$NACRE" nbd --mon "$mon_addr" --listen none >"$work/out" 2>"$work/err" || status=$?
[[ $status == 22 && $(<"$work/err") == *"listens nowhere"* ]] || fail "$status: $(<"$work/err")"

# Imports from a server that wants a key: the address names the file with it.
psktool -u alice -p "$work/keys.psk" >"$work/log/psktool.txt" 2>&1
spawn secret "$NACRE" nbd --memory 8M --listen none --socket "$work/secret.sock" --tls-psk "$work/keys.psk"
await_ready secret
rbd import --no-progress "nbds+unix://alice@/disk?socket=$work/secret.sock&tls-psk-file=$work/keys.psk" rbd/imported
[[ $(nbdinfo --size "$(nbd_uri imported)") == $((8 << 20)) ]] || fail "the import by a key"
halt secret

rm "$socket"
wait_until 20 "the server without a socket to end" stopped named
forget named
stop_cluster
