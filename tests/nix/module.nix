# The module, evaluated by the real `lib` of nixpkgs. service.nix has the detailed cases.
{ lib }:
let
  package = derivation {
    name = "eider";
    system = "x86_64-linux";
    builder = "/bin/sh";
  };
  machine =
    modules:
    (lib.evalModules {
      modules = modules ++ [
        ./nixos.nix
        ../../nix/module.nix
        {
          networking.domain = "example.org";
          security.acme.acceptTerms = true;
          services.eider.enable = true;
          services.eider.package = package // { meta.mainProgram = "eider"; };
        }
      ];
    }).config;
  refusals = config: map (one: one.message) (lib.filter (one: !one.assertion) config.assertions);
  refuses = text: config: lib.any (lib.hasInfix text) (refusals config);
  # It also evaluates everything that the module defines.
  accepts =
    config:
    refusals config == [ ]
    && builtins.deepSeq [
      config.environment
      config.networking
      config.security
      config.services.nginx
      config.services.postgresql
      config.system
      config.systemd.services
      config.systemd.timers
      config.users
      config.warnings
    ] true;
  fileOf = config: builtins.fromTOML config.environment.etc."eider/eider.toml".text;
  startsAfter = unit: config: lib.all (key: lib.elem unit config.systemd.services.eider.${key}) [ "after" "wants" ];

  eider = options: machine [ { services.eider = options; } ];
  website.services.nginx = {
    enable = true;
    virtualHosts."example.org" = {
      enableACME = true;
      forceSSL = true;
    };
  };
  sharing = machine [ website { services.eider.useACMEHost = "example.org"; } ];
  forwarding = machine [ website { services.eider.nginx.enable = true; } ];
  local = eider { database.createLocally = true; };
  gateway = eider {
    settings.components = [ { name = "irc.example.org"; } ];
    secrets."components.irc.example.org.secret" = "/run/keys/irc";
  };

  # The manual's examples, except the flake.
  blocks = lib.concatLists (
    lib.filter lib.isList (builtins.split "```nix\n([^`]*)```" (builtins.readFile ../../docs/deploy/nixos.md))
  );
  examples = map (text: import (builtins.toFile "example.nix" "{ ${text} }")) (
    lib.filter (text: !lib.hasInfix "outputs =" text) blocks
  );
