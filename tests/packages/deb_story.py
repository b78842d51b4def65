"""The acceptance story on the .deb.

`run` starts this in new namespaces, with a directory that has the packages under test in new/, and those of the last
release in released/.
"""

import sys
from pathlib import Path

from deployment import LeftOut, Refused, Settings, toml, toml_file
from postgres import Postgres
from systemd_deployment import SystemdDeployment
from vps import CONFIG, PEBBLE, RELAY, SERVER_AT, SERVICES_AT, block, records

FIRST_SERVER, BACKUP = "start/first-server.md", "operate/backup-and-restore.md"


class Deb(SystemdDeployment):
    logs_in_by_link = True
    web_url = "https://example.org"

    def install(self, release: str = "new") -> None:
        vps = self.vps
        vps.upload(release)
        vps.type(block(FIRST_SERVER, "1. Install the package"))
        printed = vps.type(f"{block(FIRST_SERVER, '2. Set it up')} {PEBBLE} {RELAY}")
        vps.records = records(printed.replace("SERVER_IP", SERVER_AT))
        vps.type(f"{block(FIRST_SERVER, '4. Open the firewall')}\nufw --force enable")
        vps.type(block(FIRST_SERVER, "5. Start it"))
        self.first_config = vps.path(CONFIG).read_text()

    def write(self, name: str, text: str) -> str:
        """Writes a file that only the server can read, and returns its path."""
        path = f"/etc/eider/{name}"
        self.vps.machine.shell("install", "--group=eider", "--mode=640", "/dev/stdin", path, said=text)
        return path

    def configure(self, settings: Settings) -> None:
        for name, text in settings.files.items():
            self.write(name, text)
        options = settings.with_secrets(lambda name: self.write(name, settings.secrets[name]), "_file")
        self.vps.path(CONFIG).write_text(toml_file(Settings(options).added_to(self.first_config)))
        try:
            self.eider("reload")
        except AssertionError as error:
            raise Refused(error) from error

    def back_up(self) -> None:
        self.vps.type(block(BACKUP, "Try it"))

    def restore(self) -> None:
        self.vps.type(block(BACKUP, "Restore", index=1))

    def rotate_database_password(self) -> None:
        database = Postgres(self.directory / "postgres", SERVICES_AT)
        storage = {"engine": "postgres", "dsn": database.dsn, "password_file": self.write("password", database.password)}
        editor = f"editor() {{ echo 'storage = {toml(storage)}' >>\"$1\"; }}"
        self.vps.type(f"{editor}\n{block('deploy/postgresql.md', 'Move from SQLite to PostgreSQL')}")
        database.rotate(lambda password: self.write("password", password))

    def install_last_release(self) -> None:
        if not (self.directory / "released").exists():
            raise LeftOut("EIDER_OLDER does not name a binary of the last release")
        self.vps.replace()
        self.install("released")

    def upgrade(self) -> None:
        vps = self.vps
        state = f"cat {CONFIG}; stat -c '%U:%G %a' {CONFIG}"
        before = vps.output(state)
        vps.upload("new")
        vps.type(block("start/install.md", "Debian and Ubuntu"))
        assert vps.output(state) == before
        vps.output(f"cmp /proc/{vps.unit('MainPID')}/exe /usr/bin/eider")


Deb(Path(sys.argv[1])).tell_story()
