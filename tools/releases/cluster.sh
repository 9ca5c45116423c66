# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# The cluster whose directory is kept of a release. Needs common.sh.

# shellcheck disable=SC2034  # used by the scripts that source this
release_packages=(iproute2 jq python3-boto3 python3-cephfs python3-libnbd qemu-utils zstd)
mon_addr=
uri= # of the NBD server
s3_addr=

# start_up DIR: all of it in one process. Its master keys for S3 are beside the directory, if it has any.
start_up() {
  local options=()
  [[ ! -f $1.master-keys ]] || options=(--s3-master-keys "$1.master-keys")
  pick_port
  mon_addr=127.0.0.1:$port
  pick_port
  s3_addr=127.0.0.1:$port
  pick_port
  uri=nbd://127.0.0.1:$port
  spawn up "$NACRE" up --data "$1" --osds 4 --capacity 1G --mon-listen "$mon_addr" --nbd-listen "127.0.0.1:$port" \
    --s3-listen "$s3_addr" "${options[@]}"
  await_ready up 90
}

# start_mds: a second metadata server.
start_mds() {
  spawn mds "$NACRE" mds --name second --mon "$mon_addr"
  await_ready mds
}

# n ARGUMENT...: a command to it.
n() { bounded 60 "$NACRE" "$@" -m "$mon_addr"; }

# results record|compare FILE: tools/releases/results.py on a new cluster, beside an empty directory `backups`.
results() {
  rm -rf --one-file-system "$work/new" "$work/files"
  mkdir -p "$work/files/backups"
  start_up "$work/new" >&2
  # The names of device classes are keys in some answers, and a detected class depends on the machine.
  n osd crush rm-device-class 0 1 2 >&2
  NACRE_MON=$mon_addr bounded 600 env -C "$work/files" /usr/bin/python3 "$here/results.py" "$1" "$NACRE" "$2"
  halt up >&2
}

# interface record|compare [FILE]: tools/releases/interface.py on the modules that were built with the program.
interface() { bounded 600 /usr/bin/python3 "$here/interface.py" "$1" "$(dirname "$(readlink -f "$NACRE")")" "${@:2}"; }

# files ACTION: see files.py.
files() {
  n config generate-minimal-conf >"$work/ceph.conf"
  bounded 120 /usr/bin/python3 "$here/files.py" "$1" "$work/ceph.conf"
}
