# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# Network namespaces as three hosts. Each host has its name, its own loopback, and an address in each network: 10.77.NETWORK.HOST.
# The cables lie in a namespace of their own, so that the network of this host is not touched.

# make_hosts NETWORKS: the hosts 1, 2 and 3 with so many networks; the namespace of the cables is in $cables.
make_hosts() {
  local networks=$1 host net
  ((EUID == 0)) || fail "making network namespaces takes root"
  hosts_name=$(basename "${work:?}") # of this run alone
  cables=$hosts_name-s
  ip netns add "$cables"
  on_exit ip netns del "$cables"
  for ((net = 1; net <= networks; net++)); do
    ip -n "$cables" link add "br$net" type bridge
    ip -n "$cables" link set "br$net" up
  done
  for host in 1 2 3; do
    ip netns add "$hosts_name-$host"
    on_exit ip netns del "$hosts_name-$host"
    ip -n "$hosts_name-$host" link set lo up
    for ((net = 1; net <= networks; net++)); do
      ip -n "$hosts_name-$host" link add "eth$net" type veth peer name "v$host-$net" netns "$cables"
      ip -n "$cables" link set "v$host-$net" master "br$net" up
      ip -n "$hosts_name-$host" addr add "10.77.$net.$host/24" dev "eth$net"
      ip -n "$hosts_name-$host" link set "eth$net" up
    done
  done
}

# on HOST: what follows "${at[@]}" runs there, as the process that was started.
on() {
  # shellcheck disable=SC2016,SC2034  # the inner shell expands; used by the callers
  at=(ip netns exec "$hosts_name-$1" unshare --uts bash -c 'hostname "host$0" && exec "$@"' "$1")
}

# up HOST OPTION...: `nacre up` there, in the directory $work/HOST. Its log ends with the line `ready`.
up() {
  on "$1"
  spawn "host$1" "${at[@]}" "$NACRE" up --data "$work/$1" "${osd_options[@]}" "${@:2}"
  wait_until 60 "host $1 to serve" serves_or_ended "$1"
  grep -q '^ready$' "${log_of[host$1]}" || fail "nacre up ended on host $1: $(tail -n 1 "${log_of[host$1]}")"
}
serves_or_ended() { stopped "host$1" || grep -q '^ready$' "${log_of[host$1]}"; }

# ask HOST ARGUMENT...: a command there, which finds the cluster as that host does.
ask() {
  on "$1"
  NACRE_CONF=$work/$1/cluster.conf NACRE_KEYRING=$work/$1/keyring bounded 30 "${at[@]}" "$NACRE" "${@:2}"
}

# invite HOST: a token for another host.
invite() { ask "$1" auth invite --format json | jq -r .token; }

# is_healthy HOST: what the cluster says of itself there.
is_healthy() { [[ $(ask "$1" health) == HEALTH_OK ]]; }
