# Your settings. This directory is copied to the Nix store, so keep passwords and private keys out of it.
{
  # The administrator's address is made of these two: you@example.org.
  networking.domain = "example.org";
  services.eider.administrator = "you";

  # Your public SSH key, for example the line in ~/.ssh/id_ed25519.pub. It is the only way to log in.
  users.users.root.openssh.authorizedKeys.keys = [
    # "ssh-ed25519 AAAA... you@laptop"
  ];

  # The installation ERASES this disk. `lsblk` on the server shows its name.
  disko.devices.disk.main.device = "/dev/sda";

  # Set this to true to accept https://letsencrypt.org/repository/. Otherwise clients will not trust the certificate.
  security.acme.acceptTerms = false;
}
