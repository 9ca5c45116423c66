# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# A virtual machine without an operating system, which uses an image through shared memory: the image's first sector writes a number
# to another sector and reads it back, for ever. Needs section.sh.

# machine_image NAME: creates an image with that sector.
machine_image() {
  python3 - "$work/sector" <<'PYTHON'
import sys
code = bytes.fromhex(
    "31c0 8ed8 8ec0 8ed0 bc007c 88166c7c"     # segments and stack begin at 0; the BIOS says which drive it is
    "ff060080"                                # again: the next number
    "be4c7c b80043 8a166c7c cd13 7221"        # write it; to `bad` on an error
    "be5c7c b80042 8a166c7c cd13 7213"        # read it back
    "a10080 ba0204 3b060090"                  # the same?
    "b02e 7402 b04d ee ebcd"                  # `.` on QEMU's console for the BIOS, `M` if it is another; again
    "ba0204 b045 ee ebc5 6690"                # bad: `E`; again
    "10000100 00800000 0300000000000000"      # sector 3, from 0x8000
    "10000100 00900000 0300000000000000")     # sector 3, to 0x9000
open(sys.argv[1], "wb").write(code.ljust(510, b"\0") + b"\x55\xaa")
PYTHON
  image "$1" 64M
  bounded 20 qemu-io -f raw -c "write -q -s $work/sector 0 512" "$uri"
}

# start_machine SOCKET PROCESSORS: with a queue for each processor.
start_machine() {
  spawn machine qemu-system-x86_64 -accel tcg -smp "$2" -nodefaults -display none -m 64 \
    -object memory-backend-memfd,id=memory,size=64M,share=on -machine memory-backend=memory \
    -chardev "socket,id=disk,path=$1,reconnect=1" -device vhost-user-blk-pci,chardev=disk,bootindex=0 \
    -chardev "file,id=bios,path=$work/bios" -device isa-debugcon,iobase=0x402,chardev=bios
}

# How many numbers it has read back, and whether it has got beyond a count.
machine_count() { (grep -ao '\.' "$work/bios" || true) | wc -l; }
machine_works() { (($(machine_count) > $1 + 100)); }

# end_machine: fails if there was an error, or another number.
end_machine() {
  slay machine
  if sed 's/.*Booting from 0000:7c00//' "$work/bios" | tail -n 1 | matches '[EM]'; then
    fail "the machine had errors, or read what it had not written"
  fi
}
