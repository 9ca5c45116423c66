# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# For scripts that run other projects' tests. They take sources at a fixed revision, and programs that are already built.

# The commit of Proxmox's storage library that the tests use.
# shellcheck disable=SC2034  # used by the scripts that source this
proxmox_commit=0c56bad8b2a7d69e5ce2c243651fe830d6caa936

# shellcheck disable=SC2034  # used by cluster.sh and hosts.sh
osd_options=("${small_journal[@]}")

# not_run REASON: the tests are not available. tools/test records this apart from passes and failures.
not_run() {
  printf 'NOT RUN: %s\n' "$*" >&2
  exit 77
}

# fetch_tests REPOSITORY REVISION DIR [PATH]: checks out a commit or a tag, or only one path of it.
fetch_tests() {
  local git=(git -C "$3") source=$1
  [[ ! -d $source ]] || source=$(realpath "$source")
  git init --quiet "$3"
  "${git[@]}" remote add origin "$source"
  [[ -z ${4:-} ]] || "${git[@]}" sparse-checkout set "$4"
  if ! GIT_TERMINAL_PROMPT=0 bounded 600 "${git[@]}" fetch --quiet --depth 1 ${4:+--filter=blob:none} origin "$2" ||
    ! "${git[@]}" checkout --quiet FETCH_HEAD; then
    not_run "$(basename "$1" .git) $2 cannot be fetched"
  fi
  say "version: ${2:0:8}"
}

# fetch_ceph_tests SOURCE PATH: sets $tests to this directory of Ceph's sources. SOURCE is a directory with them, or a
# repository, of which the version of Debian's clients is taken.
fetch_ceph_tests() {
  local version
  tests=$1/$2
  if [[ -d $tests ]]; then
    say "version: $(git -C "$1" rev-parse --short=8 HEAD 2>/dev/null || basename "$1")"
    return
  fi
  version=$(dpkg-query -W -f='${Version}' librados2)
  fetch_tests "$1" "v${version%%[+-]*}" "$work/ceph" "$2"
  tests=$work/ceph/$2
}

# judge_cases RESULTS LIST: prints the counts of the lines "PASS|FAIL|SKIP CASE" in RESULTS. Only cases that begin a line
# of LIST may fail.
judge_cases() {
  local passed unexpected
  passed=$(grep -c ^PASS "$1") || fail "no case passes"
  sed -n 's/^SKIP /SKIPPED /p' "$1"
  say "$passed passed, $(grep -c ^FAIL "$1" || true) failed"
  awk 'NR == FNR { listed[$1]; next } $1 == "PASS" && $2 in listed { print $2 " passes: remove it from the list" }' "$2" "$1"
  unexpected=$(awk 'NR == FNR { listed[$1]; next } $1 == "FAIL" && !($2 in listed) { print $2 }' "$2" "$1" | xargs)
  [[ -z $unexpected ]] || fail "$unexpected"
}
