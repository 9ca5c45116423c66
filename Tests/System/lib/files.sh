# shellcheck shell=bash disable=SC2154  # common.sh and cluster.sh set what is not set here
# A cluster with a file system and two metadata servers, and mounts of it through ceph-fuse.

ceph_fuse=(ceph-fuse) # the command that mounts

# start_files DIR [NAME]: the file system is `files` by default. The configuration for Ceph's clients is DIR/ceph.conf.
start_files() {
  define_cluster "$1"
  mkdir -p "$cluster"
  start_cluster
  start_mds a
  start_mds b
  n fs volume create "${2:-files}" >"$work/log/volume.txt" 2>&1
  n config generate-minimal-conf >"$cluster/ceph.conf"
  printf '%s\n' 'admin_socket =' 'log_file =' >>"$cluster/ceph.conf"
  wait_until 60 "Ceph's clients to be admitted" bounded 10 rados -c "$cluster/ceph.conf" lspools
}

start_mds() {
  spawn "mds.$1" "$NACRE" mds --name "$1" --mon "$mon_addr"
  await_ready "mds.$1"
}

active_mds() { n fs status --format json | jq -er '.mdsmap[] | select(.state == "active") | .name'; }

stop_files() {
  halt mds.a
  halt mds.b
  stop_cluster
}

# mount_files CONF NAME [OPTION...]: mounts at $work/NAME.
mount_files() {
  mkdir -p "$work/$2"
  spawn "$2" "${ceph_fuse[@]}" -c "$1" -f -o suid,dev --fuse_default_permissions=true "${@:3}" "$work/$2"
  on_exit umount --quiet --lazy --force "$work/$2"
  wait_until 120 "the mount $2" mountpoint -q "$work/$2"
}

unmount_files() {
  umount "$work/$1"
  wait_until 60 "ceph-fuse to end" stopped "$1"
  forget "$1"
}
