# Builds the template: the system, the script that partitions its disk, and the disk image.
{ inputs, system }:
let
  machine = ((import ./appliance/flake.nix).outputs inputs).nixosConfigurations.chat.extendModules {
    modules = [
      {
        nixpkgs.hostPlatform = system;
        # Nobody logs in.
        users.users.root.openssh.authorizedKeys.keyFiles = [ (builtins.toFile "no-keys" "") ];
      }
    ];
  };
  inherit (machine.config.system) build;
in
{
  appliance = build.toplevel;
  appliance-disk = build.diskoScript;
  appliance-image = build.images.appliance;
}
