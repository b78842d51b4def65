# The module's output for `run` and `machine`, which give it to the real server. The secrets are files that `machine` creates.
{ program, directory }:
let
  service = import ../../nix/service.nix;
  options = {
    domain = "example.org";
    acceptTerms = true;
    administrator = "anna";
    secrets = {
      "first_account.password" = "/root/it's secret";
      "hooks.crm.secret" = "/root/hook";
      "calls.secret" = "/root/it's secret";
      "components.irc.example.org.secret" = "/root/it's secret";
      "storage.reader_dsn" = "/root/reader";
    };
    settings = {
      # Nothing listens there: no test asks a real CA.
      acme.directory_url = "https://127.0.0.1:9/dir";
      archive.retention_days = 365;
      calls.enabled = true;
      components = [ { name = "irc.example.org"; } ];
      hooks = [ { name = "crm"; events = [ "report" ]; url = "http://127.0.0.1:9/"; } ];
      listeners.c2s = [ { max_connections = 5; } { port = 5223; tls = "direct"; } ];
      listeners.health.enabled = false;
      web.headers.X-Quoted = "a \"quoted\" \\ text";
    };
  };
  assign = key: values: builtins.concatStringsSep "" (map (value: "${key}=${value}\n") values);
  sqlite = service options;
  local = service (options // { behindNginx = true; localDatabase = { port = 5432; version = "15"; }; });
  mistyped = service (options // { settings = options.settings // { archive.retention_days = "forever"; }; });
  backup = import ../../nix/backup.nix {
    command = "/usr/local/bin/eider";
    install = "/usr/bin/install";
    directory = "/var/backup/eider";
    keep = 1;
    uploads = true;
  };
  toList = value: if builtins.isList value then value else [ value ];
  section =
    name: keys:
    "[${name}]\n" + builtins.concatStringsSep "" (map (key: assign key (toList keys.${key})) (builtins.attrNames keys));
in
{
  "eider-backup.service" =
    section "Unit" (backup.unitConfig // { After = backup.after; Requisite = backup.requisite; })
    + section "Service" backup.serviceConfig;
  "eider.toml" = sqlite.file;
  "local.toml" = local.file;
  "mistyped.toml" = mistyped.file;
  "eider.check" = sqlite.check program "${directory}/eider.toml";
  "local.check" = local.check program "${directory}/local.toml";
  "mistyped.check" = mistyped.check program "${directory}/mistyped.toml";
  "overrides.conf" = "[Service]\n" + assign "LoadCredential" sqlite.credentials + assign "ExecReload" (sqlite.reloadCommands "/bin/kill");
  command = "#!/bin/bash\n" + sqlite.command "/usr/bin/eider";
}
