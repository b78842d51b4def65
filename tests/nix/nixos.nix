# A stand-in for NixOS: the options that Eider's module uses, with their types and defaults but with nothing behind them, except
# that a virtual host with `enableACME` creates a certificate. That link can cause infinite recursion in a careless module.
{ config, lib, ... }:
let
  inherit (lib) types;
  option = type: default: lib.mkOption { inherit type default; };
  flag = option types.bool false;
  list = type: option (types.listOf type) [ ];
  optionalText = option (types.nullOr types.str) null;
  named = module: option (types.attrsOf (types.submodule module)) { };
  script = name: text: { inherit name text; outPath = "/${name}"; };
  package = name: { type = "derivation"; outPath = "/${name}"; };
  platform = {
    canExecute = _: true;
  };
  # As in NixOS, only lists can be defined twice, and some options define keys of the unit themselves.
  section = option (with types; attrsOf (either (listOf str) str)) { };
  service =
    { config, ... }:
    {
      options = lib.genAttrs [ "after" "reloadTriggers" "requisite" "restartTriggers" "wantedBy" "wants" ] (_: list types.str) // {
        description = option types.str "";
        path = list types.package;
        preStart = option types.lines "";
        serviceConfig = section;
        unitConfig = section;
      };
      config = {
        serviceConfig.ExecStartPre = lib.mkIf (config.preStart != "") [ "/pre-start" ];
        unitConfig.After = lib.mkIf (config.after != [ ]) (toString config.after);
        unitConfig.Requisite = lib.mkIf (config.requisite != [ ]) (toString config.requisite);
      };
    };
in
{
  options = {
    assertions = list types.raw;
    warnings = list types.str;
    environment.etc = named { options.text = optionalText; };
    environment.systemPackages = list types.raw;
    networking.domain = optionalText;
    networking.firewall.allowedTCPPorts = list types.port;
    networking.firewall.allowedUDPPorts = list types.port;
    networking.firewall.allowedUDPPortRanges = list (types.attrsOf types.port);
    security.acme.acceptTerms = flag;
    security.acme.certs = named (
      { name, ... }:
      {
        options = {
          directory = option types.str "/var/lib/acme/${name}";
          group = option types.str "acme";
          extraDomainNames = list types.str;
          listenHTTP = optionalText;
          reloadServices = list types.str;
        };
      }
    );
    services.nginx = {
      enable = flag;
      config = option types.str "";
      httpConfig = option types.lines "";
      defaultListen = list types.raw;
      defaultListenAddresses = option (types.listOf types.str) [ "0.0.0.0" "[::0]" ];
      defaultHTTPListenPort = option types.port 80;
      defaultSSLListenPort = option types.port 443;
      virtualHosts = named {
        options = lib.genAttrs [ "addSSL" "enableACME" "forceSSL" "onlySSL" "rejectSSL" ] (_: flag) // {
          acmeFallbackHost = optionalText;
          listen = list types.raw;
          listenAddresses = list types.str;
          locations = named {
            options = {
              extraConfig = option types.lines "";
              priority = option types.int 1000;
              proxyPass = optionalText;
            };
          };
          serverAliases = list types.str;
          serverName = optionalText;
        };
      };
    };
    services.postgresql = {
      enable = flag;
      ensureDatabases = list types.str;
      ensureUsers = list types.raw;
      package = option types.raw { version = "17.6"; };
      settings.port = option types.port 5432;
    };
    system.checks = list types.raw;
    systemd.package = option types.raw "/systemd";
    systemd.packages = list types.package;
    systemd.services = named service;
    systemd.timers = named {
      options = {
        timerConfig = option (types.attrsOf types.anything) { };
        wantedBy = list types.str;
      };
    };
    users.groups = named { };
    users.users = named {
      options = {
        extraGroups = list types.str;
        group = optionalText;
        isSystemUser = flag;
      };
    };
  };

  config = {
    security.acme.certs = lib.mapAttrs (_: _: { group = "nginx"; }) (
      lib.filterAttrs (_: host: host.enableACME) config.services.nginx.virtualHosts
    );
    _module.args.pkgs = {
      bash = package "bash";
      python3 = package "python3";
      coreutils = "/coreutils";
      util-linux = "/util-linux";
      runCommand = name: _: script name;
      stdenv = lib.genAttrs [ "buildPlatform" "hostPlatform" ] (_: platform);
      writeShellScriptBin = script;
      writeText = name: text: builtins.toFile name (builtins.unsafeDiscardStringContext text);
    };
  };
}
