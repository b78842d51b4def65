# The results of the tests with real NixOS, one a line. `nixos` sets the variables.
let
  # Not getFlake, which would copy nixpkgs to the store, and download the one in disko's own lock.
  load =
    outPath: inputs:
    let
      self = (import (outPath + "/flake.nix")).outputs (inputs // { inherit self; }) // { inherit outPath; };
    in
    self;
  nixpkgs = load (builtins.getEnv "NIXPKGS") { };
  rust-overlay = load (builtins.getEnv "RUST_OVERLAY") { inherit nixpkgs; };
  disko = load (builtins.getEnv "DISKO") { inherit nixpkgs; };
  inputs = { inherit disko nixpkgs rust-overlay; eider = load ../.. { inherit disko nixpkgs rust-overlay; }; };

  checks =
    import ./nixos-package.nix { inherit inputs; }
    // import ./nixos-module.nix { inherit inputs; }
    // import ./nixos-appliance.nix { inherit inputs; };
  line = name: holds: "${if holds then "ok    " else "FAILED"}  ${name}";
in
nixpkgs.lib.concatLines (nixpkgs.lib.mapAttrsToList line checks)
