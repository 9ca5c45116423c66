# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# Releases loop devices and the mounts on them.

# loop_released LOOP FUSE: whether the device no longer has the file in FUSE. Another suite may have its number by now.
loop_released() { ! grep -qsF "${2#"${2%/*/*}"}/" "/sys/block/${1##*/}/loop/backing_file"; }

# drop_mount DIR LOOP FUSE: takes down what is left when the device below has died.
drop_mount() {
  umount "$1" 2>/dev/null || umount -l "$1" 2>/dev/null || true
  loop_released "$2" "$3" || losetup -d "$2" 2>/dev/null || true
  umount "$3" 2>/dev/null || umount -l "$3" 2>/dev/null || true
}
