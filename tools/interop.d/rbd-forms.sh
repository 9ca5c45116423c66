#!/usr/bin/env bash
# What scripts ask of rbd beside the plain forms: XML that says the same as JSON, images by their ids, snapshots that are kept for
# clones, room made in the trash, thick images, and what images are used for.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
begin_section rbd-forms

refused() {
  local want=$1 part=$2 status=0
  shift 2
  rbd "$@" >"$work/log/refused.txt" 2>&1 || status=$?
  ((status == want)) || fail "rbd $*: exit status $status instead of $want: $(<"$work/log/refused.txt")"
  grep -qF -- "$part" "$work/log/refused.txt" || fail "rbd $*: no '$part' in: $(<"$work/log/refused.txt")"
}

image golden 64M
bounded 30 qemu-io -f raw -c 'write -q -P 1 0 4M' "$uri"
rbd snap create golden@one
rbd snap create golden@two
rbd snap protect golden@one
rbd image-meta set golden 'a <b>' 'x & "y"'
rbd clone golden@one first
rbd clone golden@two second
rbd lock add --image golden mine

# What is kept with an image goes with its copies, by whichever way.
rbd cp golden copied
rbd export --export-format 2 --no-progress copied "$work/copied"
rbd import --export-format 2 --no-progress "$work/copied" imported
for copy in copied imported first; do
  [[ $(rbd image-meta get "$copy" 'a <b>') == 'x & "y"' ]] || fail "$copy lost what is kept with its image"
done
rbd rm copied
rbd rm imported

# Python's parser reads the XML; the values are those of the JSON, and the names those that rbd has.
cat >"$work/same.py" <<'PY'
import json, subprocess, sys
import xml.etree.ElementTree as tree

root, row, *command = sys.argv[1:]

def ask(form):
    return subprocess.run(command + ["--format", form], check=True, capture_output=True, text=True).stdout

def text(value):
    return str(value).lower() if isinstance(value, bool) else str(value)

def same(element, value, row):
    if isinstance(value, list):
        assert len(element) == len(value), (element.tag, len(element), value)
        for child, item in zip(element, value):
            assert child.tag in row.split("|"), (child.tag, row)
            same(child, item, "")
    elif isinstance(value, dict):
        assert len(element) == len(value), (element.tag, value)
        for key, item in value.items():
            name = "".join(c if c.isalnum() or c in "_-." else "_" for c in key)
            same(element.find(name), item, name[:-1])
    else:
        assert (element.text or "") == text(value), (element.tag, element.text, value)

parsed = tree.fromstring(ask("xml"))
assert parsed.tag == root, parsed.tag
same(parsed, json.loads(ask("json")), row)
PY
same() { /usr/bin/python3 "$work/same.py" "$1" "$2" "$NACRE" rbd -m "$mon_addr" "${@:3}" || fail "rbd ${*:3} --format xml"; }
same images name ls
same images 'image|snapshot' ls -l
same image '' info golden@one
same image '' info first
same snapshots snapshot snap ls golden
same snapshots snapshot snap ls --all golden
same children child children golden
same status '' status golden
same stats '' du
same extents extent diff golden
same locks lock lock ls golden
same metadatas '' image-meta ls golden
same config option config image ls golden
same stats '' pool stats

# Snapshots that were removed and have clones are seen, and forced.
rbd snap rm golden@two
rbd snap ls golden | matches two && fail "a removed snapshot is shown"
rbd snap ls --all golden | matches 'NAMESPACE$' || fail "snap ls --all: $(rbd snap ls --all golden)"
rbd snap ls --all golden | matches 'trash (two)$' || fail "snap ls --all: $(rbd snap ls --all golden)"
number=$(rbd snap ls --all golden --format json | jq '.[] | select(.namespace.original_name == "two").id')
refused 16 'kept for its clones' snap rm --snap-id "$number" golden
refused 16 'protected' snap rm golden@one
rbd snap rm --force golden@one
rbd snap rm --force --snap-id "$number" golden
[[ $(rbd snap ls --all golden --format json) == '[]' ]] || fail "snapshots are left: $(rbd snap ls --all golden)"
for clone in first second; do
  bounded 30 qemu-io -r -f raw -c 'read -q -P 1 0 4M' "$(nbd_uri "$clone")" >"$work/log/qemu-io.txt" || fail "$clone lost its data"
  [[ $(rbd info "$clone" --format json | jq 'has("parent")') == false ]] || fail "$clone has a parent"
done

# Snapshots of groups say whose they are.
rbd group create many
rbd group image add many first
rbd group snap create many@all
rbd snap ls --all first | matches 'group (rbd/many@all)$' || fail "snap ls --all: $(rbd snap ls --all first)"
rbd group rm many

# An image in the trash by its id: its snapshots go, then it.
rbd snap create first@kept
rbd snap protect first@kept
rbd trash mv first
id=$(rbd trash ls --format json | jq -r '.[0].id')
refused 39 snapshots trash rm "$id"
rbd snap ls --image-id "$id" | matches kept || fail "snap ls --image-id"
rbd snap unprotect --image-id "$id" --snap kept
rbd snap purge --image-id "$id"
refused 22 'named twice' snap purge golden --image-id "$id"
# There is room enough, so nothing goes; then all.
rbd trash purge --threshold 0.9
[[ $(rbd trash ls) == "$id first" ]] || fail "the trash was purged though there is room"
refused 22 '0 to 1' trash purge --threshold 2
rbd trash purge --threshold 0
[[ -z $(rbd trash ls) ]] || fail "the trash was not purged to make room"

# Thick images take their space.
rbd create --size 10M --object-size 1M --thick-provision thick
[[ $(rbd du thick --format json | jq '.images[0].used_size') == $((10 << 20)) ]] || fail "du: $(rbd du thick)"
rbd object-map check thick
refused 2 'does not exist' object-map rebuild nothing

# Who has an image open tells what is done with it: three reads for each write, of 8 KiB.
[[ $(rbd perf image iostat --iterations 1 --format json) == '[]' ]] || fail "images are in use that nobody has open"
spawn load timeout --foreground --kill-after=5 120 fio --name=x --ioengine=nbd --uri="$(nbd_uri golden)" --rw=randrw \
  --rwmixread=75 --bs=8k --iodepth=4 --size=32M --time_based --runtime=90
in_use() { rbd status golden | matches 127.0.0.1; }
wait_until 20 "fio to have the image open" in_use
rbd perf image iostat rbd --iterations 2 --format json >"$work/rates"
tail -n 1 "$work/rates" | jq -e '.[0] | .image == "golden" and .read_ops / .write_ops > 2 and .read_ops / .write_ops < 4.5
  and (.write_bytes / .write_ops | round) == 8192 and (.read_bytes / .read_ops | round) == 8192
  and .read_latency > 10000 and .write_latency > 10000' >"$work/log/jq.txt" || fail "iostat: $(<"$work/rates")"
rbd perf image iostat --iterations 1 --sort-by read-ops | matches '^rbd/golden ' || fail "iostat shows no table"
rbd perf image iostat rbd --iterations 1 | matches '^golden ' || fail "iostat of a pool shows no table"
kill "${pid_of[load]}"
wait "${pid_of[load]}" || true
forget load
still_serving golden
