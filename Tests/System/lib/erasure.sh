# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# Erasure-coded pools. Needs common.sh, jq, and a function `n` that sends a command to the cluster.

# create_erasure_pool NAME K+M GROUPS: a pool for images, with its shards on different OSDs.
create_erasure_pool() {
  {
    n osd erasure-code-profile set "$1" "k=${2%+*}" "m=${2#*+}" crush-failure-domain=osd
    n osd pool create "$1" "$3" "$3" erasure "$1"
    n rbd pool init "$1"
  } >>"$work/log/commands.log" 2>&1
}

# groups_of POOL FILTER: applies a filter of jq to the list of the pool's groups. Fails if its result is false.
groups_of() { n pg ls-by-pool "$1" --format json | jq -e ".pg_stats | $2"; }

is_clean() { groups_of "$1" 'all(.state == "active+clean")' >/dev/null; }

is_consistent() { groups_of "$1" 'all(.stat_sum.num_scrub_errors == 0)' >/dev/null; }

is_past() { ((EPOCHSECONDS > $1)); }

# scrub_pool POOL [deep-scrub]: returns when all groups are scrubbed. In an erasure-coded pool, this folds all objects.
scrub_pool() {
  local command=${2:-scrub} stamp newest
  stamp=.stat_sum.last_${command/-/_}_stamp
  wait_until 180 "the pool $1 to be clean" is_clean "$1"
  newest=$(groups_of "$1" "map($stamp) | max")
  wait_until 10 "the next scrub to get another stamp" is_past "$newest"
  n osd pool "$command" "$1" >>"$work/log/commands.log" 2>&1
  wait_until 300 "the $command of the pool $1" groups_of "$1" "all($stamp > $newest)"
}
