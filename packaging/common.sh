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
