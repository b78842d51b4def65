"""Certificates of the services that machines talk to, by an authority of the tests."""

from pathlib import Path

from emulator import REGION
from steps import run

KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "30"]


class Certificates:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.authority, self.key = directory / "authority.pem", directory / "authority.key"
        # The module accepts only a file that has a CA of this name.
        name = f"/O=tests/CN=Amazon RDS {REGION} Root CA RSA2048 G1"
        run("openssl", "req", "-x509", *KEY, "-subj", name, "-addext", "keyUsage=critical,keyCertSign",
            "-out", self.authority, "-keyout", self.key)  # fmt: skip

    def make(self, *names: str) -> tuple[Path, Path]:
        """The files of a certificate for these names and of its key."""
        certificate, key = (self.directory / f"{names[0]}.{kind}" for kind in ("pem", "key"))
        signed: list[str | Path] = ["-CA", self.authority, "-CAkey", self.key, "-out", certificate, "-keyout", key]
        listed = ",".join(f"DNS:{name}" for name in names)
        run("openssl", "req", "-x509", *KEY, "-subj", "/CN=tests", "-addext", f"subjectAltName={listed}",
            "-addext", "basicConstraints=critical,CA:FALSE", *signed)  # fmt: skip
        return certificate, key
