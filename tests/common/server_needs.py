"""The secrets, ports and routes that a deployment must pass to the server, read from its generated schema and its source.

tests/helm/drift.py and tests/terraform compare the deployments with them.
"""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

SERVER = Path(__file__).resolve().parents[2] / "server"
# The name of the entry in each list of sections, such as `hooks`.
ENTRY = "example"
# A new port counts as public until it is listed here.
PRIVATE_PORTS = {"cluster.port", "listeners.component[].port", "listeners.health.port", "listeners.http.port"}
# These crates serve `listeners.http`, which is private.
PRIVATE_CRATES = {"admin", "console"}


def walk(schema: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    for name, option in schema.get("properties", {}).items():
        yield prefix + name, option
        yield from walk(option, f"{prefix}{name}.")
        yield from walk(option.get("items", {}), f"{prefix}{name}[].")


# By keys such as `hooks[].secret`.
OPTIONS = dict(walk(json.loads((SERVER / "options.schema.json").read_text())))
SECRETS = [key for key, option in OPTIONS.items() if option.get("writeOnly")]
CREDENTIALS = [key.replace("[]", f".{ENTRY}") for key in SECRETS]
PORTS = {key: option["default"] for key, option in OPTIONS.items() if re.search("[._]port$", key) and "default" in option}


def nested(options: dict[str, Any]) -> dict[str, Any]:
    """Turns keys into tables. Each list gets one entry."""
    root: dict[str, Any] = {}
    for key, value in options.items():
        *sections, name = key.split(".")
        table = root
        for section in sections:
            table = table.setdefault(section[:-2], [{}])[0] if section.endswith("[]") else table.setdefault(section, {})
        table[name] = value
    return root


def entries() -> dict[str, str]:
    """The options that name an entry in each list that has secrets."""
    return {f"{key.partition('[]')[0]}[].name": ENTRY for key in SECRETS if "[]" in key}


def switches() -> dict[str, bool]:
    """The options that turn on the optional public ports."""
    keys = (f"{key.rpartition('.')[0]}.enabled" for key in PORTS.keys() - PRIVATE_PORTS)
    return {key: True for key in keys if key in OPTIONS}


def public_ports(changed: dict[str, int | None]) -> set[str]:
    """Ports such as `5222/tcp` and `49152-65535/udp`. `changed` has those that a deployment moves, or leaves out with None."""
    assert changed.keys() <= PORTS.keys(), changed
    numbers = {key: port for key, port in (PORTS | changed).items() if port and key not in PRIVATE_PORTS}
    ports = {f"{port}/tcp" for key, port in numbers.items() if not key.endswith("_relay_port")}
    # The schema has the default of one listener, but not the additional default listeners for direct TLS.
    source = (SERVER / "config/src/listeners.rs").read_text().partition("#[cfg(test)]")[0]
    ports |= {f"{port}/tcp" for port in re.findall(r"Listener \{ port: (\d+)", source)}
    if "calls.port" in numbers:
        ports |= {f"{numbers['calls.port']}/udp", f"{numbers['calls.first_relay_port']}-{numbers['calls.last_relay_port']}/udp"}
    return ports


def routes_in(file: Path) -> Iterator[str]:
    def constant(use: re.Match[str]) -> str:
        module, name = use.groups()
        text = (file.with_name(f"{module}.rs") if module else file).read_text()
        value = re.search(rf'const {name}: &str = ("/.*");', text)
        return value[1] if value else use[0]

    before_tests = re.split(r"#\[cfg\(test\)\](?!\nmod \w+;)", file.read_text())[0]
    for item in before_tests.split("\n}\n"):
        if "Router::new()" in item and ".route(" in item:
            body = re.sub(r"(?:(\w+)::)?\b([A-Z][A-Z_]+)\b", constant, item[item.rindex("fn ") :])
            body = re.sub(r'format!\("\{\}(.*?)", "(.*?)"\)', r'"\2\1"', body)
            paths = re.findall('"(/.*?)"', body)
            assert paths, f"cannot read the routes of {file}"
            yield from (re.sub(r"\{+.*?\}+", "x", path) for path in paths)


def public_routes() -> set[str]:
    """A path for each route of the web listeners, with `x` for parameters."""
    files = [file for file in SERVER.glob("*/src/**/*.rs") if file.relative_to(SERVER).parts[0] not in PRIVATE_CRATES]
    return {path for file in files if "tests" not in file.stem for path in routes_in(file)}
