{
  description = "Eider, an XMPP server";

  inputs.nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.05";
  # Only for the checks of the template.
  inputs.disko.url = "github:nix-community/disko";
  inputs.disko.inputs.nixpkgs.follows = "nixpkgs";

  outputs =
    { self, nixpkgs, disko }:
    let
      forSystems =
        make:
        builtins.listToAttrs (
          map (name: { inherit name; value = make name; }) [ "x86_64-linux" "aarch64-linux" ]
        );
      pkgsOf = system: nixpkgs.legacyPackages.${system};
    in
    {
      # What the module makes of its options: nothing of nixpkgs is needed for this.
      lib.service = import ./nix/service.nix;

      packages = forSystems (system: rec {
        default = eider;
        # Without `eiderCommit`, which would make every commit compile the package again.
        eider = (pkgsOf system).callPackage ./nix/package.nix { };
        image = (pkgsOf system).callPackage ./nix/image.nix { inherit eider; };
      });

      overlays.default = final: prev: { eider = final.callPackage ./nix/package.nix { }; };

      templates.default = {
        path = ./nix/appliance;
        description = "A whole NixOS machine that runs Eider";
      };

      nixosModules.default =
        { lib, pkgs, ... }:
        {
          imports = [ ./nix/module.nix ];
          # Not built with the machine's own nixpkgs, whose Rust may be too old.
          services.eider.package = lib.mkDefault self.packages.${pkgs.stdenv.hostPlatform.system}.eider;
        };

      checks = forSystems (
        system:
        import ./nix/vm.nix { pkgs = pkgsOf system; module = self.nixosModules.default; }
        // import ./nix/appliance-checks.nix { inherit system; inputs = { inherit disko nixpkgs; eider = self; }; }
      );
    };
}
