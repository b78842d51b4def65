#!/usr/bin/env python3
"""Lists what other programs may rely on in a release, or checks that all of it is still there.

The list has one entry per line: subcommands, flags, exit codes, JSON keys, HTTP routes, API fields, metric names and
finding ids.

    surface.py make BINARY FILE     write the list of BINARY to FILE
    surface.py check BINARY FILE    exit with 1 if BINARY lacks an entry of FILE; new entries are fine

An entry may be missing if the changelog lists it as removed. See README.md.

The server under test listens on its default ports, so this script moves itself into a new network namespace. That needs
root or unprivileged user namespaces.
"""

import argparse
import contextlib
import fcntl
import json
import os
import re
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

CHANGELOG = Path(__file__).resolve().parents[2] / "CHANGELOG.md"
ROOM = "room@conference.localhost"
# Run in this order against one server. A call that is repeated is listed with "(again)".
CALLS = [
    "user add anna@localhost",
    "user add anna@localhost",
    "user list",
    "user show anna@localhost",
    "user show nobody@localhost",
    "user disable anna@localhost",
    "user enable anna@localhost",
    "user passwd anna@localhost",
    "session list",
    f"room create {ROOM} --owner anna@localhost",
    f"room set {ROOM} roomname=Cave",
    "room list",
    f"room show {ROOM}",
    f"room destroy {ROOM}",
    "pubsub list",
    "report list",
    "federation list",
    "component add irc.localhost",
    "component list",
    "component remove irc.localhost",
    "certificate list",
    "status",
    "reload",
    "log",
    "backup b1",
    "backup b1",
    "config check",
    "check",
    "user remove anna@localhost",
]
METRICS = "http://127.0.0.1:5280/metrics"
READY = "http://127.0.0.1:5280/readyz"
OPENAPI = "http://127.0.0.1:5280/api/v1/openapi.json"
ROUTES = [
    METRICS,
    READY,
    "http://127.0.0.1:5280/healthz",
    "https://localhost:5443/",
    "https://localhost:5443/chat",
    "https://localhost:5443/.well-known/host-meta",
    "https://localhost:5443/.well-known/host-meta.json",
]
# For one command or request, and for the server to start or stop. Generous, because the machine may be busy.
TIMEOUT_SECONDS = 120

# From <linux/sockios.h> and <linux/if.h>.
SIOCSIFFLAGS = 0x8914
IFF_UP = 1


def enter_network_namespace() -> None:
    """Moves this process into a new network namespace that has only a loopback interface."""
    user, group = os.geteuid(), os.getegid()
    try:
        os.unshare(os.CLONE_NEWNET if user == 0 else os.CLONE_NEWNET | os.CLONE_NEWUSER)
    except OSError as error:
        sys.exit(f"cannot create a network namespace: {error.strerror}. Run this script as root.")
    if user != 0:
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
        Path("/proc/self/gid_map").write_text(f"{group} {group} 1")
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))


