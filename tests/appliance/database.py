"""The database service: PostgreSQL with a standby that has each commit before it is acknowledged."""

import shutil
import subprocess
from pathlib import Path

from steps import run, until

AS_POSTGRES = ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"]
PROGRAMS = max(Path("/usr/lib/postgresql").glob("*/bin"))
USER = "eider"
CONNECTED = f"FROM pg_stat_activity WHERE usename = '{USER}' AND client_addr IS NOT NULL"


class Database:
    """`certificate` are the files of one for the name that the module knows it by, and of its key. It is empty, or starts
    from `snapshot`."""

    def __init__(
        self, directory: Path, addresses: list[str], network: str, certificate: tuple[Path, Path], password: str,
        snapshot: Path | None = None,
    ) -> None:  # fmt: skip
        self.directory, self.address = directory / f"database-{addresses[0]}", addresses[0]
        self.directory.mkdir()
        for file in certificate:
            shutil.copy(file, self.directory)
            shutil.chown(self.directory / file.name, "postgres")
        shutil.chown(self.directory, "postgres")
        self.options = {
            "ssl": "on",
            "ssl_cert_file": str(self.directory / certificate[0].name),
            "ssl_key_file": str(self.directory / certificate[1].name),
            "unix_socket_directories": str(self.directory),
            "wal_level": "replica",
            # What it promises is on two machines, which do not lose power here.
            "fsync": "off",
        }
        primary, standby = self.directory / "primary", self.directory / "standby"
        if snapshot:
            snapshot.rename(primary)
        else:
            run(*AS_POSTGRES, PROGRAMS / "initdb", "--auth-local=trust", f"--username={USER}", "--no-sync", "-D", primary)
            with open(primary / "pg_hba.conf", "a") as rules:
                rules.write(f"hostssl all all {network} scram-sha-256\n")
        self.start(primary, addresses[0], {"synchronous_standby_names": "standby"})
        until("the database runs", lambda: self.answers(addresses[0]))
        creation = [] if snapshot else [f"CREATE DATABASE {USER}"]
        self.sql("SET synchronous_commit = local", f"ALTER USER {USER} PASSWORD '{password}'", *creation)
        origin = f"host={self.directory} user={USER} application_name=standby"
        run(*AS_POSTGRES, PROGRAMS / "pg_basebackup", "-D", standby, "-R", "-c", "fast", "--no-sync", "-d", origin)
        self.start(standby, addresses[1], {"unix_socket_directories": ""})
        synchronous = "SELECT pid FROM pg_stat_replication WHERE sync_state = 'sync'"
        until("the standby has what the database has", lambda: self.sql(synchronous).strip())

    def snapshot(self) -> Path:
        """Copies the running database."""
        copy, origin = self.directory / "snapshot", f"host={self.directory} user={USER}"
        run(*AS_POSTGRES, PROGRAMS / "pg_basebackup", "-D", copy, "-c", "fast", "--no-sync", "-d", origin)
        return copy

    def start(self, data: Path, address: str, more: dict[str, str]) -> None:
        options = [f"-c{name}={value}" for name, value in (self.options | {"listen_addresses": address} | more).items()]
        with open(f"{data}.log", "wb") as log:
            subprocess.Popen([*AS_POSTGRES, PROGRAMS / "postgres", "-D", data, *options], stdout=log, stderr=log)

    def answers(self, address: str) -> bool:
        return subprocess.run([PROGRAMS / "pg_isready", "-q", "-h", address], check=False).returncode == 0

    def sql(self, *statements: str) -> str:
        """What the last of these answers."""
        commands = [f"--command={statement}" for statement in statements]
        address = ["-h", str(self.directory), "-U", USER]
        return run(PROGRAMS / "psql", "-X", "-q", "-t", "-A", *address, *commands, "postgres")

    def address_to_read(self) -> str:
        """For who looks at it beside the service, whose password may change."""
        self.sql("DROP USER IF EXISTS reader", "CREATE USER reader PASSWORD 'reader' IN ROLE pg_read_all_data")
        return f"postgres://reader:reader@{self.address}:5432/{USER}?sslmode=require"

    def change_password(self, password: str) -> None:
        """Who is connected has to come anew."""
        self.sql(f"ALTER USER {USER} PASSWORD '{password}'", f"SELECT pg_terminate_backend(pid) {CONNECTED}")

    def connected(self) -> set[str]:
        """Addresses of the members that have connections."""
        return set(self.sql(f"SELECT DISTINCT host(client_addr) {CONNECTED}").split())
