# The module in real NixOS configurations. service.nix has the detailed cases.
{ inputs }:
let
  inherit (inputs.nixpkgs) lib;
  pkgs = inputs.nixpkgs.legacyPackages.x86_64-linux;
  package = inputs.eider.packages.x86_64-linux.eider;
  machine =
    modules:
    (lib.nixosSystem {
      modules = modules ++ [
        inputs.eider.nixosModules.default
        {
          nixpkgs = { inherit pkgs; };
          boot.loader.grub.enable = false;
          fileSystems."/" = { device = "none"; fsType = "tmpfs"; };
          system.stateVersion = lib.trivial.release;
          networking.domain = "example.org";
          security.acme.acceptTerms = true;
          services.eider.enable = true;
        }
      ];
    }).config;
  refusals = config: map (one: one.message) (lib.filter (one: !one.assertion) config.assertions);
  refuses = text: config: lib.any (lib.hasInfix text) (refusals config);
  warns = text: config: lib.any (lib.hasInfix text) config.warnings;
  # It also evaluates Eider's files. The checks of the flake evaluate whole systems, which takes much longer.
  accepts =
    config:
    let
      units = lib.filterAttrs (name: _: lib.hasPrefix "eider" name) config.systemd.units;
      complaints = refusals config ++ config.warnings;
    in
    lib.traceIf (complaints != [ ]) (lib.concatLines complaints) (complaints == [ ])
    && builtins.deepSeq [ (fileOf config) (lib.mapAttrs (_: unit: unit.text) units) ] true;
  fileOf = config: builtins.fromTOML (builtins.unsafeDiscardStringContext config.environment.etc."eider/eider.toml".text);
  startsAfter = unit: config: lib.all (key: lib.elem unit config.systemd.services.eider.${key}) [ "after" "wants" ];
  named = name: lib.findFirst (one: one.name or null == name) null;

  eider = options: machine [ { services.eider = options; } ];
  plain = eider { };
  website.services.nginx = {
    enable = true;
    virtualHosts."example.org" = {
      enableACME = true;
      forceSSL = true;
    };
  };
  colliding = machine [ website ];
  sharing = machine [ website { services.eider.useACMEHost = "example.org"; } ];
  forwarding = machine [ website { services.eider.nginx = { enable = true; extraNames = [ "example.net" ]; }; } ];
  local = eider { database.createLocally = true; };
  calling = eider { settings.calls.enabled = true; };
  closed = eider { settings.calls.enabled = true; openFirewall = false; checkConfig = false; };
  gateway = eider {
    administrator = "anna";
    settings = { components = [ { name = "irc.example.org"; } ]; public_name = null; acme.dns_command = [ pkgs.hello ]; };
    secrets."components.irc.example.org.secret" = "/run/keys/irc";
  };
  command = named "eider" gateway.environment.systemPackages;
  scheduled = machine [
    {
      services.eider.backup = { enable = true; startAt = "hourly"; keep = 3; directory = "/srv/备份"; };
      systemd.services.eider-backup = {
        after = [ "vpn.service" ];
        requisite = [ "vpn.service" ];
        preStart = "true";
        unitConfig.RequiresMountsFor = [ "/srv" ];
      };
    }
  ];
  portsOf = config: with config.networking.firewall; [ allowedTCPPorts allowedUDPPorts allowedUDPPortRanges ];

  blocks = lib.concatLists (
    lib.filter lib.isList (builtins.split "```nix\n([^`]*)```" (builtins.readFile ../../docs/deploy/nixos.md))
  );
  isFlake = lib.hasInfix "outputs =";
  examples = map (text: import (builtins.toFile "example.nix" "{ ${text} }")) (lib.filter (text: !isFlake text) blocks);
  isForWebsite = example: example ? services.eider.nginx || example ? services.eider.useACMEHost;
