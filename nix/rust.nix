# A `rustPlatform` with the Rust version of Cargo.toml, which is newer than that of NixOS releases. rust-overlay provides the Rust
# project's own binaries, with their checksums.
{ pkgs, rust-overlay }:
let
  inherit ((fromTOML (builtins.readFile ../Cargo.toml)).workspace.package) rust-version;
  # `buildPackages` matters in a cross build: the compiler runs on the build machine.
  toolchain = (rust-overlay.lib.mkRustBin { } pkgs.buildPackages).fromRustupToolchain {
    channel = rust-version;
    profile = "minimal";
  };
in
pkgs.makeRustPlatform {
  cargo = toolchain;
  rustc = toolchain;
}
