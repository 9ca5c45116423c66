#!/usr/bin/env bash
# Scripts that were written for Ceph's `rbd` and `ceph` run as they are: what they pass is taken, what they read is there, and
# what cannot be as they say is refused in a line.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
# With keyrings that are named and not there, as platforms do it on a host that needs no keys.
ENCRYPTED='' MONITORS=${MONITORS:-3} begin_section scripts
mkdir "$work/bin"
for tool in ceph rados rbd; do ln -s "$NACRE" "$work/bin/$tool"; done
theirs=$(type -P rbd)
export PATH=$work/bin:$PATH
conf=$work/lab.conf
printf '[global]\n\tmon_host = %s\n' "$mon_addr" >"$conf"
ceph() { bounded 30 ceph -c "$conf" "$@"; }
rbd() { bounded 30 rbd -c "$conf" "$@"; }

# refused STATUS PART COMMAND...: exits with STATUS and one line on stderr that has PART in it.
refused() {
  local want=$1 part=$2 status=0
  shift 2
  "$@" >"$work/out" 2>"$work/err" </dev/null || status=$?
  ((status == want)) || fail "$*: exit status $status, not $want: $(<"$work/err")"
  [[ $(wc -l <"$work/err") == 1 && $(<"$work/err") == *"$part"* ]] || fail "$*: no '$part' in: $(<"$work/err")"
}

# A pool, as any guide has it.
ceph osd pool create vms 16 16 replicated replicated_rule
ceph osd pool application enable vms rbd
rbd pool init vms
healthy() { [[ $(ceph health) == HEALTH_OK ]]; }
wait_until 60 "a bare HEALTH_OK" healthy
ceph -s -f json | jq -e '.health.status == "HEALTH_OK"' >/dev/null || fail "ceph -s"
[[ $(ceph -f json-pretty osd pool get vms pg_num | wc -l) -gt 3 ]] || fail "json-pretty"

# Images, as virtualisation platforms make them: with their options in front of the command, or all behind.
rbd -p vms -m "$mon_addr" --auth_supported none -n client.admin --keyring /etc/pve/priv/vms.keyring \
  create --image-format 2 --size 33554432 vm-100-disk-0
rbd create vm-101 --size 30Gi --pool vms --id admin -m "$mon_addr" --key=AQD== --image-format 2 \
  --image-feature layering,exclusive-lock,object-map,fast-diff,deep-flatten
rbd create --pool vms --image vm-102 --size 1TB --order 20 --image-feature layering --image-feature fast-diff --no-progress
[[ $(rbd -p vms --format json ls -l | jq -r 'map("\(.image) \(.size)") | join(" ")') == \
  "vm-100-disk-0 $((32 << 40)) vm-101 $((30 << 30)) vm-102 $((1 << 40))" ]] || fail "ls: $(rbd ls -l vms)"
rbd --pool vms --image vm-102 --snap one snap create --no-progress
[[ $(rbd snap ls --all --format json vms/vm-102 | jq -r '.[].name') == one ]] || fail "snap ls"

# What they read.
rbd info vms/vm-102 --format json >"$work/info"
jq -e '.order == 20 and (.features | type) == "array" and .op_features == [] and .flags == []' "$work/info" >/dev/null ||
  fail "info: $(<"$work/info")"
made=$(date -d "$(jq -r .create_timestamp "$work/info")" +%s)
((made > $(date +%s) - 600 && made <= $(date +%s) + 1)) || fail "create_timestamp: $(jq .create_timestamp "$work/info")"
rbd info vms/vm-102 | matches '^	create_timestamp: ' || fail "info: $(rbd info vms/vm-102)"

# Sizes mean what they mean to Ceph's `rbd`, which reads all its options before it looks for a cluster.
for size in 1 7B 5K 5Ki 5M 10MB 30Gi 10GB 1TB 1Ti; do
  "$theirs" create --size "$size" --order 99 x >"$work/out" 2>&1 || true
  grep -q -- "'--order'" "$work/out" || fail "Ceph's rbd does not know --size $size: $(tail -n 1 "$work/out")"
  refused 1 'order 99' rbd create --size "$size" --order 99 x
done

# Options without a value may stand in front of every command, too.
/usr/bin/python3 "$lib/../releases/commands.py" "$NACRE" | awk '$NF ~ /^-/ && $2 != "crushtool" { print $NF }' | sort -u |
  while read -r switch; do refused 22 "'osd frobnicate'" "$NACRE" "$switch" osd frobnicate; done

# Settings are taken in front of a command and behind it: all that Ceph has for clients.
read -ra settings <<<"$(/usr/bin/ceph-conf -c /dev/null --show-config | awk '
  /^(auth|cephx|debug|err_to|log|mon_client|ms|objecter|rados|rbd)_/ && !/^rbd_default_|trash/ {
    printf "--%s%s ", $1, $3 == "true" || $3 == "false" ? "" : " 1" }')"
