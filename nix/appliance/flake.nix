{
  description = "A machine that runs Eider. Its settings are in configuration.nix.";

  inputs = {
    # Supported until the end of June 2027. Name the next release before then.
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.11";
    disko.url = "github:nix-community/disko";
    disko.inputs.nixpkgs.follows = "nixpkgs";
    eider.url = "git+file:///path/to/eider";
    eider.inputs.disko.follows = "disko";
    eider.inputs.nixpkgs.follows = "nixpkgs";
  };

  outputs =
    { nixpkgs, disko, eider, ... }:
    {
      nixosConfigurations.chat = nixpkgs.lib.nixosSystem {
        modules = [
          disko.nixosModules.default
          eider.nixosModules.default
          ./configuration.nix
          ./disk.nix
          ./hardware.nix
          ./system.nix
        ];
      };
    };
}
