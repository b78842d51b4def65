# The options of `services.eider`. service.nix has the logic behind them.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) mkIf mkOption types;
  options = config.services.eider;
  hasCertificate = options.useACMEHost != null;
  certificate = config.security.acme.certs.${options.useACMEHost};
  postgresql = {
    inherit (config.services.postgresql.settings) port;
    inherit (config.services.postgresql.package) version;
  };
  service = import ./service.nix {
    inherit (config) services;
    inherit (config.networking) domain;
    inherit (config.security.acme) acceptTerms certs;
    inherit (options) administrator settings secrets;
    inherit (options.nginx) extraNames;
    acmeHost = options.useACMEHost;
    certificates = if hasCertificate then certificate.directory else null;
    behindNginx = options.nginx.enable;
    localDatabase = if options.database.createLocally then postgresql else null;
  };
  program = lib.getExe options.package;
  command = pkgs.writeShellScriptBin "eider" ''
    PATH=${lib.makeBinPath [ pkgs.coreutils pkgs.util-linux config.systemd.package ]}:$PATH
    ${service.command program}
  '';
  check = pkgs.runCommand "eider-config-check" { } ''
    ${service.check program "${pkgs.writeText "eider.toml" service.file}"}
    touch $out
  '';
  backup = import ./backup.nix {
    inherit (options.backup) directory keep uploads;
    command = "${command}/bin/eider";
    install = "${pkgs.coreutils}/bin/install";
  };
  ownBackup = options.settings.backup or { };
  hasBackupDestination = ownBackup.directory or null != null || ownBackup.bucket.name or null != null;
  hasUploadBucket = options.settings.uploads.bucket.name or null != null;
  isCluster = options.secrets ? "cluster.join_secret" || options.settings.cluster.join_secret_file or null != null;
  # A cluster has no default directory for uploads.
  hasUploadDirectory = !hasUploadBucket && (isCluster -> options.settings.uploads.directory or null != null);
  backupAssertions = lib.optionals options.backup.enable [
    {
      assertion = options.backup.uploads -> !hasUploadBucket;
      message = "services.eider.backup.uploads cannot include files in a bucket. Remove it, or use services.eider.settings.backup instead of the timer.";
    }
    {
      assertion = hasBackupDestination -> ownBackup.enabled or true == false;
      message = "services.eider.settings.backup has the server schedule its own backups. Remove services.eider.backup.enable, which would write them a second time.";
    }
  ];
  canRunProgram = pkgs.stdenv.buildPlatform.canExecute pkgs.stdenv.hostPlatform;
  groups = lib.optional hasCertificate certificate.group;
  # Unlike `types.anything`, this concatenates the lists of several modules.
  settingType = with types; nullOr (oneOf [ bool int float str path (attrsOf settingType) (listOf settingType) ]) // {
    description = "TOML value";
  };