((${#settings[@]} > 200)) || fail "Ceph has ${#settings[@]} settings"
[[ $(rbd "${settings[@]}" ls vms) == "$(rbd ls vms)" ]] || fail "settings in front of a command"
rbd --rbd-default-pool vms --no-mon-config create --size 1M tiny
rbd --rbd-concurrent-management-ops 20 export vms/tiny "$work/tiny" --no-progress --debug_ms 0 --log-file "$work/none"
[[ $(stat -c %s "$work/tiny") == 1048576 && ! -e $work/none ]] || fail "export with settings"
rbd clone vms/vm-102@one vms/vm-103 --rbd-default-clone-format 2
! "$NACRE" --experimental-dump-help | grep -E '"name" *: *"(auth|cephx|debug|err-to|log|mon-client|ms|objecter|rados|rbd)-' ||
  fail "an option of ours is taken for a setting of Ceph"

# Shapes, files and statuses that scripts go by.
[[ $(ceph osd pool ls -f json | jq -c 'sort') == '["rbd","vms"]' ]] || fail "pool ls: $(ceph osd pool ls -f json)"
[[ $(printf 'osd pool get vms size\nosd ls\n' | ceph | sed -n 1p) == 'size: 3' ]] || fail "lines of standard input"
[[ -z $(ceph osd set noout 2>/dev/null) && -z $(ceph osd unset noout 2>/dev/null) ]] || fail "a message among results"
ceph osd getcrushmap >"$work/crush" 2>/dev/null && "$NACRE" crushtool -d "$work/crush" | matches '^rule ' || fail "getcrushmap"
ceph osd pool ls -o "$work/pools" && grep -qx vms "$work/pools" || fail "-o"
! ceph osd ok-to-stop 0 1 >"$work/stop" 2>/dev/null || fail "two of three can be stopped"
jq -e '.ok_to_stop == false and (.bad_become_inactive | length > 0)' "$work/stop" >/dev/null || fail "ok-to-stop: $(<"$work/stop")"
ceph tell 'osd.*' injectargs '--osd-max-backfills 3'
[[ $(ceph config get osd.1 osd_max_backfills) == 3 ]] || fail "injectargs"
ceph osd pool set vms nodelete true
refused 1 'nodelete false' ceph osd pool rm vms vms --yes-i-really-really-mean-it
rados() { bounded 30 rados -c "$conf" "$@"; }
seq 1 1000 >"$work/numbers"
ceph osd pool create from 8 && ceph osd pool create to 8
rados -p from -N ns put numbers "$work/numbers"
rados -p from -N ns setomapval numbers key value
rados -p from export "$work/objects"
rados -p to import "$work/objects"
rados -p to -N ns get numbers - | cmp - "$work/numbers" || fail "import"
[[ $(rados -p to -N ns listomapkeys numbers) == key ]] || fail "the map of an imported object"
head -c 3000 "$work/objects" >"$work/cut"
refused 1 'too early' rados -p to import "$work/cut"
counted() { rados df -f json | jq -e '.pools | map(select(.name == "from"))[0].num_objects == 1'; }
wait_until 20 "rados df to count the object" counted

# What cannot be as they say.
refused 22 "nearest is 'osd df'" ceph osd dff
refused 1 "nearest is 'rbd create'" rbd creat --size 1G x
refused 2 nowhere.conf "$NACRE" --cluster nowhere status
refused 2 "$work/absent" "$NACRE" -c "$work/absent" status
refused 22 journaling rbd create --size 1G --image-feature journaling x
refused 22 'image format 1' rbd create --size 1G --image-format 1 x
refused 22 'stripe unit' rbd create --size 1G --stripe-unit 8M --stripe-count 16 x
refused 2 namespace rbd ls vms --namespace other
refused 22 erasure ceph osd pool create ec 16 16 erasure
refused 22 pgp_num ceph osd pool create p 32 16

# One that is no monitor, and never will be, is not waited for.
stranger=$(ceph osd dump --format json | jq -r '.osds[0].public_addrs.addrvec[0].addr')
refused 1 'not a monitor' bounded 5 "$NACRE" -m "$stranger" status

# Who holds an image is shut out by the address that `status` gives.
spawn client /usr/bin/python3 -c 'import nbd, sys, time; h = nbd.NBD(); h.connect_uri(sys.argv[1]); print("ready", flush=True); time.sleep(60)' \
  "nbd://$nbd_addr/vms/vm-101"
await_ready client
address=$(rbd status vms/vm-101 --format json | jq -r '.watchers[0].address')
ceph osd blocklist add "$address"
[[ $(ceph osd blocklist ls --format json | jq -r '.[].addr') == "$address" ]] || fail "blocklist: $(ceph osd blocklist ls)"
slay client
stop_cluster
