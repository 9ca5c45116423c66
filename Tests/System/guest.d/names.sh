# shellcheck shell=bash disable=SC2154  # sourced by Tests/System/guest
# Each image has a name of its own under /dev/nacre, whatever signs it has: exactly the one that udev is given, and nothing else is there.
# The devices have an empty disk, and what the kernel would show of their images lies in files.
names=('a(1)' 'a_1_' 'b c' 'b\x20c' 'b c ' 'Zürich' '..' 'vm' 'vm-part1')
links=('a\x281\x29' 'a_1_' 'b\x20c' 'b\x5cx20c' 'b\x20c\x20' 'Zürich' '\x2e.' 'vm' 'vm\x2dpart1')
rbd create --size 8M rbd/disk
overlay=$work/guest.names
mkdir -p "$overlay"/{etc/udev/rules.d,usr/lib/udev,run,images}
cp "$top/udev/60-nacre.rules" "$overlay/etc/udev/rules.d/"
sed 's,/sys/block,/images,' "$top/udev/nacre-device-name" >"$overlay/usr/lib/udev/nacre-device-name"
chmod +x "$overlay/usr/lib/udev/nacre-device-name"
for number in "${!names[@]}"; do
  mkdir "$overlay/images/nbd$number"
  : >"$overlay/images/nbd$number/pid"
  printf 'nacre1 f.1.%s /run/nacre/nbd.sock rbd/%s\n' "$number" "${names[number]}" >"$overlay/images/nbd$number/backend"
  printf 'rbd/%s /dev/nbd%s\n' "${links[number]}" "$number"
done >"$work/links"
echo 'rbd/vm-part1 /dev/nbd7p1' >>"$work/links"
run_guest names 120 "$(
  cat <<SCRIPT
udevd --daemon
for number in \$(seq 0 $((${#names[@]} - 1))); do
  nbd-client -N rbd/disk 10.0.2.2 ${nbd_addr#*:} /dev/nbd\$number
  echo change >/sys/block/nbd\$number/uevent
done
udevadm settle
printf 'label: gpt\nsize=1M\n' | sfdisk -q /dev/nbd7
udevadm settle
cd /dev/nacre
find . -type l | while read -r link; do echo "link: \${link#./} \$(readlink -f "\$link")"; done
SCRIPT
)"
diff <(sort "$work/links") <(tr -d '\r' <"${log_of[names]}" | sed -n 's/^link: //p' | sort) || fail "images have other names under /dev/nacre"
say "ok     each image has a name of its own under /dev/nacre"
