# Turns the module's options into a configuration file, ports, credentials, dependencies and scripts. It needs nothing from
# nixpkgs, so that tests can evaluate it anywhere.
{
  # The machine's domain, which is served if `settings` names no host.
  domain ? null,
  settings ? { },
  # The user name of the first host's administrator.
  administrator ? null,
  # Secret options, each with the name of the file that holds it.
  secrets ? { },
  # The directory of a certificate that the machine orders itself, and its name in `security.acme.certs`.
  certificates ? null,
  acmeHost ? null,
  # Whether the machine's owner agrees to the terms of certificate authorities.
  acceptTerms ? false,
  # Whether nginx forwards the ACME challenges.
  behindNginx ? false,
  # Names that it forwards them for, besides those that follow from `settings`.
  extraNames ? [ ],
  # The machine's PostgreSQL as { port, version }, if Eider's database is to be created there.
  localDatabase ? null,
  # The machine's `services` and `security.acme.certs`, to find conflicts.
  services ? { },
  certs ? { },
}:
let
  inherit (builtins)
    any
    attrNames
    attrValues
    compareVersions
    concatMap
    concatStringsSep
    elem
    filter
    genList
    head
    isAttrs
    isList
    isString
    length
    listToAttrs
    match
    readFile
    replaceStrings
    split
    tail
    toJSON
    ;
  schema = import ./schema.nix;

  optionals = condition: values: if condition then values else [ ];
  optionalAttrs = condition: attrs: if condition then attrs else { };
  byKey =
    make: list:
    listToAttrs (
      map (entry: {
        name = entry.key;
        value = make entry;
      }) list
    );

  # What the settings say, by keys such as `hosts.0.name`.
  entries = schema.entries settings;
  given = byKey (entry: entry.value) entries;
  count = list: if isList list then length list else 0;
  sections = key: genList (index: "${key}.${toString index}") (count given.${key} or [ ]);
  # A list can also be written as one text with commas.
  texts =
    key:
    let
      value = given.${key} or [ ];
    in
    if isString value then filter (part: isString part && part != "") (split "[, ]+" value) else value;
  isOn = key: default: elem (given.${key} or default) [ true "true" ];

  usesAcme = isOn "acme.agree_terms" (acceptTerms && certificates == null);
  usesDns = given ? "acme.dns" || texts "acme.dns_command" != [ ];
  usesHttpChallenge = usesAcme && given."acme.challenge" or (if usesDns then "dns-01" else "http-01") == "http-01";
  federates = isOn "federation.enabled" true;
  hasDsn = secrets ? "storage.dsn" || given ? "storage.dsn" || given ? "storage.dsn_file";

  plain = {
    address = given."listeners.plain.address" or (if behindNginx then "127.0.0.1" else "*");
    port = given."listeners.plain.port" or (if behindNginx then 5282 else 80);
  };
  # Listeners in the settings replace the default ones of their kind.
  listenersOf =
    kind: defaultPorts:
    if given ? "listeners.${kind}" then
      map (key: {
        inherit kind;
        address = given."${key}.address" or "*";
        port = given."${key}.port" or (schema.defaultPort kind);
      }) (sections "listeners.${kind}")
    else
      map (port: {
        inherit kind port;
        address = "*";
        isDefault = true;
      }) defaultPorts;
  calls = name: given."calls.${name}" or (schema.sectionDefault "calls" name);
  callsListener = name: {
    kind = "calls";
    address = calls "address";
    port = calls name;
  };
  relaysCalls = isOn "calls.enabled" false;
  fileProxy = name: given."file_proxy.${name}" or (schema.sectionDefault "file_proxy" name);
  fileProxyListener = {
    kind = "file_proxy";
    address = fileProxy "address";
    port = fileProxy "port";
  };
  listeners =
    listenersOf "c2s" [ 5222 5223 ]
    ++ listenersOf "web" [ 5443 ]
    ++ optionals federates (listenersOf "s2s" [ 5269 5270 ])
    ++ optionals relaysCalls (map callsListener ([ "port" ] ++ optionals (calls "tls_port" != 0) [ "tls_port" ]))
    ++ optionals (isOn "file_proxy.enabled" false) [ fileProxyListener ]
    ++ optionals (isOn "listeners.plain.enabled" usesHttpChallenge) [ (plain // { kind = "plain"; }) ];
  isReachable = listener: !elem listener.address [ "127.0.0.1" "::1" "localhost" ];
  opensUdp = relaysCalls && isReachable (callsListener "port");

  # The names that the server asks the CA for.
  namesOfHost =
    key:
    let
      name = given."${key}.name" or domain;
      uploads = match "https?://([^:/]+).*" given."${key}.upload_address" or "";
    in
    [ name ]
    ++ texts "${key}.additional_names"
    ++ optionals (uploads != null) uploads
    ++ optionals federates [
      "${given."${key}.rooms.label" or "conference"}.${name}"
      "${given."${key}.pubsub.label" or "pubsub"}.${name}"
    ];
  namesOfComponent = key: texts "${key}.name" ++ texts "${key}.additional_names";
  forwardedNames = optionals (behindNginx && (domain != null || given ? hosts)) (
    concatMap namesOfHost (if given ? hosts then sections "hosts" else [ "hosts.0" ])
    ++ texts "public_name"
    ++ extraNames
    ++ optionals federates (concatMap namesOfComponent (sections "components"))
  );
  conflicts = import ./conflicts.nix {
    inherit listeners forwardedNames services certs;
    isPlainExplicit = given ? "listeners.plain.enabled";
  };

  secretChecks = import ./secrets.nix {
    inherit entries secrets;
    # A push service without a name is named after its kind.
    namesIn = list: map (key: given."${key}.name" or given."${key}.kind" or "") (sections list);
  };

  hosts = given.hosts or [ { name = domain; } ];
  administratorSettings =
    let
      host = head hosts;
      account = "${administrator}@${toString host.name}";
      isCreated = secrets ? "first_account.password" && !given ? "first_account.address";
      including = item: key: filter (other: other != item) (texts key) ++ [ item ];
      administered =
        { console_login = true; }
        // host
        // { admins = including account "hosts.0.admins"; }
        // optionalAttrs (isCreated && host ? source.kind) {
          source = host.source // { local_accounts = including administrator "hosts.0.source.local_accounts"; };
        };
    in
    { hosts = [ administered ] ++ tail hosts; }
    // optionalAttrs (!given ? "alerts.recipients") { alerts = settings.alerts or { } // { recipients = [ account ]; }; }
    // optionalAttrs isCreated { first_account.address = account; };

  complete = {
    data_directory = "/var/lib/eider";
    inherit hosts;
  }
  // settings
  // optionalAttrs (administrator != null) administratorSettings
  // {
    acme = { agree_terms = usesAcme; } // settings.acme or { };
    storage = {
      engine = if hasDsn || localDatabase != null then "postgres" else "sqlite";
      dsn =
        if localDatabase == null then
          null
        else
          "postgres:///eider?host=/run/postgresql&port=${toString localDatabase.port}&user=eider";
    }
    // settings.storage or { };
    tls = { certificate_directory = certificates; } // settings.tls or { };
  }
  // (if behindNginx then { listeners = settings.listeners or { } // { plain = movedPlain; }; } else { });
  movedPlain = settings.listeners.plain or { } // plain;

  # TOML, with each value on one line.
  present = attrs: filter (name: attrs.${name} != null) (attrNames attrs);
  isTable = value: isAttrs value && !value ? outPath;
  toml =
    value:
    if isTable value then
      "{${concatStringsSep ", " (map (name: "${toJSON name} = ${toml value.${name}}") (present value))}}"
    else if isList value then
      "[${concatStringsSep ", " (map toml value)}]"
    else
      toJSON value;
  lines = table: names: concatStringsSep "" (map (name: "${name} = ${toml table.${name}}\n") names);
  section = name: "\n[${name}]\n${lines complete.${name} (present complete.${name})}";
  isSection = name: isTable complete.${name};

  # For a list of sections, such as listeners, the number of sections counts as well.
  needsRestart = option: option.x-restart or false || any needsRestart (attrValues option.items.properties or { });
  readAtStart = byKey (entry: if entry.schema ? items.properties then count entry.value else entry.value) (
    filter (entry: needsRestart entry.schema) (schema.entries complete)
  );

  credentials = map (name: "${name}:${secrets.${name}}") (attrNames secrets);
  quote = text: "'${replaceStrings [ "'" ] [ "'\\''" ] text}'";
