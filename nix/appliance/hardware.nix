# A KVM guest. nixos-anywhere replaces this file with the hardware that it finds.
{ lib, modulesPath, ... }:
{
  imports = [ "${modulesPath}/profiles/qemu-guest.nix" ];
  nixpkgs.hostPlatform = lib.mkDefault "x86_64-linux";
}
