#!/usr/bin/env bash
# The page in a real browser, and `nacre top` in a real terminal: both show a pool, an image and a line of the log whose names are HTML, as
# the text that they are. The page is for this host alone, and asks for a key where the cluster needs one.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
start_work page
cd "$work"
define_cluster "$work/cluster"
pick_port
door=127.0.0.1:$port
up() { spawn up "$NACRE" up "${small_journal[@]}" --data "$cluster" --osds 3 --mon-listen "$mon_addr" --nbd-listen "$nbd_addr" --metrics-listen "$door"; }
up
await_ready up 60

evil='<img src=x onerror=document.title=1>'
n pool create '<img>' 8 --application rbd
n rbd create --size 64M "<img>/$evil"
n log write "$evil"
cat >load.py <<'PY'
# Writes to an image whose name needs no URI, until it is ended.
import sys, time, nbd
host, port = sys.argv[1].rsplit(":", 1)
handle = nbd.NBD()
handle.set_export_name(sys.argv[2])
handle.connect_tcp(host, port)
while True:
    handle.pwrite(bytes(4096), 0)
    time.sleep(0.01)
PY
spawn load /usr/bin/python3 load.py "$nbd_addr" "<img>/$evil"
status() { curl --silent --output "$work/answer" --write-out '%{http_code}' "$@"; }
wait_until 20 "the door to open" curl --silent --fail "http://$door/metrics"
[[ $(status "http://$door/overview.json") == 200 ]] || fail "no overview: $(<answer)"
has_image() {
  curl --silent "http://$door/overview.json" |
    jq -e --arg name "<img>/$evil" '.images[0].image == $name and .images[0].write_op_per_sec > 0'
}
wait_until 20 "the image to be in the overview" has_image
[[ $(status -H 'Host: elsewhere.example' "http://$door/overview.json") == 403 ]] || fail "a name that is not ours is answered"
[[ $(status -X POST "http://$door/") == 405 ]] || fail "POST is answered"

browse() {
  bounded 60 chromium --headless --no-sandbox --disable-gpu --disable-dev-shm-usage --user-data-dir="$work/browser" \
    --window-size=1180,1000 --virtual-time-budget=4000 "$@" "http://$door/" 2>>log/browser.txt
}
browse --dump-dom >log/page.html || fail "the browser ends with $?: $(tail -n 3 log/browser.txt)"
grep -q '<title>Nacre</title>' log/page.html || fail "a name was run as a script"
(($(grep -o '&lt;img src=x onerror=document.title=1&gt;' log/page.html | wc -l) >= 2)) || fail "the names are not on the page"
! grep -q '<img' log/page.html || fail "a name became HTML"
browse --screenshot="${SCREENSHOT:-$work/page.png}" >log/screenshot.txt || fail "no picture of the page"

export TMUX_TMPDIR=$work
tmux -f /dev/null new-session -d -x 120 -y 40 "$NACRE top -m $mon_addr; echo ended with \$?; sleep 60"
on_exit tmux kill-server
shown() { tmux capture-pane -p | tee log/top.txt | matches -F -- "$1"; }
wait_until 20 "top to show the image" shown "<img>/$evil"
wait_until 5 "top to show the log" shown "  $evil"
tmux send-keys s
wait_until 10 "top to sort by the slowest" shown 'sorted by slowest'
tmux send-keys q
wait_until 10 "top to end" shown 'ended with 0'

slay load
n auth enable --keyring "$work/keyring" >log/enable.txt
halt up
export NACRE_KEYRING=$work/keyring
up
await_ready up 60
wait_until 20 "the door to open again" curl --silent --fail "http://$door/metrics"
[[ $(status "http://$door/") == 401 ]] || fail "the page needs no key"
key=$(sed -n 's/^[[:space:]]*key = //p' "$work/keyring" | sed -n 1p)
[[ $(status --user "admin:$key" "http://$door/overview.json") == 200 ]] || fail "the key is not taken: $(<answer)"
halt up
