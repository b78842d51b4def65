{
  description = "Eider, an XMPP server";

  inputs.nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.05";
  inputs.rust-overlay.url = "github:oxalica/rust-overlay";
  inputs.rust-overlay.inputs.nixpkgs.follows = "nixpkgs";
  # Only for the checks of the template.
  inputs.disko.url = "github:nix-community/disko";
  inputs.disko.inputs.nixpkgs.follows = "nixpkgs";

  outputs =
    { self, nixpkgs, rust-overlay, disko }:
    let
      forSystems =
        make:
        builtins.listToAttrs (
          map (name: { inherit name; value = make name; }) [ "x86_64-linux" "aarch64-linux" ]
        );
      pkgsOf = system: nixpkgs.legacyPackages.${system};
      # Without `eiderCommit`, which would make every commit compile the package again.
      eiderWith = pkgs: pkgs.callPackage ./nix/package.nix { rustPlatform = import ./nix/rust.nix { inherit pkgs rust-overlay; }; };
    in
    {
      # What the module makes of its options: nothing of nixpkgs is needed for this.
      lib.service = import ./nix/service.nix;

      packages = forSystems (system: rec {
        default = eider;
        eider = eiderWith (pkgsOf system);
        image = (pkgsOf system).callPackage ./nix/image.nix { inherit eider; };
      });

      overlays.default = final: prev: { eider = eiderWith final; };

      templates.default = {
        path = ./nix/appliance;
        description = "A whole NixOS machine that runs Eider";
      };

      nixosModules.default =
        { lib, pkgs, ... }:
        {
          imports = [ ./nix/module.nix ];
          # The package that the flake's checks test. `overlays.default` has one that is built with the machine's own nixpkgs.
          services.eider.package = lib.mkDefault self.packages.${pkgs.stdenv.hostPlatform.system}.eider;
        };

      checks = forSystems (
        system:
        import ./nix/vm.nix { pkgs = pkgsOf system; module = self.nixosModules.default; }
        // import ./nix/appliance-checks.nix { inherit system; inputs = { inherit disko nixpkgs; eider = self; }; }
      );
    };
}
