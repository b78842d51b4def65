# Machines of their own with the module: one server, and three of which one is killed.
{ pkgs, module }:
let
  databaseAddress = "postgres://eider@database/eider?sslmode=disable";
  joinSecret = "0123456789abcdef0123456789abcdef";
  password = "a-password-for-tests";
  machine = {
    imports = [ module ];
    networking.domain = "example.org";
    services.eider.enable = true;
  };
  member =
    { pkgs, ... }:
    {
      imports = [ machine ];
      networking.firewall.allowedTCPPorts = [ 5285 ];
      services.eider.secrets = {
        # Tests may have their secrets in the store; others may not.
        "storage.dsn" = "/run/eider-dsn";
        "cluster.join_secret" = "/run/eider-join";
      };
      systemd.tmpfiles.rules = [
        "f /run/eider-dsn 0400 root root - ${databaseAddress}"
        "f /run/eider-join 0400 root root - ${joinSecret}"
      ];
    };
  eider = "sudo -u eider eider";
in
{
  one = pkgs.testers.runNixOSTest {
    name = "eider-one";
    nodes.server = {
      imports = [ machine ];
      networking.hosts."127.0.0.1" = [ "example.org" ];
      services.eider = {
        administrator = "anna";
        secrets."first_account.password" = "/run/eider-password";
        settings.commands = [ { name = "answer"; description = "Uses PATH"; command = [ "sh" "-c" "python3 -c 'print(42)'" ]; } ];
      };
      systemd.tmpfiles.rules = [ "f /run/eider-password 0400 root root - ${password}" ];
    };
    testScript = ''
      server.wait_for_unit("eider.service")
      server.wait_for_open_port(5222)
      server.succeed("install -D ${../tests/appliance/client.py} /root/client.py")
      server.succeed("PYTHONPATH=/root ${pkgs.python3.interpreter} ${../tests/nix/invitation.py} anna@example.org ${password}")
      assert "42" in server.succeed("${eider} run answer")
      server.succeed("echo a password for tests | ${eider} user add you@example.org")
      server.succeed("systemctl reload eider.service")
      server.shutdown()
      server.start()
      server.wait_for_unit("eider.service")
      assert "you@example.org" in server.succeed("${eider} user list")
    '';
  };

  three = pkgs.testers.runNixOSTest {
    name = "eider-three";
    nodes = {
      database = {
        networking.firewall.allowedTCPPorts = [ 5432 ];
        services.postgresql = {
          enable = true;
          enableTCPIP = true;
          ensureDatabases = [ "eider" ];
          ensureUsers = [
            {
              name = "eider";
              ensureDBOwnership = true;
            }
          ];
          authentication = "host eider eider samenet trust";
        };
      };
      first = member;
      second = member;
      third = member;
    };
    testScript = ''
      import json

      def wait_for_cluster(up, tolerated):
          def is_reached(_):
              # The command fails while the member restarts.
              code, output = first.execute("${eider} --json cluster status")
              if code != 0:
                  return False
              status = json.loads(output)
              return sum(member["up"] for member in status["members"]) == up and status["deaths_borne"] >= tolerated

          retry(is_reached)

      start_all()
      members = [first, second, third]
      for member in members:
          member.wait_for_unit("eider.service")
      # New members are up before they vote. Until then, the cluster does not survive the loss of its founder.
      wait_for_cluster(up=3, tolerated=1)
      first.succeed("echo a password for tests | ${eider} user add you@example.org")
      second.crash()
      wait_for_cluster(up=2, tolerated=0)
      assert "you@example.org" in third.wait_until_succeeds("${eider} user list")
      second.start()
      wait_for_cluster(up=3, tolerated=1)
    '';
  };
}
