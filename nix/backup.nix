# The systemd settings of the scheduled backup. Like service.nix, it needs nothing from nixpkgs.
# Repeatable settings are lists, which NixOS merges with those of the machine's configuration.
{
  # The paths of the module's `eider` command and of coreutils' `install`.
  command,
  install,
  directory,
  keep,
  uploads,
}:
{
  description = "Backup of Eider";
  # The command reads the running server's credentials. Besides, a stopped server's database may be half restored.
  requisite = [ "eider.service" ];
  after = [ "eider.service" ];
  unitConfig.RequiresMountsFor = [ directory ];
  # No sandbox for the file system, in which systemd would hide the credentials of other units.
  serviceConfig = {
    Type = "oneshot";
    User = "eider";
    UMask = "0077";
    NoNewPrivileges = "yes";
    # The plus sign runs this command as root.
    ExecStartPre = [ "+${install} --directory --mode=700 --owner=eider --group=eider ${directory}" ];
    ExecStart = "${command} backup --keep ${toString keep}${if uploads then " --uploads" else ""} ${directory}";
  };
}
