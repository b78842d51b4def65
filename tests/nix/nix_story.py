"""The acceptance story on the output of the NixOS module, which `switch` activates on Debian.

`run` starts this in new namespaces, with a directory that has the binary as `eider`, and the last release in released/.
"""

import json
import shutil
import sys
import tempfile
from pathlib import Path

from deployment import LeftOut, Options, Refused, Settings
from postgres import Postgres
from steps import ROOT, run
from systemd_deployment import SystemdDeployment
from vps import ACME, CONFIG, SERVER_AT, SERVICES_AT, block, records

GUIDE, BACKUP = "deploy/nixos.md", "Backup, restore and other commands for a stopped server"
BACKUPS = "/var/backup/eider"
UNIT = "/etc/systemd/system/eider.service"


class NixOS(SystemdDeployment):
    web_url = "https://example.org:5443"

    def install(self) -> None:
        self.prepare_machine()
        self.options |= {"administrator": "you", "secrets": {}}
        # As on the appliance.
        self.options["settings"]["backup"] = {"directory": BACKUPS}
        self.vps.type(f"install -d -m 700 -o eider -g eider {BACKUPS}")
        self.add_secret("first_account.password", self.password)
        self.first_options = json.dumps(self.options)
        self.switch()

    def prepare_machine(self) -> None:
        self.options: Options = {"domain": self.domain, "acceptTerms": True, "settings": {"acme": ACME}}
        self.restart_triggers: object = None
        zone = block("start/first-server.md", "3. Add DNS records", "text")
        self.vps.records = records(zone.replace("SERVER_IP", SERVER_AT))
        self.vps.type(f"useradd --system eider; mkdir -p /etc/eider {UNIT}.d; mkdir -m 700 /run/keys; ufw --force enable")

    def add_secret(self, name: str, value: str) -> None:
        self.options["secrets"][name] = f"/run/keys/{name}"
        self.vps.path(f"/run/keys/{name}").write_text(value)

    def build(self, source: Path, program: Path) -> Options:
        with tempfile.TemporaryDirectory() as directory:
            inputs = {"source": source, "options": json.dumps(self.options), "program": program, "directory": directory}
            arguments = [word for name, value in inputs.items() for word in ("--argstr", name, value)]
            system = json.loads(run("nix-instantiate", "--eval", "--strict", "--json", *arguments, "tests/nix/story.nix"))
            assert not system["warnings"], system["warnings"]
            if system["failures"]:
                raise Refused(system["failures"])
            Path(directory, "eider.toml").write_text(system["file"])
            try:
                run("env", f"--chdir={directory}", "bash", "-ec", system["check"])
            except AssertionError as error:
                raise Refused(error) from error
        return system

    def switch(self, is_released: bool = False) -> None:
        """Does for the service what `nixos-rebuild switch` does."""
        vps = self.vps
        program = self.directory / ("released/eider" if is_released else "eider")
        system = self.build(program.parent if is_released else ROOT, program)
        overrides = [f"LoadCredential={credential}" for credential in system["credentials"]]
        overrides += [f"ExecReload={command}" for command in system["reloadCommands"]]
        files = {
            CONFIG: system["file"],
            UNIT: run(program, "config", "unit"),
            f"{UNIT}.d/overrides.conf": "\n".join(["[Service]", *overrides, ""]),
            "/usr/local/bin/eider": f"#!/bin/bash\n{system['command']}",
        }
        for name, text in files.items():
            vps.path(name).write_text(text)
        vps.path("/usr/local/bin/eider").chmod(0o755)
        vps.type(f"ufw allow {','.join(map(str, system['ports']))}/tcp; systemctl daemon-reload")
        triggers = program, overrides, system["readAtStart"]
        if triggers == self.restart_triggers:
            vps.type("systemctl reload eider")
        else:
            vps.path("/usr/bin/eider").unlink(missing_ok=True)
            shutil.copy(program, vps.path("/usr/bin/eider"))
            vps.type("systemctl restart eider")
        self.restart_triggers = triggers

    def configure(self, settings: Settings) -> None:
        self.options = json.loads(self.first_options)
        self.options["settings"] |= settings.options
        for name, value in settings.secrets.items():
            self.add_secret(name, value)
        for name, text in settings.files.items():
            self.vps.path(f"{self.files_directory}/{name}").write_text(text)
        self.switch()

    def back_up(self) -> None:
        self.vps.type("sudo eider backup")

    def restore(self) -> None:
        """The uploads are lost too, so they must come from the backup."""
        stop, *commands = block(GUIDE, "Scheduled backups").splitlines()
        self.vps.type("\n".join([stop, "rm -r /var/lib/eider/uploads", *commands]))

    def rotate_database_password(self) -> None:
        database = Postgres(self.directory / "postgres", SERVICES_AT)

        def deliver(password: str) -> None:
            self.add_secret("storage.dsn", database.dsn.replace("@", f":{password}@"))

        self.vps.type(block(GUIDE, BACKUP))
        deliver(database.password)
        # `switch` needs the server to start, but it would refuse the empty database until the restore.
        self.vps.type("rm /var/lib/eider/owner")
        self.switch()
        self.vps.type("systemctl stop eider")
        database.sql("DROP DATABASE eider")
        database.sql("CREATE DATABASE eider OWNER eider")
        self.vps.type("sudo eider restore --adopt - <eider.backup; systemctl start eider")
        database.rotate(deliver)
        # The guide asks for this, because systemd reads credentials only at the start.
        self.vps.type("systemctl restart eider")

    def install_last_release(self) -> None:
        if not (self.directory / "released").exists():
            raise LeftOut("EIDER_OLDER does not name a binary of the last release")
        self.vps.replace()
        self.prepare_machine()
        self.switch(is_released=True)
        self.eider("user", "add", self.administrator, said=self.password)

    def upgrade(self) -> None:
        self.switch()


NixOS(Path(sys.argv[1])).tell_story()
