# The template that `nix flake init` has written into `directory`, as far as it can be evaluated without nixpkgs and disko.
{ directory, program }:
let
  inherit (builtins) all attrNames concatLists elem filter isList readFile split;
  flake = import "${directory}/flake.nix";
  configuration = import "${directory}/configuration.nix";
  systemWith =
    keys:
    import "${directory}/system.nix" {
      config = configuration // { users.users.root.openssh.authorizedKeys = { inherit keys; keyFiles = [ ]; }; };
    };
  accepts = keys: all (one: one.assertion) (systemWith keys).assertions;
  system = systemWith [ ];
  acceptsDisk =
    device:
    let
      disk = import "${directory}/disk.nix" { config.disko.devices.disk.main = { inherit device; }; lib = null; pkgs = null; };
    in
    (builtins.tryEval disk.disko.devices.disk.main.content.type).success;
  service = import ../../nix/service.nix {
    inherit (configuration.networking) domain;
    inherit (configuration.services.eider) administrator;
    inherit (system.services.eider) settings;
    acceptTerms = true;
  };

  guide = readFile ../../docs/deploy/nixos-appliance.md;
  findAll = pattern: text: concatLists (filter isList (split pattern text));
  commandsIn = findAll "(sudo -u eider [^\n]*)";
  sorted = builtins.sort builtins.lessThan;
in
{
  buildCheck = service.check program (builtins.toFile "eider.toml" service.file);
  checks = {
    "the template declares the inputs that it uses, and shares them with Eider" =
      attrNames (builtins.functionArgs flake.outputs) == attrNames flake.inputs
      # Eider's own lock selects the compiler.
      && attrNames flake.inputs.eider.inputs == attrNames (removeAttrs (import ../../flake.nix).inputs [ "rust-overlay" ]);
    "the guide points it to this repository" = flake.inputs.eider.url == "git+file://${toString ../..}";
    "its state version is its release" = findAll "nixos-(.*)" flake.inputs.nixpkgs.url == [ system.system.stateVersion ];
    "the module accepts its settings" = all (one: one.assertion) service.assertions && service.warnings == [ ];
    "the guide lists its TCP ports" =
      map (ports: builtins.fromJSON "[${ports}]") (findAll "TCP [|] ([0-9, ]+)" guide) == [ (sorted ([ 22 ] ++ service.ports)) ];
    "the commands at login are those of the guide" =
      commandsIn system.users.motd != [ ] && all (command: elem command (commandsIn guide)) (commandsIn system.users.motd);
    "it creates the directory for the server's backups, which the guide copies, and has no timer beside them" =
      system.systemd.tmpfiles.rules == [ "d ${system.services.eider.settings.backup.directory} 0700 eider eider" ]
      && findAll "SERVER_IP:(/[^ ]*)" guide == [ system.services.eider.settings.backup.directory ]
      && !system.services.eider ? backup;
    "it has no temporary IPv6 addresses" = system.networking.tempAddresses or null == "disabled";
    "the guide's installation builds before it erases" = findAll "nixos-anywhere --[^`]*--build-on ([a-z]+)" guide == [ "local" ];
    "it needs the permanent name of a whole disk" =
      all acceptsDisk [ "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_1" "/dev/disk/by-path/pci-0000:00:06.0" ]
      && all (device: !acceptsDisk device) [
        configuration.disko.devices.disk.main.device
        "/dev/sda"
        "/dev/nvme0n1"
        "/dev/disk/by-id/"
        "/dev/disk/by-id/../../sda"
        "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_1-part1"
      ];
    "it needs a public SSH key" =
      accepts [ "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI0123456789012345678901234567890123456789+/0" ]
      && all (keys: !accepts keys) [
        configuration.users.users.root.openssh.authorizedKeys.keys
        [ "ssh-ed25519 AAAA... you@laptop" ]
        [ "~/.ssh/id_ed25519.pub" ]
      ];
  };
}
