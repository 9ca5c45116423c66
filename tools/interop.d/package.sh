#!/usr/bin/env bash
# The Debian package has the program and what belongs to it, says what it needs, and comes from a repository that apt reads. A host that root has
# set up is served by the user of its service, and commands find the cluster.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
start_work package-contents
mkdir "$work/repository"
NACRE=$NACRE bounded 120 "$top/tools/package" --repository "$work/repository" >"$work/log/package.log" 2>&1 ||
  fail "$(tail -n 1 "$work/log/package.log")"
package=$(echo "$work"/repository/nacre_*.deb)
dpkg-deb -x "$package" "$work/root"

[[ $("$work/root/usr/bin/nacre" --version) == "nacre $(dpkg-deb -f "$package" Version)" ]] || fail "the program has another version than the package"
for library in 'librocksdb7.8 | librocksdb9.10' libssl3 liburing libtcmalloc; do
  dpkg-deb -f "$package" Depends | matches -F "$library" || fail "the package does not say that it needs $library"
done
if ldd "$NACRE" | grep -E 'libssl|libcrypto|librocksdb'; then fail "every command loads what few need"; fi
dpkg-deb -f "$package" Suggests | matches libnbd0 || fail "the package does not say what imports from NBD servers need"
for page in nacre nacre-rbd nacre-osd; do
  man -l --warnings "$work/root/usr/share/man/man8/$page.8.gz" 2>"$work/err" >"$work/page" </dev/null
  [[ ! -s $work/err && -s $work/page ]] || fail "the page $page: $(head -n 1 "$work/err")"
done
for file in lib/udev/rules.d/60-nacre.rules lib/udev/nacre-device-name usr/lib/tmpfiles.d/nacre.conf etc/needrestart/conf.d/nacre.conf; do
  [[ -s $work/root/$file ]] || fail "the package has no $file"
done
bash -n "$work/root/usr/share/bash-completion/completions/nacre"

# Every program that a service starts takes the words it is started with.
grep -h '^Exec.*=/usr/bin/nacre' "$work"/root/lib/systemd/system/nacre*.service | sed 's/^[^=]*=//; s/ \$.*//; s/%i/0/' | while read -r -a words; do
  "$work/root${words[0]}" "${words[@]:1}" --help >"$work/out" 2>&1 || fail "'${words[*]}' is no command: $(head -n 1 "$work/out")"
done

# systemd takes the services: it says nothing.
mkdir "$work/units"
cp "$work"/root/lib/systemd/system/nacre*.service "$work/units/"
sed -i "s#=/usr/bin/nacre#=$work/root/usr/bin/nacre#" "$work"/units/*
mv "$work/units/nacre-osd@.service" "$work/units/nacre-osd@0.service"
systemd-analyze verify --man=no "$work"/units/* >"$work/out" 2>&1 || fail "the services: $(head -n 1 "$work/out")"
[[ ! -s $work/out ]] || fail "the services: $(head -n 1 "$work/out")"

# apt finds it, and takes it in the place of an older one. What this host has is only read.
mkdir -p "$work"/apt/{etc/apt,state/lists/partial,cache/archives/partial}
printf 'Types: deb\nURIs: file:%s\nSuites: ./\nTrusted: yes\n' "$work/repository" >"$work/apt/nacre.sources"
{
  awk -v RS= -v ORS='\n\n' '!/^Package: nacre\n/' /var/lib/dpkg/status
  printf 'Package: nacre\nStatus: install ok installed\nMaintainer: nobody\nArchitecture: %s\nVersion: 0.0.1\nDescription: old\n\n' \
    "$(dpkg --print-architecture)"
} >"$work/apt/status"
as_apt() {
  bounded 60 "$1" -o Dir::Etc="$work/apt/etc/apt" -o Dir::Etc::SourceList="$work/apt/nacre.sources" -o Dir::State="$work/apt/state" \
    -o Dir::State::status="$work/apt/status" -o Dir::Cache="$work/apt/cache" -o APT::Sandbox::User=root "${@:2}" >"$work/log/apt.log" 2>&1 ||
    fail "$*: $(tail -n 1 "$work/log/apt.log")"
}
as_apt apt-get update
as_apt apt-get --simulate --only-upgrade install nacre
grep -q '^Inst nacre \[0.0.1\]' "$work/log/apt.log" || fail "apt does not upgrade the package: $(cat "$work/log/apt.log")"

# The set-up of a host, and then its service, which is another user. /etc/nacre is this script's own.
read -r -a service < <(sed -n 's/^ExecStart=\/usr\/bin\/nacre //p' "$work/root/lib/systemd/system/nacre.service" | sed 's/ \$.*//')
[[ ${service[*]:0:3} == 'up --data /var/lib/nacre' ]] || fail "the service has its data elsewhere: ${service[*]}"
define_cluster "$work/data"
mkdir -p /etc/nacre "$work/data"
chmod 711 "$work"
chown 65534:65534 "$work/data"
# shellcheck disable=SC2016  # the inner shell expands
bounded 100 unshare --mount bash -euc '
  mount -t tmpfs none /etc/nacre
  nacre=$0 data=$1 mon=$2 nbd=$3
  "$nacre" up --setup --data "$data" --capacity 512M --mon-listen "$mon" --nbd-listen "$nbd"
  [[ -z $(find "$data" -not -user 65534) ]] || { find "$data" -not -user 65534 -ls && exit 1; }
  serve() {
    setpriv --reuid 65534 --regid 65534 --clear-groups "$nacre" up --data "$data" --nbd-listen "$nbd" >"$data/log" 2>&1 & up=$!
    until grep -qx ready "$data/log"; do kill -0 $up && sleep 0.1; done
  }
  serve
  "$nacre" rbd create --size 8M vm1
  status=0
  "$nacre" up --setup --data "$data" --osd-disk /srv || status=$?
  [[ $status == 16 ]]
  "$nacre" auth enable
  kill $up
  wait $up
  serve
  "$nacre" rbd info vm1
  kill $up
  wait $up' "$work/root/usr/bin/nacre" "$work/data" "$mon_addr" "$nbd_addr" >"$work/log/service.log" 2>&1 ||
  fail "the service of a host that was set up: $(tail -n 3 "$work/log/service.log")"
