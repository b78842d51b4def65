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
  "another challenge keeps port 80 closed, under either name" =
    builtins.all (acme: (service { domain = "example.org"; acceptTerms = true; settings = { inherit acme; }; }).ports == plain.ports)
      [ { proof = "dns-01"; } { challenge = "dns-01"; } ];
  "a renamed option restarts the server under either name" =
    startsAnew { } { tls.local_authority = false; }
    && startsAnew { } { tls.local_ca = false; }
    && !startsAnew { tls.local_authority = false; } { tls.local_ca = false; };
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
}
