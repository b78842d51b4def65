"""ejabberd as the old server."""

import json
import os
import shutil
from pathlib import Path
from typing import Any

from servers import DOMAIN, OLD_ADDRESS, PASSWORD, Domain, Server, Source
from steps import run, until

DATABASE_PORT = 5432


class Mnesia(Source):
    """The default storage, which `export2sql` writes out."""

    def settings(self) -> dict[str, Any]:
        uploads = {"/upload": "mod_http_upload"}
        return {
            "hosts": [DOMAIN],
            "certfiles": [str(self.domain.certificate), str(self.domain.key)],
            "acme": {"auto": False},
            "auth_password_format": "scram",
            # export2sql waits this long for an SQL database, even if there is none.
            "sql_query_timeout": 1,
            "listen": [
                {"port": 5222, "ip": OLD_ADDRESS, "module": "ejabberd_c2s", "starttls_required": True},
                {"port": 5443, "ip": OLD_ADDRESS, "module": "ejabberd_http", "tls": True, "request_handlers": uploads},
            ],
            "access_rules": {"local": {"allow": "all"}},
            "modules": {
                **{f"mod_{name}": {} for name in ("blocking", "caps", "disco", "offline", "ping", "privacy")},
                **{f"mod_{name}": {} for name in ("private", "roster", "vcard")},
                "mod_http_upload": {"put_url": "https://@HOST@:5443/upload", "docroot": f"{self.directory}/upload"},
                "mod_mam": {"default": "always"},
                "mod_muc": {"default_room_options": {"mam": True}},
                "mod_pubsub": {"plugins": ["flat", "pep"]},
            },
        }

    def control(self, *arguments: str | Path) -> list[str | Path]:
        places = [part for name in ("--config-dir", "--spool", "--logs") for part in (name, self.directory)]
        user = ["setpriv", "--reuid=ejabberd", "--regid=ejabberd", "--init-groups"]
        return [
            *self.enter,
            *user,
            "env",
            "-C",
            self.directory,
            f"HOME={self.directory}",
            "ejabberdctl",
            *places,
            *arguments,
        ]

    def launch(self, settings: dict[str, Any]) -> None:
        # JSON is YAML.
        (self.directory / "ejabberd.yml").write_text(json.dumps(settings, indent=2))
        self.log.write_text("")
        self.spawn(*self.control("foreground"))

        def has_started() -> bool:
            assert self.process.poll() is None, f"ejabberd has exited:\n{self.log.read_text()}"
            return "is started in the node" in self.log.read_text()

        until("ejabberd has started", has_started)

    def start(self, users: list[str]) -> None:
        # A fixed port makes epmd unnecessary, and schedulers that do not spin save CPU time.
        (self.directory / "ejabberdctl.cfg").write_text(
            "ERL_DIST_PORT=5210\nERL_OPTIONS='+S 1 +sbwt none +sbwtdcpu none +sbwtdio none'\n"
        )
        (self.directory / "inetrc").write_text("")
        os.chown(self.directory, int(run(*self.enter, "id", "-u", "ejabberd")), -1)
        self.launch(self.settings())
        for user in users:
            run(*self.control("register", user, DOMAIN, PASSWORD))
        self.wait_for_port(OLD_ADDRESS, 5222)

    def stop(self) -> None:
        run(*self.control("stop"))
        self.process.wait(120)

    def dump(self, file: Path) -> None:
        run(*self.control("--no-timeout", "export2sql", DOMAIN, file))

    def export(self) -> list[str | Path]:
        file = self.directory / "ejabberd.sql"
        self.dump(file)
        return [file, "--host", DOMAIN, "--uploads", self.directory / "upload"]

    def stop_and_export(self) -> list[str | Path]:
        """Only a running node can export Mnesia, so it runs once more without listeners."""
        self.stop()
        self.launch(self.settings() | {"listen": []})
        arguments = self.export()
        self.stop()
        return arguments