in
{
  options.services.eider = {
    enable = lib.mkEnableOption "Eider, an XMPP server, for `networking.domain`";
    package = mkOption {
      type = types.package;
      description = "The Eider package.";
    };
    administrator = mkOption {
      type = types.nullOr (types.strMatching "[^@/ ]+");
      default = null;
      example = "anna";
      description = "The user name of an account that administers the first host, can log in to the console and receives alerts.";
    };
    extraPackages = mkOption {
      type = types.listOf types.package;
      default = [ pkgs.python3 ];
      defaultText = lib.literalExpression "[ pkgs.python3 ]";
      description = "Packages on the `PATH` of hook programs, custom commands and extauth programs, in addition to a shell.";
    };
    settings = mkOption {
      type = types.attrsOf settingType;
      default = { };
      example = {
        archive.retention_days = 365;
      };
      description = "Options of the server, as `eider config example` prints them.";
    };
    secrets = mkOption {
      type = types.attrsOf types.str;
      default = { };
      example = {
        "storage.dsn" = "/run/keys/eider-dsn";
      };
      description = "Secret options, each with the file that holds it. Only root needs to read the files.";
    };
    useACMEHost = mkOption {
      type = types.nullOr types.str;
      default = null;
      description = "The name of a certificate in `security.acme.certs` to use. Without one, the server orders its own.";
    };
    nginx.enable = lib.mkEnableOption "nginx virtual hosts that forward Eider's ACME challenges, so that nginx can keep port 80";
    nginx.extraNames = mkOption {
      type = types.listOf types.str;
      default = [ ];
      description = "Additional names whose ACME challenges nginx forwards, for hosts that are added with `eider host add`.";
    };
    database.createLocally = mkOption {
      type = types.bool;
      default = false;
      description = "Whether to run PostgreSQL on this machine, and use a database there instead of SQLite. Existing data is not moved.";
    };
    backup = {
      enable = lib.mkEnableOption "a timer for backups, instead of the server's own daily ones";
      startAt = mkOption {
        type = types.str;
        default = "03:00";
        description = "When to write a backup, in the calendar format of systemd.time(7).";
      };
      directory = mkOption {
        # Without the characters that systemd would interpret in a command.
        type = types.strMatching "/[^[:space:]\"'\\%$]+";
        default = "/var/backup/eider";
        description = "A directory only for these backups. It is created, and given to the user `eider`.";
      };
      keep = mkOption {
        type = types.ints.positive;
        default = 14;
        description = "The number of backups to keep.";
      };
      uploads = mkOption {
        type = types.bool;
        default = hasUploadDirectory;
        defaultText = lib.literalMD "`true` if the uploads are in a directory";
        description = "Whether each backup includes the uploaded files. This does not work with a bucket.";
      };
    };
    checkConfig = mkOption {
      type = types.bool;
      default = true;
      description = "Whether the server validates `settings` when the system is built.";
    };
    openFirewall = mkOption {
      type = types.bool;
      default = true;
      description = "Whether clients reach the server's listeners, its relay for calls and its file proxy through the firewall.";
    };
  };

  config = mkIf options.enable {
    inherit (service) warnings;
    assertions = service.assertions ++ backupAssertions;
    environment.etc."eider/eider.toml".text = service.file;
    # The package adds its man pages and shell completions. The command hides its binary.
    environment.systemPackages = [
      (lib.hiPrio command)
      options.package
    ];
    networking.firewall.allowedTCPPorts = mkIf options.openFirewall service.ports;
    networking.firewall.allowedUDPPorts = mkIf options.openFirewall service.udpPorts;
    networking.firewall.allowedUDPPortRanges = mkIf options.openFirewall service.udpPortRanges;
    security.acme.certs = mkIf hasCertificate {
      ${options.useACMEHost}.reloadServices = [ "eider.service" ];
    };
    services.nginx = mkIf options.nginx.enable {
      enable = true;
      inherit (service) virtualHosts;
    };
    services.postgresql = mkIf options.database.createLocally {
      enable = true;
      ensureDatabases = [ "eider" ];
      ensureUsers = [
        {
          name = "eider";
          ensureDBOwnership = true;
        }
      ];
    };
    # With a threshold, the server expects backups even if the timer never fires, and schedules none itself.
    services.eider.settings = mkIf options.backup.enable {
      alerts.thresholds.backup-overdue = lib.mkDefault (import ./backup-overdue.nix options.backup.startAt);
    };
    system.checks = lib.optional (options.checkConfig && canRunProgram) check;
    systemd.packages = [ options.package ];
    systemd.services.eider = {
      wantedBy = [ "multi-user.target" ];
      # Not `requires`, which would stop the server whenever one of them stops.
      wants = service.dependencies;
      after = service.dependencies;
      path = [ pkgs.bash ] ++ options.extraPackages;
      reloadTriggers = [ service.file ];
      restartTriggers = [ service.readAtStart ];
      serviceConfig = {
        ExecReload = service.reloadCommands "${pkgs.coreutils}/bin/kill";
        LoadCredential = service.credentials;
        # The user has these groups too. Naming them here restarts the server when they change.
        SupplementaryGroups = groups;
      };
    };
    systemd.services.eider-backup = mkIf options.backup.enable backup;
    systemd.timers.eider-backup = mkIf options.backup.enable {
      wantedBy = [ "timers.target" ];
      timerConfig = {
        OnCalendar = options.backup.startAt;
        Persistent = true;
      };
    };
    users.users.eider = {
      isSystemUser = true;
      group = "eider";
      extraGroups = groups;
    };
    users.groups.eider = { };
  };
}
