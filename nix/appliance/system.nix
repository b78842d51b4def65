# The machine's services: Eider, SSH and the firewall.
{ config, ... }:
let
  inherit (config.users.users.root.openssh.authorizedKeys) keyFiles keys;
  isPublicKey = key: builtins.match ".* AAAA[A-Za-z0-9+/]{64}.*" key != null;
in
{
  services.eider = {
    enable = true;
    settings.backup.directory = "/var/backup/eider";
    settings.calls.enabled = true;
    settings.listeners.web = [ { port = 443; } ];
  };
  systemd.tmpfiles.rules = [ "d /var/backup/eider 0700 eider eider" ];

  services.openssh = {
    enable = true;
    settings.KbdInteractiveAuthentication = false;
    settings.PasswordAuthentication = false;
  };
  assertions = [
    {
      assertion = builtins.any isPublicKey keys || keyFiles != [ ];
      message = "Nobody could log in to this machine. Add your public SSH key to configuration.nix.";
    }
  ];

  networking.hostName = "chat";
  # Otherwise the relay for calls answers from a temporary IPv6 address, and clients drop the answers.
  networking.tempAddresses = "disabled";
  # Eider and SSH open their own ports.
  networking.firewall.enable = true;

  users.motd = ''
    Create the administrator's account, if you have not yet:
      sudo -u eider eider user add ${config.services.eider.administrator}@${config.networking.domain}
    List missing DNS records and other problems:
      sudo -u eider eider check
    Get a link to the web console:
      sudo -u eider eider console
  '';

  nix.gc.automatic = true;
  nix.gc.options = "--delete-older-than 30d";
  # The release that was installed first. Keep this when you upgrade.
  system.stateVersion = "26.11";
}
