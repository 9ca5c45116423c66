# shellcheck shell=bash disable=SC2154  # sourced by Tests/System/guest
# A tree of files over kill -9 of every process.
rbd create --size 1G rbd/tree

run_guest fill 120 "$(guest_fill tree)"
kill_cluster
start_cluster
run_guest check 120 "$(guest_check tree)"
say "ok     the tree survives kill -9 of every process: $(grep -o '[0-9]* files have their checksums' "${log_of[check]}")"
