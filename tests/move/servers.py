"""The domain that moves, what every old server must provide, and Eider."""

import shutil
import subprocess
from abc import ABC, abstractmethod
from pathlib import Path

from steps import ROOT, answers, run, until

DOMAIN = "example.org"
ROOMS = f"conference.{DOMAIN}"
PASSWORD = "correct horse battery"
OLD_ADDRESS, NEW_ADDRESS = "127.0.0.2", "127.0.0.3"
# ejabberd's and Prosody's default ports for uploads. Eider takes over both.
WEB_PORTS = (5443, 5281)
# Eider federates here, and no old server's data shows whether that did.
WITH_HISTORY = "--allow-remote-users=with-history"
SID_TREE = ROOT / "target/tools/move/tree"


class Domain:
    """The name that users know, with its certificate. `certificates` holds DOMAIN.crt and DOMAIN.key."""

    def __init__(self, directory: Path) -> None:
        self.certificates, self.hosts = directory / "certificates", directory / "hosts"
        self.certificate, self.key = self.certificates / f"{DOMAIN}.crt", self.certificates / f"{DOMAIN}.key"
        self.certificates.mkdir()
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
            "-subj", f"/CN={DOMAIN}", "-addext", f"subjectAltName=DNS:{DOMAIN},DNS:*.{DOMAIN}",
            "-addext", "basicConstraints=critical,CA:false", "-out", self.certificate, "-keyout", self.key)  # fmt: skip
        self.key.chmod(0o644)
        run("ip", "link", "set", "lo", "up")
        self.point_to(OLD_ADDRESS)
        run("mount", "--bind", self.hosts, "/etc/hosts")

    def point_to(self, address: str) -> None:
        self.hosts.write_text(f"127.0.0.1 localhost\n{address} {DOMAIN} upload.{DOMAIN}\n")


class Server:
    """A process with a directory and a log of its own."""

    def __init__(self, directory: Path, domain: Domain) -> None:
        self.directory, self.domain, self.log = directory, domain, directory / "output.log"
        directory.mkdir(parents=True)

    def spawn(self, *command: str | Path) -> None:
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def wait_for_port(self, address: str, port: int) -> None:
        def is_open() -> bool:
            assert self.process.poll() is None, f"the server has exited:\n{self.log.read_text()}"
            return answers(address, port)

        until(f"{address}:{port} accepts connections", is_open)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(120)


class Source(Server, ABC):
    """The old server. It serves DOMAIN at OLD_ADDRESS on port 5222, with archives, PEP, blocking, uploads and ROOMS.

    `enter` goes before each of its commands: it is empty, or changes into the tree of Debian sid.
    """

    def __init__(self, directory: Path, domain: Domain, sid: bool = False) -> None:
        super().__init__(directory, domain)
        self.enter: list[str | Path] = []
        if sid:
            self.enter = ["chroot", self.mount_sid()]

    def mount_sid(self) -> Path:
        """The suite's files have the same paths inside the tree."""
        root, upper, work = (self.directory.parent / name for name in ("root", "upper", "work"))
        for path in (root, upper, work):
            path.mkdir()
        run("mount", "-t", "overlay", "none", "-o", f"lowerdir={SID_TREE},upperdir={upper},workdir={work}", root)
        for path in (Path("/proc"), Path("/dev"), self.directory, self.domain.certificates):
            inside = root / path.relative_to("/")
            inside.mkdir(parents=True, exist_ok=True)
            run("mount", "--rbind", path, inside)
        shutil.copy(self.domain.hosts, root / "etc/hosts")
        return root

    @abstractmethod
    def start(self, users: list[str]) -> None:
        """Returns when these users can log in with PASSWORD."""

    @abstractmethod
    def export(self) -> list[str | Path]:
        """Exports with the server's own tools, and returns the arguments of `eider import`."""

    def stop_and_export(self) -> list[str | Path]:
        self.stop()
        return self.export()


class Eider(Server):
    def __init__(self, directory: Path, domain: Domain, binary: Path) -> None:
        super().__init__(directory, domain)
        self.command: list[str | Path] = [binary, "--config", directory / "eider.toml"]
        self.database, self.import_log = directory / "data/eider.sqlite", directory / "import.log"
        web = ", ".join(f'{{ address = "{NEW_ADDRESS}", port = {port} }}' for port in WEB_PORTS)
        (directory / "eider.toml").write_text(
            f'data_directory = "{directory}/data"\n[[hosts]]\nname = "{DOMAIN}"\n'
            f'[tls]\ncertificate_directory = "{domain.certificates}"\n'
            f'[listeners]\nc2s = [{{ address = "{NEW_ADDRESS}" }}]\nweb = [{web}]\ns2s = []\ncomponent = []\n'
        )

    def start(self) -> None:
        self.spawn(*self.command, "serve")
        self.wait_for_port(NEW_ADDRESS, 5222)
        until("Eider takes commands", lambda: self.succeeds("status"))

    def succeeds(self, *arguments: str) -> bool:
        return subprocess.run([*self.command, *arguments], check=False, capture_output=True).returncode == 0

    def run(self, *arguments: str | Path) -> str:
        return run(*self.command, *arguments)