class Database(Server):
    """PostgreSQL."""

    def __init__(self, directory: Path, domain: Domain) -> None:
        super().__init__(directory, domain)
        self.programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        user, data = ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"], directory / "data"
        shutil.chown(directory, "postgres")
        run(*user, self.programs / "initdb", "--auth=trust", "-U", "ejabberd", "-E", "UTF8", "--no-sync", "-D", data)
        self.spawn(*user, self.programs / "postgres", "-D", data, "-h127.0.0.1", "-k", "", "-F", f"-p{DATABASE_PORT}")
        until("the database runs", lambda: "ready to accept connections" in self.log.read_text())

    def client(self, program: str, *arguments: str | Path, said: str | None = None) -> None:
        address = f"postgres://ejabberd@127.0.0.1:{DATABASE_PORT}/postgres"
        run(self.programs / program, f"--dbname={address}", *arguments, said=said)


class Postgres(Mnesia):
    """The schema for one host, dumped with COPY."""

    schema = "pg.sql"
    dump_options: tuple[str, ...] = ()

    def settings(self) -> dict[str, Any]:
        return super().settings() | {
            "auth_method": "sql",
            "default_db": "sql",
            "sql_type": "pgsql",
            "sql_server": "127.0.0.1",
            "sql_port": DATABASE_PORT,
            "sql_database": "postgres",
            "sql_username": "ejabberd",
            "sql_pool_size": 2,
            "sql_query_timeout": 60,
        }

    def start(self, users: list[str]) -> None:
        self.database = Database(self.directory.with_name("postgres"), self.domain)
        self.database.client("psql", "-vON_ERROR_STOP=1", said=self.tables())
        super().start(users)

    def tables(self) -> str:
        return run(*self.enter, "cat", f"/usr/share/ejabberd/sql/{self.schema}")

    def dump(self, file: Path) -> None:
        self.database.client("pg_dump", *self.dump_options, f"--file={file}")

    def stop_and_export(self) -> list[str | Path]:
        self.stop()
        arguments = self.export()
        self.database.stop()
        return arguments


class PostgresHosts(Postgres):
    """The schema with `server_host`, dumped with INSERT and gzip."""

    schema = "pg.new.sql"
    dump_options = ("--rows-per-insert=10", "--compress=1")

    def settings(self) -> dict[str, Any]:
        return super().settings() | {"new_sql_schema": True, "auth_scram_hash": "sha256"}


class Sqlite(Mnesia):
    """Dumped with `sqlite3 .dump`."""

    def settings(self) -> dict[str, Any]:
        return super().settings() | {
            "auth_method": "sql",
            "default_db": "sql",
            "sql_type": "sqlite",
            "sql_database": f"{self.directory}/ejabberd.db",
            "sql_query_timeout": 60,
        }

    def dump(self, file: Path) -> None:
        run("sqlite3", self.directory / "ejabberd.db", ".timeout 60000", f".output {file}", ".dump")

    def stop_and_export(self) -> list[str | Path]:
        return Source.stop_and_export(self)


class Mariadb(Mnesia):
    """With `compress_xml`, dumped with `mariadb-dump`."""

    client = ("--no-defaults", "--host=127.0.0.1", "--default-character-set=utf8mb4")

    def settings(self) -> dict[str, Any]:
        settings = super().settings()
        settings["modules"]["mod_mam"]["compress_xml"] = True
        return settings | {
            "auth_method": "sql",
            "default_db": "sql",
            "sql_type": "mysql",
            "sql_server": "127.0.0.1",
            "sql_database": "ejabberd",
            "sql_pool_size": 2,
            "sql_query_timeout": 60,
        }

    def start(self, users: list[str]) -> None:
        self.database = Server(self.directory.with_name("mariadb"), self.domain)
        places = [f"--datadir={self.database.directory}", f"--socket={self.database.directory}/socket"]
        self.database.spawn(
            "mariadbd", "--no-defaults", "--user=root", "--skip-grant-tables", "--bind-address=127.0.0.1", *places
        )
        self.database.wait_for_port("127.0.0.1", 3306)
        tables = run(*self.enter, "cat", "/usr/share/ejabberd/sql/mysql.sql")
        run("mariadb", *self.client, said=f"CREATE DATABASE ejabberd; USE ejabberd;\n{tables}")
        super().start(users)

    def dump(self, file: Path) -> None:
        run("mariadb-dump", *self.client, "--single-transaction", "--hex-blob", f"--result-file={file}", "ejabberd")

    def stop_and_export(self) -> list[str | Path]:
        arguments = Source.stop_and_export(self)
        self.database.stop()
        return arguments