in
{
  "a domain is enough" = accepts (eider { });
  "the firewall is open, unless that is switched off" =
    lib.elem 5222 (eider { }).networking.firewall.allowedTCPPorts
    && (eider { openFirewall = false; }).networking.firewall.allowedTCPPorts == [ ];
  "calls open UDP ports, unless the firewall is left unchanged" =
    let
      firewall = openFirewall: (eider { inherit openFirewall; settings.calls.enabled = true; }).networking.firewall;
    in
    (firewall true).allowedUDPPorts == [ 3478 ]
    && (firewall true).allowedUDPPortRanges == [ { from = 49152; to = 65535; } ]
    && lib.all (ports: ports == [ ]) (lib.attrValues (firewall false));
  "the manual's examples work beside a website" =
    examples != [ ]
    && lib.all (example: accepts (machine [ example ])) examples
    && lib.all (example: accepts (machine [ website example ])) (
      lib.filter (example: example ? services.eider.nginx || example ? services.eider.useACMEHost) examples
    );

  "Eider does not take port 80 from nginx" = refuses "port 80" (machine [ website ]);
  "nginx.enable adds to the website's virtual host, and leaves its certificate alone" =
    accepts forwarding
    && forwarding.services.nginx.virtualHosts."example.org".acmeFallbackHost == "127.0.0.1:5282"
    && forwarding.security.acme.certs == (machine [ website ]).security.acme.certs;
  "useACMEHost presents the website's certificate" =
    accepts sharing && (fileOf sharing).tls.certificate_directory == "/var/lib/acme/example.org";
  "useACMEHost starts the server after the certificate's unit" = startsAfter "acme-example.org.service" sharing;
  "useACMEHost gives its group to the server and to commands" =
    sharing.systemd.services.eider.serviceConfig.SupplementaryGroups == [ "nginx" ]
    && sharing.users.users.eider.extraGroups == [ "nginx" ];

  "the command knows where the secrets are while the server is stopped" =
    lib.hasInfix "components.irc.example.org.secret:/run/keys/irc" (lib.head gateway.environment.systemPackages).text;
  "the package is installed for its man pages, and the command hides its binary" =
    let
      installed = gateway.environment.systemPackages;
      priority = one: one.meta.priority or lib.meta.defaultPriority;
      binary = lib.findFirst (one: one.outPath or null == package.outPath) null installed;
    in
    binary != null && priority (lib.findFirst (one: one ? text) null installed) < priority binary;
  "a component's credential is accepted" = accepts gateway;
  "a component's secret is refused" = refuses "readable by everyone" (eider {
    settings.components = [ { name = "irc.example.org"; secret = "hunter2"; } ];
  });
  "a password parameter in a DSN is refused" = refuses "readable by everyone" (eider {
    settings.storage.dsn = "postgres://eider@database/eider?password=hunter2";
  });

  "the lists of several modules are concatenated, and can be ordered and replaced" =
    let
      merged = lists: (fileOf (machine (map (hosts: { services.eider.settings = { inherit hosts; }; }) lists))).hosts;
      one = [ { name = "one.example"; } ];
      two = [ { name = "two.example"; } ];
    in
    merged [ one (lib.mkAfter two) ] == one ++ two && merged [ one (lib.mkForce two) ] == two;
  "a setting can be null or a package" =
    accepts (eider { settings = { public_name = null; acme.dns_command = [ package ]; }; });
  "hook programs find a shell and Python" = map toString (eider { }).systemd.services.eider.path == [ "/bash" "/python3" ];
  "the administrator receives alerts" = (fileOf (eider { administrator = "anna"; })).alerts.recipients == [ "anna@example.org" ];
  "nginx forwards the challenges of additional names" =
    (eider { nginx = { enable = true; extraNames = [ "example.net" ]; }; }).services.nginx.virtualHosts ? "example.net";

  "backups are scheduled only on request" =
    let
      units = (eider { backup = { enable = true; startAt = "hourly"; keep = 3; directory = "/srv/备份"; }; }).systemd;
    in
    units.timers.eider-backup.timerConfig.OnCalendar == "hourly"
    && lib.hasSuffix " backup --keep 3 /srv/备份" units.services.eider-backup.serviceConfig.ExecStart
    && (eider { }).systemd.timers == { }
    && !(eider { }).systemd.services ? eider-backup;
  "the backup's unit can be extended" = accepts (machine [
    {
      services.eider.backup.enable = true;
      systemd.services.eider-backup = {
        after = [ "vpn.service" ];
        requisite = [ "vpn.service" ];
        preStart = "true";
        unitConfig.RequiresMountsFor = [ "/srv" ];
      };
    }
  ]);
  "a backup cannot include the files in a bucket" = refuses "files in a bucket" (eider {
    backup = { enable = true; uploads = true; };
    settings.uploads.bucket.name = "files";
  });
  "the manual's flake declares the inputs that it uses, and does not choose the machine's release" =
    let
      flake = import (builtins.toFile "flake.nix" (lib.findFirst (lib.hasInfix "outputs =") null blocks));
    in
    lib.attrNames (lib.functionArgs flake.outputs) == lib.attrNames flake.inputs
    && builtins.match ".*[0-9].*" flake.inputs.nixpkgs.url == null;

  "a misspelt setting is refused" = refuses "retention_day" (eider { settings.archive.retention_day = 1; });
  "the build has the server check the settings, unless that is switched off" =
    lib.any (check: lib.hasInfix "config check" check.text) (eider { }).system.checks
    && (eider { checkConfig = false; }).system.checks == [ ];
  "a listener needs no port" = accepts (eider { settings.listeners.c2s = [ { max_connections = 5; } ]; });
  "createLocally sets up PostgreSQL, and starts the server after it" =
    accepts local
    && local.services.postgresql.enable
    && local.services.postgresql.ensureDatabases == [ "eider" ]
    && local.services.postgresql.ensureUsers == [ { name = "eider"; ensureDBOwnership = true; } ]
    && (fileOf local).storage.engine == "postgres"
    && startsAfter "postgresql.target" local;
}
