#!/usr/bin/env bash
# Debian's Prometheus reads `nacre up`: each expression of our dashboard and alerts has figures, also with names that would break its
# text. So has each of Ceph's dashboards, unless tools/lib/dashboards.txt says why not. A port that is taken is named, and the daemon
# serves all the same.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
start_work prometheus
cd "$work"
define_cluster "$work/cluster"
pick_port
door=127.0.0.1:$port
pick_port
prometheus=127.0.0.1:$port
pick_port
node=127.0.0.1:$port

spawn up "$NACRE" up "${small_journal[@]}" --data "$cluster" --osds 3 --capacity 4G --mon-listen "$mon_addr" --nbd-listen "$nbd_addr" --metrics-listen "$door"
await_ready up 60
n pool create 'with"quotes\' 8 --application rbd
image disk 64M
spawn load fio --name=load --ioengine=nbd --uri="$uri" --rw=randrw --bs=4k --iodepth=4 --size=64M --time_based --runtime=120

cat >prometheus.yml <<CONF
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: ['$top/packaging/prometheus/alerts.yml']
scrape_configs:
  - job_name: ceph
    honor_labels: true
    static_configs: [{targets: ['$door'], labels: {cluster: nacre}}]
  - job_name: node
    static_configs: [{targets: ['$node'], labels: {cluster: nacre, instance: '$HOSTNAME'}}]
CONF
spawn node prometheus-node-exporter --web.listen-address="$node" --collector.disable-defaults --collector.{cpu,diskstats,meminfo,netdev}
spawn prometheus /usr/bin/prometheus --config.file=prometheus.yml --storage.tsdb.path="$work/tsdb" --web.listen-address="$prometheus"

# has_figures EXPRESSION
has_figures() { [[ -n $(promtool query instant "http://$prometheus" "$1" 2>>log/promtool.txt) ]]; }
wait_until 30 "Prometheus to know requests" has_figures 'rate(ceph_rbd_write_ops{pool="rbd",image="disk"}[5s]) > 0'
wait_until 30 "OSDs to tell how long requests take" has_figures 'rate(nacre_osd_op_seconds_count{type="write"}[5s]) > 0'
while read -r expression; do
  wait_until 20 "figures for $expression" has_figures "${expression//\$__rate_interval/5s}"
done < <(jq -r '.panels[] | select(.title != "Problems") | .targets[].expr' "$top/packaging/prometheus/dashboard.json")
has_figures 'ceph_pool_metadata{name="with\"quotes\\"}' || fail "a name with quotes is another for Prometheus"
has_figures 'ceph_osd_up{cluster="nacre",job="ceph"} == 1' || fail "dashboards that choose a cluster find no OSDs"
curl --silent "http://$prometheus/api/v1/rules" | jq -e '[.data.groups[].rules[].health] | length == 15 and all(. == "ok")' >log/rules.txt ||
  fail "alerts cannot be evaluated: $(curl --silent "http://$prometheus/api/v1/rules")"

# The panels of disks need OSDs on a whole disk that node_exporter knows.
without=()
device=$(curl --silent "http://$door/metrics" | sed -n '/^ceph_disk_occupation_human{/ { s|.*device="/dev/\([^"]*\)".*|\1|p; q }' || true)
wait_until 20 "node_exporter to be read" has_figures node_memory_MemFree_bytes
has_figures "node_disk_written_bytes_total{device=\"$device\"}" || without=(--without ceph_disk_occupation)
dashboards() {
  python3 "$lib/dashboards.py" "$prometheus" "$lib/dashboards.txt" /etc/grafana/dashboards/ceph-dashboard/{ceph-cluster,host*,osd*,pool*,rbd*}.json \
    --set={__rate_interval=10s,pool=rbd,pool_name=rbd,image=disk,'osd=osd.*',"ceph_hosts=${HOSTNAME%%.*}"} "${without[@]}" >log/dashboards.log 2>&1
}
wait_until 30 "Ceph's dashboards to have data" dashboards
tail -n 1 log/dashboards.log

took=$(curl --silent --output metrics.txt --write-out '%{time_total}' "http://$door/metrics")
say "a scrape has $(wc -l <metrics.txt) lines and takes $took s"
promtool check metrics <metrics.txt >log/check.txt 2>&1 || say "$(grep -c . log/check.txt) remarks about names that Ceph has chosen"
! grep -iq 'error while linting\|text format parsing' log/check.txt || fail "the text cannot be read: $(cat log/check.txt)"
[[ $(curl --silent --output /dev/null --write-out '%{http_code}' -X POST "http://$door/metrics") == 405 ]] || fail "POST is answered"
[[ $(curl --silent --output /dev/null --write-out '%{http_code}' "http://$door/other") == 404 ]] || fail "another path is answered"

# Another daemon finds the place taken.
spawn other "$NACRE" nbd --mon "$mon_addr" --listen none --socket "$work/other.sock" --metrics-listen "$door"
await_ready other
wait_until 20 "a word about the place that is taken" grep -q "no figures for Prometheus at $door" "${log_of[other]}"
nbdinfo --size "nbd+unix:///rbd/disk?socket=$work/other.sock" >log/size.txt || fail "a gateway without a door serves no disk"
halt other
slay load prometheus
halt up
