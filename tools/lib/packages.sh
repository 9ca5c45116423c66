# shellcheck shell=bash
# Debian packages that a script needs: installed when missing, and said so.

as_root() {
  if ((EUID == 0)); then "$@"; else sudo "$@"; fi
}

installed() { [[ $(dpkg-query -W -f='${Status}' "$1" 2>/dev/null) == 'install ok installed' ]]; }

# If an installation fails, it completes one that was interrupted, refreshes the package lists, and tries again.
need_packages() {
  local package missing=() log lock
  for package in "$@"; do installed "$package" || missing+=("$package"); done
  ((${#missing[@]})) || return 0
  printf 'installing Debian packages: %s\n' "${missing[*]}"
  # Suites may run at the same time, and `apt-get update` does not wait for another one.
  exec {lock}<"${BASH_SOURCE[0]}"
  flock "$lock"
  log=$(mktemp)
  if ! apt_install "${missing[@]}" >"$log" 2>&1; then
    as_root env DEBIAN_FRONTEND=noninteractive dpkg --configure --pending >"$log" 2>&1 || true
    if ! { as_root apt-get update && apt_install "${missing[@]}"; } >"$log" 2>&1; then
      tail -n 15 "$log" >&2
      rm -f "$log"
      printf 'FAILED: apt-get could not install %s\n' "${missing[*]}" >&2
      exit 1
    fi
  fi
  rm -f "$log"
  flock --unlock "$lock"
  exec {lock}<&-
}

apt_install() {
  as_root env DEBIAN_FRONTEND=noninteractive \
    apt-get install -y --no-install-recommends -o DPkg::Lock::Timeout=120 "$@"
}
