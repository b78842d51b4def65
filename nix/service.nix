# What the module's options come to: the server's file, credentials, ports, what restarts it. This takes nothing from nixpkgs,
# so that tests can evaluate it anywhere.
{
  # The machine's own, served where `settings` names no host.
  domain ? null,
  settings ? { },
  # Secret options, each with the name of the file that holds it.
  secrets ? { },
  # The folder of a certificate that the machine orders itself.
  certificates ? null,
  # Whether the machine's owner agrees to the terms of certificate authorities.
  acceptTerms ? false,
}:
let
  inherit (builtins)
    all
    attrNames
    concatLists
    concatMap
    concatStringsSep
    elem
    elemAt
    filter
    foldl'
    fromJSON
    hasAttr
    isAttrs
    isList
    isString
    listToAttrs
    map
    match
    readFile
    removeAttrs
    split
    toJSON
    ;

  present = attrs: filter (name: attrs.${name} != null) (attrNames attrs);
  # The value behind a path as storage.dsn, or null.
  at =
    path: attrs:
    foldl' (found: name: if isAttrs found then found.${name} or null else null) attrs (
      filter isString (split "[.]" path)
    );

  # The value of an option that is named by its old key, under whichever name it is set.
  renamed = filter isList (
    split "\"([a-z_.]+)\",[[:space:]]*\"([a-z_.]+)\"" (readFile ../server/src/config/aliases.rs)
  );
  valueOf =
    key:
    foldl' (
      found: names: if found == null && elemAt names 0 == key then at (elemAt names 1) complete else found
    ) (at key complete) renamed;

  # TOML, each value in one line.
  value =
    it:
    if isAttrs it then
      "{${concatStringsSep ", " (map (name: "${toJSON name} = ${value it.${name}}") (present it))}}"
    else if isList it then
      "[${concatStringsSep ", " (map value it)}]"
    else
      toJSON it;
  lines = it: concatStringsSep "" (map (name: "${name} = ${value it.${name}}\n") (present it));

  hasPostgres = secrets ? "storage.dsn" || at "storage.dsn" settings != null;
  defaults = {
    data_directory = "/var/lib/eider";
    hosts = [ { name = domain; } ];
  };
  complete =
    defaults
    // settings
    // {
      acme = {
        agree_terms = acceptTerms && certificates == null;
      }
      // settings.acme or { };
      storage = {
        engine = if hasPostgres then "postgres" else "sqlite";
      }
      // settings.storage or { };
      tls = {
        certificate_directory = certificates;
      }
      // settings.tls or { };
    };

  # Ports that clients and other servers come to. Whoever names listeners replaces the server's own.
  listeners = settings.listeners or { };
  isReachable =
    listener:
    !elem (listener.address or "*") [
      "127.0.0.1"
      "::1"
      "localhost"
    ];
  plain = {
    enabled = complete.acme.agree_terms && elem (valueOf "acme.proof") [ null "http-01" ];
    port = 80;
  }
  // listeners.plain or { };
  open =
    listeners.c2s or [
      { port = 5222; }
      { port = 5223; }
    ]
    ++ listeners.web or [ { port = 5443; } ]
    ++ (
      if complete.federation.enabled or true then
        listeners.s2s or [
          { port = 5269; }
          { port = 5270; }
        ]
      else
        [ ]
    )
    ++ (if plain.enabled then [ plain ] else [ ]);

  # The server says itself what it reads at its start alone.
  reload = readFile ../server/src/config/reload.rs;
  listOf =
    name:
    let
      found = filter isList (split "const ${name}: &[[]&str[]] = &[[]([^]]*)[]]" reload);
    in
    if found == [ ] then
      throw "server/src/config/reload.rs has no list ${name}"
    else
      concatMap (part: if isList part then part else [ ]) (split "\"([^\"]*)\"" (elemAt (elemAt found 0) 0));
  withoutLimits = map (listener: removeAttrs listener (listOf "OF_OPEN_LISTENERS"));
  ofStart = path: {
    name = path;
    value =
      if path == "listeners" then
        removeAttrs listeners [ "plain" ]
        // {
          c2s = withoutLimits listeners.c2s or [ ];
          web = withoutLimits listeners.web or [ ];
          s2s = withoutLimits listeners.s2s or [ ];
        }
      else
        valueOf path;
  };

  # The chart's schema has the names of all secret options.
  secretOptions =
    (fromJSON (readFile ../helm/values.schema.json)).properties.secrets.propertyNames.enum;
  # An address of PostgreSQL without a password, as that of a socket, may be read by everyone.
  isOpen = text: match "postgres(ql)?://[^:/@]*(@.*|/.*)" text != null;
  isShown = option: at option settings != null && !isOpen (at option settings);
in
{
  file =
    lines (removeAttrs complete (filter (name: isAttrs complete.${name}) (attrNames complete)))
    + concatStringsSep "" (
      map (name: if isAttrs complete.${name} then "\n[${name}]\n${lines complete.${name}}" else "") (
        attrNames complete
      )
    );
  ports = map (listener: listener.port) (filter isReachable open);
  credentials = map (option: "${option}:${secrets.${option}}") (attrNames secrets);
  # Another text of this restarts the server; everything else it takes by a reload.
  readAtStart = toJSON (listToAttrs (map ofStart (listOf "AT_START")));
  assertions = [
    {
      assertion = domain != null || settings ? hosts;
      message = "services.eider serves networking.domain, which is not set: set it, or services.eider.settings.hosts";
    }
  ]
  ++ map (option: {
    assertion = !isShown option;
    message = "services.eider.settings.${option} would be readable by everyone: name a file with it in services.eider.secrets.\"${option}\"";
  }) secretOptions
  ++ concatLists (
    map (option: [
      {
        assertion = elem option secretOptions;
        message = "services.eider.secrets.\"${option}\" is none of the secret options: ${concatStringsSep ", " secretOptions}";
      }
      {
        assertion = match "/.*" secrets.${option} != null && match "${builtins.storeDir}/.*" secrets.${option} == null;
        message = "services.eider.secrets.\"${option}\" has to name a file outside of ${builtins.storeDir}, where everyone reads everything";
      }
    ]) (attrNames secrets)
  );
}
