# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# A Nacre cluster of separate processes on loopback: one monitor or MONITORS, OSDs, one NBD server. The only place where the
# scripts say how the daemons are called. Needs common.sh.

cluster=      # the directory that holds mon/ and osd.N/
osds=3
mon_addr=     # where the monitor listens; from start_cluster on those of all of them
# The monitors that decide with a, whose process is mon: b and c, which are mon.b and mon.c, where MONITORS is 3.
other_mons=()
declare -A other_addr=()
nbd_addr=
nbd_socket=   # where the NBD server listens too, when set

# define_cluster DIR [OSDS]: names a cluster; nothing is started.
define_cluster() {
  local name
  cluster=$1
  osds=${2:-3}
  pick_port
  mon_addr=127.0.0.1:$port
  other_mons=({b..g})
  other_mons=("${other_mons[@]:0:${MONITORS:-1}-1}")
  for name in "${other_mons[@]}"; do
    pick_port
    other_addr[$name]=127.0.0.1:$port
  done
  pick_port
  nbd_addr=127.0.0.1:$port
}

mon_names() { echo mon "${other_mons[@]/#/mon.}"; }

spawn_mon() { spawn mon "$NACRE" mon --data "$cluster/mon" --listen "${mon_addr%%,*}"; }

start_monitors() {
  local name first=${mon_addr%%,*}
  mkdir -p "$cluster/mon"
  spawn_mon
  await_ready mon
  ((${#other_mons[@]})) || return 0
  mon_addr=$first
  for name in "${other_mons[@]}"; do
    spawn "mon.$name" "$NACRE" mon --name "$name" --data "$cluster/mon.$name" --listen "${other_addr[$name]}" --join "$first"
    await_ready "mon.$name"
    mon_addr+=,${other_addr[$name]}
  done
  wait_until 20 "${#other_mons[@]} other monitors to be here" n mon add "${other_mons[@]}"
}

# n ARGUMENT...: a command to the cluster.
n() { bounded 30 "$NACRE" "$@" -m "$mon_addr"; }

# health_is STATUS: true when that is what the cluster says of itself.
health_is() { n health --format json | jq -e --arg status "$1" '.status == $status' >/dev/null; }

# What OSDs are run by, where that is not the system itself.
osd_runner=()

spawn_osd() {
  mkdir -p "$cluster/osd.$1"
  spawn "osd.$1" "${osd_runner[@]}" "$NACRE" osd --data "$cluster/osd.$1" --mon "$mon_addr" "${osd_options[@]}" \
    ${ENCRYPTED:+--encryption always}
}

# With ENCRYPTED everybody needs a key, and whatever is said to OSDs is encrypted.
enable_keys() {
  [[ ${ENCRYPTED:-} ]] || return 0
  export NACRE_KEYRING=$cluster/keyring
  [[ ! -e $NACRE_KEYRING ]] || return 0
  n auth enable --keyring "$NACRE_KEYRING" >"$work/log/auth-enable.txt"
  # Connections from before go on as they are.
  local n
  for ((n = 0; n < osds; n++)); do
    halt "osd.$n"
    spawn_osd "$n"
    await_ready "osd.$n" 60
  done
}

spawn_nbd() { spawn nbd "$NACRE" nbd --mon "$mon_addr" --listen "$nbd_addr" ${nbd_socket:+--socket "$nbd_socket"}; }

osd_names() {
  local n
  for ((n = 0; n < osds; n++)); do printf 'osd.%s ' "$n"; done
}

start_cluster() {
  local n
  start_monitors
  # One after the other the first time, so that OSD ids follow the directories; together afterwards.
  for ((n = 0; n < osds; n++)); do
    if [[ -e $cluster/created ]]; then spawn_osd "$n"; else
      spawn_osd "$n"
      await_ready "osd.$n" 60
    fi
  done
  for ((n = 0; n < osds; n++)); do await_ready "osd.$n" 60; done
  : >"$cluster/created"
  enable_keys
  start_nbd
}

start_nbd() {
  spawn_nbd
  await_ready nbd
}

stop_cluster() {
  local name
  halt nbd
  for name in $(osd_names) $(mon_names); do halt "$name"; done
}

# shellcheck disable=SC2046  # a list of names
kill_cluster() { slay nbd $(mon_names) $(osd_names); }

rbd() { bounded 60 "$NACRE" rbd -m "$mon_addr" "$@"; }

nbd_uri() { printf 'nbd://%s/rbd/%s' "$nbd_addr" "$1"; }
