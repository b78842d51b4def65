"""Prosody as the old server."""

import contextlib
import os
import subprocess
from pathlib import Path

from ejabberd import DATABASE_PORT, Database
from servers import DOMAIN, OLD_ADDRESS, PASSWORD, ROOMS, Source
from steps import run


class Files(Source):
    """The default storage, with the default modules for profiles, which keep the vCard in PEP."""

    storage = 'storage = "internal"'
    profiles = '"vcard4", "vcard_legacy"'

    @property
    def data(self) -> Path:
        return self.directory / "data"

    def command(self, program: str, *arguments: str) -> list[str | Path]:
        user = ["setpriv", "--reuid=prosody", "--regid=prosody", "--init-groups"]
        return [*self.enter, *user, program, "--config", self.directory / "prosody.cfg.lua", *arguments]

    def start(self, users: list[str]) -> None:
        (self.directory / "prosody.cfg.lua").write_text(f"""
            data_path = "{self.data}"
            certificates = "{self.domain.certificates}"
            ssl = {{ certificate = "{self.domain.certificate}", key = "{self.domain.key}" }}
            https_ssl = {{ certificate = "{self.domain.certificate}", key = "{self.domain.key}" }}
            log = {{ info = "*console" }}
            interfaces = {{ "{OLD_ADDRESS}" }}
            https_interfaces = {{ "{OLD_ADDRESS}" }}
            http_ports = {{}}
            modules_disabled = {{ "s2s" }}
            modules_enabled = {{
                "blocklist", "bookmarks", "disco", "mam", "pep", "ping", "private", "roster", "saslauth", "tls", {self.profiles}
            }}
            authentication = "internal_hashed"
            {self.storage}
            VirtualHost "{DOMAIN}"
            Component "{ROOMS}" "muc"
                modules_enabled = {{ "muc_mam" }}
            Component "upload.{DOMAIN}" "http_file_share"
        """)
        self.data.mkdir()
        os.chown(self.data, int(run(*self.enter, "id", "-u", "prosody")), -1)
        for user in users:
            run(*self.command("prosodyctl", "register", user, DOMAIN, PASSWORD))
        self.spawn(*self.command("prosody", "-F"))
        self.wait_for_port(OLD_ADDRESS, 5222)

    def stop(self) -> None:
        """Prosody 0.12 sleeps through a signal that arrives just before it polls. A second one wakes it."""
        self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(15)
        super().stop()

    def export(self) -> list[str | Path]:
        return [self.data]


class Sqlite(Files):
    """SQL storage, with the module that stores vCards as they are."""

    storage = 'storage = "sql"; sql = { driver = "SQLite3", database = "prosody.sqlite" }'
    profiles = '"vcard"'

    def export(self) -> list[str | Path]:
        return [self.data / "prosody.sqlite"]


class Postgres(Files):
    """A dump that is put in the data directory, where the uploads are."""

    storage = f"""storage = "sql"
        sql = {{ driver = "PostgreSQL", host = "127.0.0.1", port = {DATABASE_PORT},
            database = "postgres", username = "ejabberd" }}
    """

    def start(self, users: list[str]) -> None:
        self.database = Database(self.directory.with_name("postgres"), self.domain)
        super().start(users)

    def export(self) -> list[str | Path]:
        self.database.client("pg_dump", f"--file={self.data}/prosody.sql")
        return [self.data]

    def stop_and_export(self) -> list[str | Path]:
        arguments = super().stop_and_export()
        self.database.stop()
        return arguments
