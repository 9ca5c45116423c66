#!/usr/bin/env bash
# Machines use images through two gateways that are killed and put to sleep, while their images get snapshots and clones and are
# flattened, and OSDs die. Every block that is read holds what it must, and no snapshot changes.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
start_work two-gateways
mkdir "$work/cluster"
bounded 200 /usr/bin/python3 "$lib/two_gateways.py" "$NACRE" "$work/cluster" --seed "${NACRE_SEED:-1}" >"$work/log/story.txt" 2>&1 ||
  fail "$(tail -n 3 "$work/log/story.txt")"
say "$(tail -n 1 "$work/log/story.txt")"