in
{
  inherit credentials;
  inherit (conflicts) warnings;
  file =
    lines complete (filter (name: !isSection name) (present complete))
    + concatStringsSep "" (map section (filter isSection (present complete)));
  ports = map (listener: listener.port) (filter isReachable listeners) ++ optionals behindNginx [ 80 ];
  udpPorts = optionals opensUdp [ (calls "port") ];
  udpPortRanges = optionals opensUdp [ { from = calls "first_relay_port"; to = calls "last_relay_port"; } ];
  # If this text changes, the server needs a restart. A reload applies everything else, but cannot open the federation ports.
  readAtStart = toJSON (readAtStart // { inherit federates; });

  # The units to start first. The ACME unit leaves at least a self-signed certificate. Since NixOS 25.11, the database exists only
  # once postgresql.target is reached.
  dependencies =
    optionals (acmeHost != null) [ "acme-${acmeHost}.service" ]
    ++ optionals (localDatabase != null) [ "postgresql.service" "postgresql.target" ];

  virtualHosts =
    let
      isIpv6 = match ".*:.*" plain.address != null;
      address = if plain.address == "*" then "127.0.0.1" else if isIpv6 then "[${plain.address}]" else plain.address;
      upstream = "${address}:${toString plain.port}";
    in
    listToAttrs (
      map (name: {
        inherit name;
        # If NixOS orders a certificate for the name too, it writes a location that takes precedence over this one, and that
        # passes unknown tokens to the fallback host.
        value.locations."~ ^/[.]well-known/acme-challenge/" = {
          proxyPass = "http://${upstream}";
          # The website may deny paths that start with a dot, or ask for a password.
          priority = 100;
          extraConfig = "auth_basic off;";
        };
        value.acmeFallbackHost = upstream;
      }) forwardedNames
    );

  # Replaces the unit's `eider reload`, which needs the secrets: some versions of systemd hide the credentials from ExecReload.
  reloadCommands = kill: [ "" "${kill} -HUP $MAINPID" ];

  # The text of the `eider` command.
  command = program: ''
    program=${quote program}
    credentials=(${concatStringsSep " " (map quote credentials)})
    ${readFile ./command.sh}'';
  # A script that has the server validate `file`. It runs in an empty directory and without the secrets.
  check = program: file: ''
    for name in ${concatStringsSep " " (map quote (attrNames secrets))}; do touch "./$name"; done
    CREDENTIALS_DIRECTORY=$PWD ${quote program} --config ${quote file} config check --no-files
  '';

  assertions = [
    {
      assertion = domain != null || given ? hosts;
      message = "services.eider serves networking.domain, which is not set. Set it, or services.eider.settings.hosts.";
    }
    {
      assertion = behindNginx -> usesHttpChallenge;
      message = "services.eider.nginx.enable forwards http-01 challenges, but Eider would not get any. It needs security.acme.acceptTerms = true, and neither services.eider.useACMEHost nor another challenge type.";
    }
    {
      assertion = localDatabase != null -> !hasDsn && complete.storage.engine == "postgres";
      message = "services.eider.database.createLocally selects the database. Remove it, or remove storage.dsn and storage.engine from services.eider.settings and services.eider.secrets.";
    }
    {
      assertion = localDatabase != null -> compareVersions localDatabase.version "15" >= 0;
      message = "services.eider.database.createLocally needs PostgreSQL 15 or newer. Set services.postgresql.package, and upgrade any existing databases.";
    }
  ]
  # The server checks the values; see `check`.
  ++ concatMap (entry: [
    {
      assertion = entry.schema != null;
      message = "services.eider.settings.${entry.key} is not an option of Eider. `eider config example` prints all options.";
    }
    {
      assertion = !entry.schema ? properties;
      message = "services.eider.settings.${entry.key} must be an attribute set.";
    }
    {
      assertion = entry.schema ? items.properties -> isList entry.value;
      message = "services.eider.settings.${entry.key} must be a list of attribute sets.";
    }
  ]) entries
  ++ secretChecks.assertions
  ++ conflicts.assertions;
}