in
{
  "a domain is enough" = accepts plain;
  "the overlay adds the flake's package" = (pkgs.extend inputs.eider.overlays.default).eider.drvPath == package.drvPath;
  "the package does not depend on the commit" =
    let
      at = shortRev: (import ../../flake.nix).outputs { inherit (inputs) disko nixpkgs rust-overlay; self = { inherit shortRev; }; };
    in
    (at "1111111").packages.x86_64-linux.eider.drvPath == (at "2222222").packages.x86_64-linux.eider.drvPath;
  "the firewall is open, also for calls, unless that is switched off" =
    lib.elem 5222 plain.networking.firewall.allowedTCPPorts
    && lib.tail (portsOf calling) == [ [ 3478 ] [ { from = 49152; to = 65535; } ] ]
    && portsOf closed == [ [ ] [ ] [ ] ];
  "the manual's examples work" =
    examples != [ ] && lib.all (example: accepts (machine ([ example ] ++ lib.optional (isForWebsite example) website))) examples;
  "the manual's flake declares the inputs that it uses, and does not choose the machine's release" =
    let
      flake = import (builtins.toFile "flake.nix" (lib.findFirst isFlake null blocks));
    in
    lib.attrNames (lib.functionArgs flake.outputs) == lib.attrNames flake.inputs
    && builtins.match ".*[0-9].*" flake.inputs.nixpkgs.url == null;

  "Eider does not take port 80 from nginx" = refuses "port 80" colliding;
  "coturn and Prosody on Eider's ports cause warnings" =
    let
      crowded = machine [ { services = { coturn.enable = true; prosody.enable = true; eider.settings.calls.enabled = true; }; } ];
    in
    lib.all (port: warns "on port ${toString port}" crowded) [ 3478 5222 5269 5349 ];
  "nginx.enable adds to the website's virtual host, and leaves its certificate alone" =
    let
      certificates = config: lib.mapAttrs (_: one: [ one.extraDomainNames one.reloadServices ]) config.security.acme.certs;
    in
    accepts forwarding
    && forwarding.services.nginx.virtualHosts."example.org".acmeFallbackHost == "127.0.0.1:5282"
    && certificates forwarding == certificates colliding;
  "nginx forwards the challenges of additional names" = forwarding.services.nginx.virtualHosts ? "example.net";
  "useACMEHost presents the website's certificate" =
    accepts sharing && (fileOf sharing).tls.certificate_directory == "/var/lib/acme/example.org";
  "useACMEHost starts the server after the certificate's unit" =
    sharing.systemd.units ? "acme-example.org.service" && startsAfter "acme-example.org.service" sharing;
  "useACMEHost gives its group to the server and to commands" =
    sharing.systemd.services.eider.serviceConfig.SupplementaryGroups == [ "nginx" ]
    && sharing.users.users.eider.extraGroups == [ "nginx" ];

  "a credential is accepted, and a setting can be null or a package" = accepts gateway;
  "the command knows where the secrets are while the server is stopped" =
    lib.hasInfix "components.irc.example.org.secret:/run/keys/irc" command.text;
  "the package is installed for its man pages, and the command hides its binary" =
    let
      priority = one: one.meta.priority or lib.meta.defaultPriority;
    in
    priority command < priority (named package.name gateway.environment.systemPackages);
  "the administrator receives alerts" = (fileOf gateway).alerts.recipients == [ "anna@example.org" ];
  "secrets in the settings, a misspelt setting and a backup of a bucket are refused" =
    let
      wrong = eider {
        backup = { enable = true; uploads = true; };
        settings = {
          archive.retention_day = 1;
          components = [ { name = "irc.example.org"; secret = "hunter2"; } ];
          storage.dsn = "postgres://eider@database/eider?password=hunter2";
          uploads.bucket.name = "files";
        };
      };
    in
    lib.all (text: refuses text wrong) [ "retention_day" "irc.example.org.secret" "storage.dsn" "files in a bucket" ];

  "the lists of several modules are concatenated, and can be ordered and replaced" =
    let
      merged = lists: (fileOf (machine (map (hosts: { services.eider.settings = { inherit hosts; }; }) lists))).hosts;
      one = [ { name = "one.example"; } ];
      two = [ { name = "two.example"; } ];
    in
    merged [ one (lib.mkAfter two) ] == one ++ two && merged [ one (lib.mkForce two) ] == two;
  "hook programs find a shell and Python" =
    lib.all (one: named one.name plain.systemd.services.eider.path != null) [ pkgs.bash pkgs.python3 ];

  "backups are scheduled only on request" =
    scheduled.systemd.timers.eider-backup.timerConfig.OnCalendar == "hourly"
    && lib.hasSuffix " backup --keep 3 --uploads /srv/备份" scheduled.systemd.services.eider-backup.serviceConfig.ExecStart
    && !plain.systemd.timers ? eider-backup
    && !plain.systemd.services ? eider-backup;
  "the timer includes uploads if they are in a directory" =
    let
      hasUploads = options: (eider options).services.eider.backup.uploads;
      secrets."cluster.join_secret" = "/run/keys/join";
    in
    hasUploads { inherit secrets; settings.uploads.directory = "/srv/uploads"; }
    && !hasUploads { inherit secrets; }
    && !hasUploads { settings.uploads.bucket.name = "files"; };
  "the threshold of backup-overdue follows the schedule, unless it is set" =
    let
      backup = { enable = true; startAt = "weekly"; };
      thresholds = config: (fileOf config).alerts.thresholds or { };
      own.backup-overdue = 60;
    in
    thresholds (eider { inherit backup; }) == { backup-overdue = 8 * 86400; }
    && thresholds (eider { inherit backup; settings.alerts.thresholds = own; }) == own
    && thresholds plain == { };
  "the timer is refused beside the server's own schedule" =
    refuses "a second time" (eider { backup.enable = true; settings.backup.directory = "/srv/backups"; });
  "the backup's unit can be extended" = accepts scheduled;

  "the build has the server check the settings, unless that is switched off" =
    lib.hasInfix "config check" (named "eider-config-check" plain.system.checks).buildCommand
    && named "eider-config-check" closed.system.checks == null;
  "createLocally sets up PostgreSQL, and starts the server after it" =
    accepts local
    && local.services.postgresql.ensureDatabases == [ "eider" ]
    && map (user: [ user.name user.ensureDBOwnership ]) local.services.postgresql.ensureUsers == [ [ "eider" true ] ]
    && (fileOf local).storage.engine == "postgres"
    && local.systemd.units ? "postgresql.target"
    && startsAfter "postgresql.target" local;
}