def get(url: str) -> tuple[int, str]:
    """The status and body of a GET request, after redirects. Uses no proxy, and accepts any certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        with opener.open(url, timeout=TIMEOUT_SECONDS) as response:
            return response.status, response.read().decode(errors="replace")
    except urllib.error.HTTPError as error:
        return error.code, ""


class Eider:
    """The binary under test, run in an empty directory and without the caller's environment."""

    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary = binary
        self.directory = directory
        self.environment = {"PATH": os.defpath, "HOME": str(directory), "AWS_EC2_METADATA_DISABLED": "true"}

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs a command, with a password on its standard input."""
        return subprocess.run(
            [self.binary, *arguments],
            cwd=self.directory,
            env=self.environment,
            input="a-long-pass-1\n",
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )

    def is_ready(self) -> bool:
        """Whether the server is ready for both clients and commands."""
        try:
            return get(READY)[0] == 200 and self.run("status").returncode == 0
        except OSError:
            return False

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        """Runs the server with its default configuration. Exits with its log if it does not start, or stops early."""
        log = self.directory / "server.log"
        with log.open("w") as output:
            server = subprocess.Popen(
                [self.binary, "serve"],
                cwd=self.directory,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        try:
            deadline = time.monotonic() + TIMEOUT_SECONDS
            while not self.is_ready():
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"the server did not start (exit code {server.poll()}):\n{log.read_text()}")
                time.sleep(0.1)
            yield
            if server.poll() is not None:
                sys.exit(f"the server stopped early (exit code {server.poll()}):\n{log.read_text()}")
        finally:
            server.kill()
            server.wait()


def commands(eider: Eider, words: list[str]) -> Iterator[str]:
    """The flags and subcommands that `--help` shows for a command, recursively."""
    text = eider.run(*words, "--help").stdout
    for flag in re.findall(r"^\s+(?:-\w, )?(--[a-z-]+)", text, re.MULTILINE):
        yield f"flag {' '.join(words) or '-'} {flag}"
    section = re.search(r"^Commands:\n(.*?)\n\n", text, re.MULTILINE | re.DOTALL)
    for name in re.findall(r"^  ([a-z-]+)", section[1] if section else "", re.MULTILINE):
        if name != "help":
            yield f"command {' '.join([*words, name])}"
            yield from commands(eider, [*words, name])


def json_keys(value: object, path: str = "") -> Iterator[str]:
    """The paths of all keys in a JSON value, for example `.members[].id`."""
    if isinstance(value, dict):
        for key, child in value.items():
            yield f"{path}.{key}"
            yield from json_keys(child, f"{path}.{key}")
    elif isinstance(value, list):
        for child in value:
            yield from json_keys(child, f"{path}[]")


def results(eider: Eider) -> Iterator[str]:
    """The exit codes and JSON keys of CALLS."""
    for number, call in enumerate(CALLS):
        result = eider.run("--json", *call.split())
        name = f"{call} (again)" if call in CALLS[:number] else call
        # The exit code of `check` depends on the machine.
        if call != "check":
            yield f"exit {name}: {result.returncode}"
        for line in result.stdout.splitlines():
            if line.startswith("{"):
                yield from (f"json {name}: {key}" for key in json_keys(json.loads(line)))


def schema_fields(schema: object, named: dict[str, Any], path: str = "") -> Iterator[str]:
    """The paths of all properties in a JSON schema. A schema of `named` is not expanded inside itself."""
    if not isinstance(schema, dict):
        return
    reference = schema.get("$ref", "").rpartition("/")[2]
    if reference in named:
        yield from schema_fields(named[reference], {**named, reference: None}, path)
    for combination in ("allOf", "anyOf", "oneOf"):
        for alternative in schema.get(combination, []):
            yield from schema_fields(alternative, named, path)
    yield from schema_fields(schema.get("items"), named, f"{path}[]")
    for key, child in schema.get("properties", {}).items():
        yield f"{path}.{key}"
        yield from schema_fields(child, named, f"{path}.{key}")


def operation_entries(operation: dict[str, Any], named: dict[str, Any]) -> Iterator[str]:
    """The id and parameters of an API operation, and the fields of its request and its successful responses."""
    yield f"id {operation['operationId']}"
    for parameter in operation.get("parameters", []):
        yield f"parameter {parameter.get('name') or parameter['$ref']}"
    successes = [(status, body) for status, body in operation["responses"].items() if status.startswith("2")]
    for label, body in [("request", operation.get("requestBody", {})), *successes]:
        for media_type in body.get("content", {}).values():
            yield from (f"{label} {field}" for field in schema_fields(media_type.get("schema"), named))


def api_entries() -> Iterator[str]:
    """The entries of the OpenAPI document, if the server has one."""
    document = json.loads(get(OPENAPI)[1] or "{}")
    named = document.get("components", {}).get("schemas", {})
    for route, operations in document.get("paths", {}).items():
        for method, operation in operations.items():
            yield from (f"api {method.upper()} {route} {entry}" for entry in operation_entries(operation, named))


def surface(binary: Path) -> set[str]:
    """All entries of a binary."""
    enter_network_namespace()
    with tempfile.TemporaryDirectory(prefix="eider-surface-") as directory:
        eider = Eider(binary, Path(directory))
        with eider.serving():
            entries = {*commands(eider, []), *results(eider), *api_entries()}
            entries.update(f"route {url} {get(url)[0]}" for url in ROUTES)
            metrics = re.findall(r"^# TYPE (\S+ \S+)", get(METRICS)[1], re.MULTILINE)
            entries.update(f"metric {metric}" for metric in metrics)
            findings = re.findall(r"\((?:error|warning|note), `([a-z0-9-]+)`\)", eider.run("check", "--page").stdout)
            entries.update(f"finding {finding}" for finding in findings)
    return entries


def make(binary: Path, file: Path) -> None:
    entries = surface(binary)
    file.write_text("".join(f"{entry}\n" for entry in sorted(entries)))
    print(f"wrote {len(entries)} entries to {file}")


def removed_names() -> list[str]:
    """The code spans in the first column of the "Removed" tables in the changelog's first section."""
    section = CHANGELOG.read_text().split("\n## ")[1]
    removed = section.partition("\n### Removed\n")[2].partition("\n### ")[0]
    cells = re.findall(r"^\|([^|]*)", removed, re.MULTILINE)
    return [name for cell in cells for name in re.findall(r"`([^`]+)`", cell)]


def check(binary: Path, file: Path) -> None:
    expected = {line for line in file.read_text().splitlines() if line.strip()}
    if not expected:
        sys.exit(f"{file} is empty, so there is nothing to check")
    missing = expected - surface(binary)
    endings = tuple(separator + name for name in removed_names() for separator in " .")
    gone = sorted(entry for entry in missing if not f" {entry}".endswith(endings))
    for entry in gone:
        print(f"gone: {entry}")
    if gone:
        sys.exit(f"{len(gone)} of the {len(expected)} entries of {file} are gone, and the changelog does not list them")
    print(f"of the {len(expected)} entries of {file}, the changelog lists {len(missing)} as removed; the others are present")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mode", choices=["make", "check"])
    parser.add_argument("binary", type=Path, metavar="BINARY")
    parser.add_argument("file", type=Path, metavar="FILE")
    arguments = parser.parse_args()
    action = make if arguments.mode == "make" else check
    try:
        action(arguments.binary.resolve(strict=True), arguments.file)
    except (OSError, subprocess.TimeoutExpired) as error:
        sys.exit(f"{arguments.mode} failed: {error}")


if __name__ == "__main__":
    main()
