"""Checks the packages that were built around a binary: `contents.py DIRECTORY BINARY [ARCHITECTURE]`."""

import hashlib
import json
import platform
import re
import sys
import tempfile
from pathlib import Path

from steps import run, step

MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
CONFIG = "/etc/eider/eider.toml"
UNIT = "/usr/lib/systemd/system/eider.service"
MAN = "/usr/share/man/man1"
LICENCES = "/usr/share/doc/eider/copyright"
SBOM = "/usr/share/eider/sbom.cdx.json"
# Every file but the man pages and the completions for zsh, with its mode.
FILES = {
    CONFIG: "-rw-r-----",
    UNIT: "-rw-r--r--",
    "/usr/bin/eider": "-rwxr-xr-x",
    "/usr/share/bash-completion/completions/eider": "-rw-r--r--",
    "/usr/share/fish/vendor_completions.d/eider.fish": "-rw-r--r--",
    "/usr/libexec/eider/may-restart": "-rwxr-xr-x",
    LICENCES: "-rw-r--r--",
    SBOM: "-rw-r--r--",
}


def check_files(modes: dict[str, str], zsh: str) -> None:
    """`modes` has the mode of each path of a package, and `zsh` is its directory for completions."""
    assert modes["/etc/eider"] == "drwxr-x---", modes["/etc/eider"]
    files = {path: mode for path, mode in modes.items() if not mode.startswith("d")}
    pages = {path for path in files if path.startswith(MAN)}
    assert {f"{MAN}/{page}.1.gz" for page in ("eider", "eider-init", "eider-user-add")} <= pages, pages
    expected = FILES | dict.fromkeys([*pages, f"/usr/share/zsh/{zsh}/_eider"], "-rw-r--r--")
    assert files == expected, set(files.items()) ^ set(expected.items())


def check_notices(licences: str, sbom: str) -> None:
    components = json.loads(sbom)["components"]
    versions = {component["name"]: component.get("version") for component in components}
    for name in ("tokio", "sqlite", "aws-lc", "preact", "@xmpp/xml", "converse.js", "glibc", "rust-std"):
        assert re.match(r"\d+\.\d+", versions[name]), name
    assert "strophe.js" in versions
    crates = {component["name"] for component in components if component["purl"].startswith("pkg:cargo/")}
    missing = {*crates, "eider", "converse.js", "glibc", "libgcc", "rust-std"} - set(re.findall(r"Applies to: (\S+)", licences))
    assert not missing, f"no licence text for {missing}"
    for text in ("Tokio Contributors", "GNU LESSER GENERAL PUBLIC LICENSE", "Mozilla Public License", "JC Brand", "Jason Miller"):
        assert text in licences, text


def check_deb(deb: Path, binary: Path, architecture: str) -> None:
    assert run("dpkg-deb", "--field", deb, "Architecture") == f"{architecture}\n"
    assert run("dpkg-deb", "--info", deb, "conffiles") == f"{CONFIG}\n"
    entries = [line.split() for line in run("dpkg-deb", "--contents", deb).splitlines()]
    assert {entry[1] for entry in entries} == {"root/root"}
    check_files({entry[-1].removeprefix(".").rstrip("/"): entry[0] for entry in entries}, "vendor-completions")
    with tempfile.TemporaryDirectory() as root:
        run("dpkg-deb", "--extract", deb, root)
        run("cmp", binary, f"{root}/usr/bin/eider")
        check_notices(Path(root + LICENCES).read_text(), Path(root + SBOM).read_text())
        assert f"ExecStart=/usr/bin/eider --config {CONFIG} serve" in Path(root + UNIT).read_text()
        if MACHINES[architecture] == platform.machine():
            run(binary, "--config", root + CONFIG, "config", "check", "--no-files")


def check_rpm(rpm: Path, binary: Path, architecture: str) -> None:
    with tempfile.TemporaryDirectory() as database:

        def query(fields: str) -> str:
            return run("rpm", "--dbpath", database, "--query", "--package", "--queryformat", fields, rpm)

        assert run("rpm", "--dbpath", database, "-K", rpm).endswith("digests OK\n")
        assert query("%{ARCH}") == MACHINES[architecture]
        fields = "[%{FILENAMES} %{FILEMODES:perms} %{FILEUSERNAME}:%{FILEGROUPNAME} -%{FILEFLAGS:fflags} -%{FILEDIGESTS}\n]"
        entries = {path: rest for path, *rest in map(str.split, query(fields).splitlines())}
    check_files({path: mode for path, (mode, *_) in entries.items()}, "site-functions")
    for path, (_, owner, *_) in entries.items():
        assert owner == ("root:eider" if path.startswith("/etc/") else "root:root"), f"{path} belongs to {owner}"
    assert entries[CONFIG][2] == "-cn", "an upgrade would replace the configuration"
    assert entries["/usr/bin/eider"][3] == "-" + hashlib.sha256(binary.read_bytes()).hexdigest()


def main(directory: Path, binary: Path, architecture: str) -> None:
    [deb] = directory.glob(f"eider_*_{architecture}.deb")
    [rpm] = directory.glob(f"eider-*.{MACHINES[architecture]}.rpm")
    with step(f"{deb.name} has the right files"):
        check_deb(deb, binary, architecture)
    with step(f"{rpm.name} passes rpm -K, and has the right files"):
        check_rpm(rpm, binary, architecture)


if __name__ == "__main__":
    native = {machine: name for name, machine in MACHINES.items()}[platform.machine()]
    main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3] if sys.argv[3:] else native)
