# shellcheck shell=bash
# How the project is built.
# shellcheck disable=SC2034  # used by the scripts that source this

# shellcheck source=tools/lib/long.sh
source "$(dirname "${BASH_SOURCE[0]}")/long.sh"

build_packages=(libisal-dev liburing-dev librocksdb-dev libgoogle-perftools-dev libnghttp2-14 libssl-dev
  liblz4-dev libzstd-dev pkg-config)
build_flags=(-c release)
# The checked build of tools/test never replaces the program of the package. Package.swift has its other flags.
build_directory=.build
if [[ ${NACRE_CHECKED:-} ]]; then
  build_directory=.build-checked
  build_flags+=(--scratch-path "$build_directory" -Xswiftc -assert-config -Xswiftc Debug -Xswiftc -DCHECKED)
fi

# With these, a clean debug build is faster, and a build after a small edit is slower.
whole_module_flags=(-Xswiftc -whole-module-optimization -Xswiftc -num-threads -Xswiftc 1 -Xswiftc -disable-batch-mode
  -Xswiftc -no-emit-module-separately-wmo -Xswiftc -index-ignore-system-modules)
# As `lean` in Package.swift.
for flag in -gline-tables-only -disable-ast-verifier -sil-verify-none -disable-llvm-verify; do
  whole_module_flags+=(-Xswiftc -Xfrontend -Xswiftc "$flag")
done
# The debug build is that of a plain `swift test`, unless DEBUG_BUILD names another directory.
debug_flags=(-c debug)
[[ ${DEBUG_BUILD:=.build} == .build ]] || debug_flags+=(--scratch-path "$DEBUG_BUILD" "${whole_module_flags[@]}")

# After need_packages. The compiler takes an eighth less time with the allocator that the program needs anyway.
swift_build() { LD_PRELOAD=libtcmalloc_minimal.so.4 swift build "$@"; }
build_release() { swift_build "${build_flags[@]}" "$@"; }

# The modules whose tests with the trait `whenOptimised` are long tests, and those where they need NACRE_SOAK.
long_modules=(Consensus ClusterMap Monitor RBD ObjectStore PlacementGroup RADOS Messenger)
soak_modules=(CRUSH Console NBD)
if [[ ${NACRE_CHECKED:-} ]]; then
  NACRE_LONG_MODULES=$(in_long_part "${long_modules[@]}" | xargs)
  [[ ${LONG_PART:-} ]] || NACRE_LONG_MODULES+=" ${soak_modules[*]}"
  export NACRE_LONG_MODULES
fi

# The suites and tests with that trait that this run leaves out, one on each line: MODULE NAME.
omitted_tests() {
  local omitted
  omitted=$(printf '%s\n' "${long_modules[@]}" | grep -vxFf <(in_long_part "${long_modules[@]}") | xargs || true)
  [[ ${NACRE_SOAK:-} ]] || omitted+=" ${soak_modules[*]}"
  grep -rPzo --include='*.swift' '\.whenOptimised[^{]*?\b(struct|func) \K\w+' Tests/*/*Tests | tr '\0' '\n' |
    sed -E 's|^Tests/\w+/(\w+)Tests/.*:|\1 |' | awk -v omitted=" $omitted " 'index(omitted, " " $1 " ")'
}
