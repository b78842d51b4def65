# What nix/service.nix makes of options: each line says what must hold.
let
  service = import ../../nix/service.nix;
  plain = service { domain = "example.org"; };
  refusals = it: builtins.concatMap (one: if one.assertion then [ ] else [ one.message ]) it.assertions;
  has = word: text: builtins.length (builtins.split word text) > 1;
  refuses = word: options: builtins.any (has word) (refusals (service ({ domain = "example.org"; } // options)));
  startsAnew =
    before: after:
    (service { settings = before; }).readAtStart != (service { settings = after; }).readAtStart;
  limited = max_connections: {
    listeners.c2s = [
      {
        inherit max_connections;
        port = 5222;
      }
    ];
  };
  serving = options: service ({ domain = "example.org"; } // options);
  accepts = options: refusals (serving options) == [ ];
  fileOf = options: builtins.fromTOML (serving options).file;
  # The TCP ports, UDP ports and UDP ranges that are opened for these settings of `calls`.
  openedFor =
    calls:
    let
      it = serving { settings = { inherit calls; }; };
    in
    builtins.filter (port: !builtins.elem port plain.ports) it.ports ++ it.udpPorts ++ it.udpPortRanges;
  gateway = attrs: { settings.components = [ ({ name = "irc.example.org"; } // attrs) ]; };

  # A machine whose nginx has these virtual hosts, with the defaults of NixOS.
  withNginx = nginx: virtualHosts: {
    acceptTerms = true;
    services.nginx = {
      enable = true;
      config = "";
      httpConfig = "";
      defaultListen = [ ];
      defaultListenAddresses = [ "0.0.0.0" "[::0]" ];
      defaultHTTPListenPort = 80;
      defaultSSLListenPort = 443;
      virtualHosts = builtins.mapAttrs (
        _: host:
        {
          serverName = null;
          serverAliases = [ ];
          listen = [ ];
          listenAddresses = [ ];
          addSSL = false;
          forceSSL = false;
          onlySSL = false;
          rejectSSL = false;
        }
        // host
      ) virtualHosts;
    }
    // nginx;
  };
  website = host: withNginx { } { "example.org" = host; };
  forwarding =
    virtualHosts:
    withNginx { } ((serving { behindNginx = true; }).virtualHosts // virtualHosts) // { behindNginx = true; };
  local = {
    localDatabase = {
      port = 5433;
      version = "17.6";
    };
  };
in
{
  "a domain is enough" = refusals plain == [ ] && has "example.org" plain.file;
  "without one it says what is missing" = refuses "networking.domain" { domain = null; };
  "hosts may stand in the settings" =
    !refuses "." {
      domain = null;
      settings.hosts = [ { name = "example.net"; } ];
    };
  "clients' ports are open" =
    plain.ports == [
      5222
      5223
      5443
      5269
      5270
    ];
  "those of other servers are closed where there are none" =
    (service { settings.federation.enabled = false; domain = "example.org"; }).ports == [
      5222
      5223
      5443
    ];
  "port 80 too, where an authority comes to it" =
    (service {
      domain = "example.org";
      acceptTerms = true;
    }).ports == plain.ports ++ [ 80 ];
  "another challenge keeps port 80 closed" =
    (service { domain = "example.org"; acceptTerms = true; settings.acme.challenge = "dns-01"; }).ports == plain.ports;
  "a listener behind a proxy of this machine is not open" =
    (service {
      settings.listeners.web = [
        {
          address = "127.0.0.1";
          port = 5443;
        }
      ];
    }).ports == [
      5222
      5223
      5269
      5270
    ];
  "calls open the relay's ports" = openedFor { enabled = true; } == [ 3478 5349 3478 { from = 49152; to = 65535; } ];
  "they follow the settings" =
    openedFor { enabled = true; port = 3479; tls_port = 0; first_relay_port = 61000; last_relay_port = 61099; }
    == [ 3479 3479 { from = 61000; to = 61099; } ];
  "they stay closed by default, with an external server, and on loopback" =
    builtins.all (calls: openedFor calls == [ ])
      [ { } { external_server = "turn.example.org"; } { enabled = true; address = "127.0.0.1"; } ];
  "the file transfer proxy opens its port only if it is enabled and public" =
    let
      opened = file_proxy: builtins.filter (port: !builtins.elem port plain.ports) (serving { settings = { inherit file_proxy; }; }).ports;
    in
    map opened [ { enabled = true; } { enabled = true; port = 5000; } { port = 5000; } { enabled = true; address = "::1"; } ]
    == [ [ 7777 ] [ 5000 ] [ ] [ ] ];
  "TURN over TLS does not take port 443 from nginx" =
    refuses "port 443.*settings.calls" (website { onlySSL = true; } // { settings.calls = { enabled = true; tls_port = 443; }; });
  "the TURN secret is a secret like the others" =
    accepts { secrets."calls.secret" = "/run/keys/turn"; } && refuses "readable by everyone" { settings.calls.secret = "open"; };
  "secrets become credentials" =
    (service { secrets."storage.dsn" = "/run/keys/dsn"; }).credentials == [ "storage.dsn:/run/keys/dsn" ];
  "a secret in the settings is refused" = refuses "readable by everyone" {
    settings.storage.dsn = "postgres://eider:secret@database/eider";
  };
  "an address without a password is none" =
    !refuses "." { settings.storage.dsn = "postgres:///eider?host=/run/postgresql"; };
  "a secret in the store is refused" = refuses "outside of" {
    secrets."storage.dsn" = "${builtins.storeDir}/dsn";
  };
  "a misspelt secret is refused" = refuses "none of the secret" { secrets."storage.dns" = "/run/keys/dsn"; };
  "what is read at the start restarts" = startsAnew { } { storage.login_connections = 8; };
  "so does another port" = startsAnew (limited 5) { listeners.c2s = [ { port = 5229; } ]; };
  "what can be reloaded does not" = !startsAnew { } { archive.retention_days = 365; };
  "nor do limits of a listener" = !startsAnew (limited 5) (limited 6);
  "adding a listener with only defaults restarts" = startsAnew { } { listeners.web = [ { } ]; };
  "enabling federation restarts" = startsAnew { federation.enabled = false; } { };
  "the limits of a component's listener do not" =
    !startsAnew { listeners.component = [ { } ]; } { listeners.component = [ { max_connections = 5; } ]; };

  "port 80 is refused if nginx has it, and both remedies are named" =
    refuses "port 80.*nginx.enable.*useACMEHost" (website { forceSSL = true; });
  "port 80 is found in every way that nginx can be given it" = builtins.all (refuses "port 80") [
    (website { listen = [ { addr = "192.0.2.1"; port = 80; } ]; })
    (website { listen = [ { addr = "[::]"; port = null; } ]; })
    (website { listenAddresses = [ "192.0.2.1" ]; })
    (withNginx { defaultListen = [ { addr = "0.0.0.0"; port = null; ssl = null; } ]; } { site = { }; })
  ];
  "port 443 is refused if nginx has it" = refuses "port 443.*listeners.web" (
    website { onlySSL = true; } // { settings.listeners.web = [ { port = 443; } ]; }
  );
  "port 80 is refused if the ACME client of NixOS has it" = refuses "listenHTTP" {
    acceptTerms = true;
    certs.site.listenHTTP = ":80";
  };
  "configurations in which the two do not collide are accepted" = builtins.all accepts [
    (website { onlySSL = true; })
    (website { listen = [ { addr = "unix:/run/site"; port = null; } ]; })
    (withNginx { defaultHTTPListenPort = 8080; } { site = { }; })
    (withNginx { enable = false; } { site = { }; })
    (website { } // { acceptTerms = false; })
    (website { } // { certificates = "/var/lib/acme/example.org"; })
    (website { } // { settings.acme.dns_command = [ "/bin/hook" ]; })
    (website { } // { settings.listeners.plain = { address = "127.0.0.1"; port = 8080; }; })
    (website { listenAddresses = [ "192.0.2.1" ]; } // { settings.listeners.plain.address = "192.0.2.2"; })
  ];
  "another web server causes a warning, unless port 80 was asked for" =
    let
      caddy = { acceptTerms = true; services.caddy.enable = true; };
    in
    builtins.any (has "caddy") (serving caddy).warnings
    && (serving (caddy // { settings.listeners.plain.enabled = true; })).warnings == [ ];
  "another XMPP server causes a warning for each default port, unless Eider's listeners were chosen" =
    let
      warnings = name: settings: (serving { inherit settings; services.${name}.enable = true; }).warnings;
    in
    builtins.all (name: map (has "port 5222.*${name}") (warnings name { }) == [ true false ]) [ "ejabberd" "prosody" ]
    && map (has "port 5269.*listeners.s2s") (warnings "prosody" { listeners.c2s = [ { port = 5322; } ]; }) == [ true ]
    && warnings "prosody" { listeners.c2s = [ { } ]; federation.enabled = false; } == [ ];
  "coturn causes a warning for each port that it shares with Eider" =
    let
      defaults = { enable = true; listening-ips = [ ]; listening-port = 3478; tls-listening-port = 5349; no-tls = false; no-dtls = false; };
      warnings = coturn: calls: (serving { services.coturn = defaults // coturn; settings = { inherit calls; }; }).warnings;
    in
    map (has "coturn.*port 3478") (warnings { } { enabled = true; }) == [ true false ]
    && map (has "port 5349") (warnings { listening-port = 3480; } { enabled = true; }) == [ true ]
    && warnings { listening-port = 3480; no-tls = true; no-dtls = true; } { enabled = true; } == [ ]
    && warnings { listening-ips = [ "192.0.2.1" ]; } { enabled = true; address = "192.0.2.2"; } == [ ]
    && warnings { } { external_server = "turn.example.org"; } == [ ];
  "behind nginx, the challenge listener moves to the port that nginx forwards to" =
    let
      options = forwarding { };
      inherit ((fileOf options).listeners.plain) address port;
    in
    accepts options
    && address == "127.0.0.1"
    && (serving options).virtualHosts."example.org".acmeFallbackHost == "${address}:${toString port}";
  "nginx forwards the challenges of every name in the certificate" =
    builtins.attrNames
      (serving {
        behindNginx = true;
        settings = {
          public_name = "f.example";
          hosts = [ { name = "a.example"; rooms.label = "b"; additional_names = [ "c.example" ]; upload_address = "https://d.example:5443/up"; } ];
          components = [ { name = "e.example"; } ];
        };
      }).virtualHosts
    == [ "a.example" "b.a.example" "c.example" "d.example" "e.example" "f.example" "pubsub.a.example" ];
  "a virtual host that would compete with the website's is refused" =
    refuses "\"site\" already serves" (forwarding { site.serverName = "example.org"; })
    && refuses "\"site\" already serves" (forwarding { site.serverAliases = [ "example.org" ]; });
  "forwarding that cannot work is refused" =
    refuses "onlySSL" (forwarding { "example.org".onlySSL = true; })
    && refuses "acceptTerms" (forwarding { } // { acceptTerms = false; });

  "the server starts after its certificate" = (serving { acmeHost = "site"; }).dependencies == [ "acme-site.service" ];

  "a component's secret is refused, and its credential is named" =
    refuses "secrets.\"components.irc.example.org.secret\"" (gateway { secret = "hunter2"; });
  "that credential is accepted, but only for a configured component" =
    accepts (gateway { } // { secrets."components.irc.example.org.secret" = "/run/keys/irc"; })
    && refuses "none of the secret" (gateway { } // { secrets."components.icq.example.org.secret" = "/run/keys/irc"; });
  "the secret of an account source is a credential that is named after its host" =
    let
      credential = "hosts.example.org.source.ldap.bind_password";
      directory = ldap: { settings.hosts = [ { name = "example.org"; source = { inherit ldap; }; } ]; };
    in
    refuses credential (directory { bind_password = "hunter2"; })
    && accepts (directory { } // { secrets.${credential} = "/run/keys/ldap"; });
  "the key of a push service is a credential that is named after the service" =
    let
      push = attrs: { settings.push.services = [ ({ kind = "fcm"; } // attrs) ]; };
    in
    refuses "push.services.fcm.key" (push { key = "open"; })
    && accepts (push { } // { secrets."push.services.fcm.key" = "/run/keys/fcm"; });
  "a hook's secret is a credential that is named after the hook, and one in the store is refused" =
    let
      stored = hook { secret_file = "${builtins.storeDir}/crm"; };
      hook = attrs: { settings.hooks = [ ({ name = "crm"; } // attrs) ]; };
    in
    refuses "hooks.crm.secret" (hook { secret = "open"; })
    && refuses "outside of" stored
    && accepts (hook { } // { secrets."hooks.crm.secret" = "/run/keys/crm"; });
  "declared passwords and tokens are credentials, and are refused in the settings and in the store" =
    let
      isGuarded =
        list: key:
        let
          credential = "${list}.bot@example.org.${key}";
          declared = attrs: { settings.${list} = [ ({ name = "bot@example.org"; } // attrs) ]; };
        in
        refuses "everyone.*${credential}" (declared { ${key} = "hunter2"; })
        && refuses "outside of" (declared { "${key}_file" = ./run; })
        && accepts (declared { } // { secrets.${credential} = "/run/keys/bot"; });
    in
    isGuarded "accounts" "password" && isGuarded "rooms" "password" && isGuarded "tokens" "secret";
  "a room's password is refused among its settings" =
    let
      room = settings: { settings.rooms = [ { name = "team@conference.example.org"; inherit settings; } ]; };
    in
    refuses "rooms.team@conference.example.org.password" (room { roomsecret = "hunter2"; }) && accepts (room { roomname = "Team"; });
  "a credential that systemd would drop is refused" = refuses "with _file" {
    settings.accounts = [ { name = "机器人@example.org"; } ];
    secrets."accounts.机器人@example.org.password" = "/run/keys/bot";
  };
  "the administrator is added to the settings, as a local account if the host has a source" =
    let
      file = fileOf {
        administrator = "anna";
        secrets."first_account.password" = "/run/keys/anna";
        settings.hosts = [ { name = "a.example"; admins = "bert@a.example"; source.kind = "ldap"; } ];
        settings.alerts.recipients = [ ];
      };
      host = builtins.head file.hosts;
    in
    host.admins == [ "bert@a.example" "anna@a.example" ] && host.source.local_accounts == [ "anna" ] && file.alerts.recipients == [ ];
  "a password is refused wherever it is in a DSN" =
    builtins.all (dsn: refuses "readable by everyone" { settings.storage.reader_dsn = dsn; }) [
      "postgres://eider@database/eider?password=hunter2"
      "postgres:///eider?host=database&password=hunter2"
      "postgres://database/eider?%70assword=hunter2"
      "postgres://eider@corp:hunter2@database/eider"
      "host=database password=hunter2"
    ];
  "ports and encoded values in a DSN are not passwords" =
    builtins.all (dsn: accepts { settings.storage.dsn = dsn; }) [
      "postgres://eider@one:5432,two:5432/eider"
      "postgresql://database:5432/eider?sslrootcert=%2Fca.pem"
    ];
  "a secret under a dotted key is refused" = refuses "readable by everyone" { settings."cluster.join_secret" = "00"; };
  "a secret file in the store is refused" =
    refuses "outside of" (gateway { secret_file = ./run; })
    && refuses "outside of" { settings.storage.password_file = "${builtins.storeDir}/password"; };
  "references to secrets are accepted" =
    accepts (gateway { secret_file = "/run/keys/irc"; }) && accepts (gateway { secret = "aws-secret:arn"; });

  "a misspelt key is refused" =
    refuses "archive.retention_day is not" { settings.archive.retention_day = 1; }
    && refuses "hosts.0.admin is not" { settings.hosts = [ { name = "example.org"; admin = [ ]; } ]; };
  "a section of the wrong type is refused" =
    refuses "must be a list" { settings.listeners.c2s.port = 5222; }
    && refuses "hosts.0 must be an attribute set" { settings.hosts = [ "example.org" ]; };
  "dotted keys and free keys are accepted" = accepts {
    settings = {
      "archive.retention_days" = 1;
      logging.modules."eider::stream" = "debug";
    };
  };
  "a listener without a port has the server's default" =
    (serving { settings.listeners = { c2s = [ { } ]; web = [ { tls = "none"; } ]; s2s = [ { port = null; } ]; }; }).ports
    == [ 5222 5443 5269 ];

  "a local database is used through its socket" =
    accepts local
    && (fileOf local).storage == {
      engine = "postgres";
      dsn = "postgres:///eider?host=/run/postgresql&port=5433&user=eider";
    };
  "a local database is refused beside another one" =
    refuses "selects the database" (local // { secrets."storage.dsn" = "/run/keys/dsn"; })
    && refuses "selects the database" (local // { settings.storage.engine = "sqlite"; });
  "a PostgreSQL that is too old is refused" = refuses "15 or newer" {
    localDatabase = local.localDatabase // { version = "14.19"; };
  };
}
