#!/usr/bin/env bash
# Two gateways share an image, as for a cluster file system: nodes on each write their own sectors of the same blocks of a clone,
# and change common ones in turn. Nothing is lost, also when a gateway is killed and its node sends again what was not answered.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
begin_section shared
image golden 32M
bounded 30 qemu-io -f raw -c 'write -q -P 0x11 0 32M' "$uri" >"$work/log/qemu-io.txt"
rbd snap create --no-progress rbd/golden@v1
rbd clone rbd/golden@v1 rbd/disk --object-size 256K

start_shared() {
  spawn "shared.$1" "$NACRE" nbd --mon "$mon_addr" --listen "${address[$1]}" --shared
  await_ready "shared.$1"
}
address=()
for gateway in 0 1; do
  pick_port
  address[gateway]=127.0.0.1:$port
  start_shared "$gateway"
done

cat >"$work/nodes.py" <<'PY'
import itertools, random, sys, threading, time
import nbd

SECTOR, BLOCKS, COMMON = 512, 4096, 64
seed, seconds, *addresses = sys.argv[1:]
end = time.monotonic() + float(seconds)
locks = [threading.Lock() for _ in range(COMMON)]
counters = [0] * COMMON
written = [{} for _ in range(4)]
counts = [0] * 4
resent = 0


class Node:
    """A node: it sends again what was not answered, as a kernel does."""

    def __init__(self, address):
        self.address, self.handle = address, None

    def ask(self, body):
        global resent
        for attempt in range(600):
            try:
                if not self.handle:
                    handle = nbd.NBD()
                    handle.connect_uri(f"nbd://{self.address}/rbd/disk")
                    self.handle = handle
                return body(self.handle)
            except nbd.Error as error:
                if error.errno in ("EPERM", "EIO", "ENOSPC"):
                    raise
                self.handle = None
                resent += 1
                time.sleep(0.05)
        raise TimeoutError(self.address)


def work(number):
    node, dice, mine = Node(addresses[number % 2]), random.Random(f"{seed}.{number}"), written[number]
    for step in itertools.count(1):
        if time.monotonic() > end:
            return
        if dice.random() < 0.7:
            # Two sectors of each block belong to each node.
            sector = dice.randrange(COMMON, BLOCKS) * 8 + number * 2
            data = dice.randbytes(SECTOR * dice.choice((1, 2)))
            node.ask(lambda handle: handle.pwrite(data, sector * SECTOR))
            for index in range(len(data) // SECTOR):
                mine[sector + index] = data[index * SECTOR:(index + 1) * SECTOR]
        else:
            # A common one, under a lock as clusters have them: whoever has it sees what the last one wrote through the other gateway.
            place = dice.randrange(COMMON)
            with locks[place]:
                offset = place * 4096 + 1024
                found = node.ask(lambda handle: handle.pread(SECTOR, offset))
                now = 0 if found == b"\x11" * SECTOR else int.from_bytes(found[:8], "little")
                assert now == counters[place], f"counter {place} is {now} instead of {counters[place]} at {node.address}"
                data = (now + 1).to_bytes(8, "little") * 64
                node.ask(lambda handle: handle.pwrite(data, offset))
                counters[place] = now + 1
        counts[number] = step


def guarded(number):
    try:
        work(number)
    except BaseException as error:
        failures.append(f"node {number}: {error!r}")


failures = []
threads = [threading.Thread(target=guarded, args=(number,)) for number in range(4)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
assert not failures, failures
for address in addresses:
    handle = nbd.NBD()
    handle.connect_uri(f"nbd://{address}/rbd/disk")
    content = b"".join(handle.pread(1 << 20, start << 20) for start in range(BLOCKS * 4096 >> 20))
    known = {sector: data for mine in written for sector, data in mine.items()}
    for sector in range(COMMON * 8, BLOCKS * 8):
        expected = known.get(sector, b"\x11" * SECTOR)
        assert content[sector * SECTOR:(sector + 1) * SECTOR] == expected, f"sector {sector} at {address}"
    for place, count in enumerate(counters):
        found = content[place * 4096 + 1024:place * 4096 + 1032]
        assert count == 0 or int.from_bytes(found, "little") == count, f"counter {place} at {address}"
assert resent > 0, "nothing was sent again: the test shows nothing"
print(f"four nodes made {sum(counts)} changes; {resent} attempts failed and were repeated")
PY
seed=${NACRE_SEED:-1}
say "seed $seed"
spawn nodes bounded 90 /usr/bin/python3 "$work/nodes.py" "$seed" 15 "${address[@]}"
for gateway in 0 1; do
  sleep 4
  running nodes || break
  slay "shared.$gateway"
  start_shared "$gateway"
done
wait_until 90 "the nodes to end" stopped nodes
wait "${pid_of[nodes]}" || fail "$(tail -n 1 "${log_of[nodes]}")"
forget nodes
say "$(tail -n 1 "${log_of[nodes]}")"
for gateway in 0 1; do halt "shared.$gateway"; done
stop_cluster
