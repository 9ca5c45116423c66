# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# Compressed pools. Needs common.sh, jq, and a function `n` that sends a command to the cluster.

# compress_pool POOL ALGORITHM: data is cold after a second.
compress_pool() {
  {
    n config set osd osd_compression_delay 1
    n osd pool set "$1" compression_algorithm "$2"
    n osd pool set "$1" compression_mode force
  } >>"$work/log/commands.log" 2>&1
}

# is_compressed POOL: it has compressed data, and nothing is left to do.
is_compressed() {
  n df detail --format json | jq -e --arg pool "$1" \
    '.pools[] | select(.name == $pool).stats | .compress_under_bytes > 0 and .compress_pending_bytes == 0' >/dev/null
}
