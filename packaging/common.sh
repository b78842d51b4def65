# shellcheck shell=bash
# What the scripts in this directory share.

ROOT=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")

fail() {
    echo "${0##*/}: $*" >&2
    exit 1
}

# require COMMAND DEBIAN_PACKAGE
require() { command -v "$1" >/dev/null || fail "$1 is not installed (Debian package: $2)"; }

# An architecture by the name that Debian and OCI use. Accepts the kernel's name too.
architecture() {
    case $1 in
    amd64 | x86_64) echo amd64 ;;
    arm64 | aarch64) echo arm64 ;;
    *) fail "unknown architecture '$1'; use amd64 or arm64" ;;
    esac
}

# An architecture by the name that the kernel, Rust and RPM use.
machine() {
    case $1 in
    amd64) echo x86_64 ;;
    arm64) echo aarch64 ;;
    esac
}

# The architecture that a binary was built for.
architecture_of() {
    [ -f "$1" ] || fail "$1: no such file"
    case $(LC_ALL=C readelf --file-header "$1" 2>/dev/null) in
    *Machine:*X86-64*) echo amd64 ;;
    *Machine:*AArch64*) echo arm64 ;;
    *) fail "$1 is not a Linux binary for amd64 or arm64" ;;
    esac
}

# The version in Cargo.toml.
version() { sed --quiet 's/^version = "\(.*\)"$/\1/p' "$ROOT/Cargo.toml"; }

check_chart_version() {
    grep --quiet --line-regexp --fixed-strings "version: $(version)" "$ROOT/helm/Chart.yaml" ||
        fail "the version in helm/Chart.yaml is not $(version), the one in Cargo.toml"
}

# Exports the time that all files of a release carry: that of the last commit, unless the caller has set one.
set_source_date() {
    SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$ROOT" log -1 --format=%ct 2>/dev/null)} ||
        fail "cannot get the last commit from git; set SOURCE_DATE_EPOCH to the release's time, in seconds since 1970"
    [[ $SOURCE_DATE_EPOCH =~ ^[0-9]+$ ]] || fail "SOURCE_DATE_EPOCH is '$SOURCE_DATE_EPOCH', not a number of seconds since 1970"
    export SOURCE_DATE_EPOCH
}

require_cargo() { command -v cargo >/dev/null || fail "cargo is not installed; get Rust from https://rustup.rs"; }

# Checks for the tools of packaging/notices and docker/pack-image.
require_packing_tools() {
    require_cargo
    # The build containers have Debian 13's Python.
    python3 -c 'import sys; sys.exit(sys.version_info < (3, 13))' 2>/dev/null || fail "packing needs Python 3.13 or newer as python3"
}

# require_static_libc COMPILER: linking is the last step of a long build, so it is tried first with an empty program.
require_static_libc() {
    local program status=0
    program=$(mktemp)
    "$1" -static -o "$program" "$ROOT/packaging/static-nss.c" -x c - -lm <<<'int main(void) { return 0; }' || status=$?
    rm -f "$program"
    [ $status = 0 ] ||
        fail "$1 cannot link a static binary; install the packages in docs/develop/building.md, or use release-in-container"
}

# require_compilers ARCHITECTURE: checks for Rust and a C compiler, and adds Rust's standard library if rustup can.
require_compilers() {
    local machine target compiler=cc
    machine=$(machine "$1")
    target=$machine-unknown-linux-gnu
    require_cargo
    require cc build-essential
    require make make
    if [ "$machine" != "$(uname -m)" ]; then
        compiler=$machine-linux-gnu-gcc
        require "$compiler" "gcc-${machine/_/-}-linux-gnu, with libc6-dev-$1-cross"
    fi
    require_static_libc "$compiler"
    [ ! -d "$(rustc --print target-libdir --target "$target")" ] || return 0
    command -v rustup >/dev/null || fail "Rust has no standard library for $target (Debian package: libstd-rust-dev:$1)"
    rustup target add "$target" >&2
}
