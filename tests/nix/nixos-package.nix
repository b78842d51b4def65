# The package with real nixpkgs and rust-overlay.
{ inputs }:
let
  inherit (inputs.nixpkgs) lib;
  inherit ((fromTOML (builtins.readFile ../../Cargo.toml)).workspace.package) rust-version;
  package = inputs.eider.packages.x86_64-linux.eider;
  pkgs = inputs.nixpkgs.legacyPackages.x86_64-linux.extend inputs.eider.overlays.default;
  crossCompiled = pkgs.pkgsCross.aarch64-multiplatform.eider;
  toolchainOf = package: lib.findFirst (input: input.pname or null == "rust-minimal") null package.nativeBuildInputs;
in
{
  "the package is built with the Rust of Cargo.toml" = lib.versions.majorMinor (toolchainOf package).version == rust-version;
  "a cross build has a compiler for the build machine, and the standard library for the target" =
    lib.isString crossCompiled.drvPath
    && (toolchainOf crossCompiled).stdenv.hostPlatform.system == "x86_64-linux"
    && (toolchainOf crossCompiled).stdenv.targetPlatform.system == "aarch64-linux";
}
