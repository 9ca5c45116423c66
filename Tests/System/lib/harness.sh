# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# Starts Python programs that use Tests/Integration/harness. Needs common.sh and packages.sh.

# shellcheck disable=SC2034  # used by the scripts that source this
release_packages=(libarchive-tools libnghttp2-14 openssl python3-boto3 python3-cephfs python3-grpcio python3-protobuf
  qemu-utils zstd)

# exec_with_harness ARGUMENT...: replaces this process by Debian's Python, which has the bindings of libnbd.
exec_with_harness() {
  need_packages libnbd-bin python3-libnbd python3-pytest >&2
  need_nacre
  # PYTHONOPTIMIZE would remove the assertions.
  unset PYTHONHOME PYTHONOPTIMIZE
  local modules=$top/Tests/System:$top/Tests/Integration:$top/Benchmarks/scripts
  NACRE=$NACRE PYTHONPATH=$modules PYTHONNOUSERSITE=1 exec /usr/bin/python3 -B -P "$@"
}
