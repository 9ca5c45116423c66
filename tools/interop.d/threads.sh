#!/usr/bin/env bash
# A gateway serves many images on two threads, over NBD and through shared memory. Every client finds what it wrote, also when the
# gateway was stopped or killed, and the reports and metrics have the images of both threads.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# shellcheck source=tools/lib/sector_machine.sh
source "$lib/sector_machine.sh"
begin_section threads
machine_image machine
images=()
for number in {1..10}; do
  rbd create --size 16M "rbd/disk$number"
  images+=("disk$number")
done
socket=$work/many.sock
pick_port
metrics=127.0.0.1:$port
start_many() {
  spawn many "$NACRE" nbd --mon "$mon_addr" --listen none --socket "$socket" --threads 2 --metrics-listen "$metrics" \
    --vhost-user "$work/disk=rbd/machine"
  await_ready many
}
start_many
threads() { grep --no-messages --files-with-matches '^NIO-ELT' /proc/"${pid_of[many]}"/task/*/comm | wc -l; }
before=$(threads)

# All images are open at once. Each client writes numbers of its own, and reads them again.
cat >"$work/clients.py" <<'PYTHON'
import nbd, os, sys, time
socket, names = sys.argv[1], sys.argv[2].split()
def connect(name):
    while True:
        client = nbd.NBD()
        try:
            client.connect_uri(f"nbd+unix:///rbd/{name}?socket={socket}")
            return client
        except nbd.Error:
            time.sleep(0.1)
clients = {name: connect(name) for name in names}
again = {name: connect(name) for name in names}
def insist(name, ask):
    while True:
        try:
            return ask(clients[name])
        except nbd.Error:
            clients[name] = connect(name)
turn = 0
while not os.path.exists("enough"):
    turn += 1
    for number, name in enumerate(names):
        data = (turn * 100 + number).to_bytes(8, "big") * 512
        insist(name, lambda client: client.pwrite(data, 4096 * (turn % 4096)))
        found = insist(name, lambda client: client.pread(4096, 4096 * (turn % 4096)))
        assert found == data, f"{name} has something else in turn {turn}"
        if turn == 1:
            assert again[name].pread(4096, 4096) == data, f"{name} is another disk on its second connection"
    if turn % 100 == 1:
        print(turn, flush=True)
PYTHON
spawn clients /usr/bin/python3 "$work/clients.py" "$socket" "${images[*]}"
turns() { grep -c '^[0-9]' "${log_of[clients]}" || true; }
beyond() { (($(turns) > $1)); }
wait_until 30 "clients to work" beyond 1
(($(threads) == before + 1)) || fail "${#images[@]} images have $(threads) event loops, where none had $before"
start_machine "$work/disk" 2
wait_until 30 "a machine to work on the second thread" machine_works 0
images+=(machine)

measured() { [[ $(curl --silent "http://$metrics/metrics" | grep -c '^ceph_rbd_write_ops{.*} [1-9]') == "${#images[@]}" ]]; }
wait_until 20 "the metrics of all images" measured
reported() { n gateway ls --format json | jq -e --argjson count "${#images[@]}" 'any(.[]; .exports | length == $count)' >"$work/log/gateways.txt"; }
wait_until 20 "the monitors to know all images" reported
asked() { n slow disk10 | matches 'write of 4 KiB'; }
wait_until 20 "the requests to an image of the second thread" asked

for how in halt slay halt; do
  "$how" many
  seen=$(turns) before=$(machine_count)
  start_many
  wait_until 60 "clients to go on after $how" beyond "$((seen + 1))"
  wait_until 60 "the machine to go on after $how" machine_works "$before"
done
touch "$work/enough"
wait_until 30 "clients to end" stopped clients
wait "${pid_of[clients]}" || fail "a client found something else: $(tail -n 3 "${log_of[clients]}")"
forget clients
end_machine
halt many
stop_cluster
