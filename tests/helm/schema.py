"""Derives `config` and the names in `secrets` of helm/values.schema.json from server/options.schema.json, so that a
wrong option is refused before anything is installed. With the argument `check`, it only compares."""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
SCHEMA = ROOT / "helm/values.schema.json"
OPTIONS = ROOT / "server/options.schema.json"
# Keywords that do not affect validation. Without them, the chart does not change when a description does.
ANNOTATIONS = {"$schema", "title", "description", "default", "x-restart"}

Schema = dict[str, Any]


def without_secrets(schema: Schema) -> Schema:
    """The schema without annotations and secret options, which must not end up in a ConfigMap."""
    public = {keyword: value for keyword, value in schema.items() if keyword not in ANNOTATIONS}
    if "properties" in schema:
        options = schema["properties"].items()
        public["properties"] = {name: without_secrets(one) for name, one in options if not one.get("writeOnly")}
    for keyword in ("items", "additionalProperties"):
        if isinstance(schema.get(keyword), dict):
            public[keyword] = without_secrets(schema[keyword])
    return public


def secret_names(schema: Schema, prefix: str = "") -> Iterator[str]:
    """The names of the secret options that are not in a list."""
    for name, option in schema.get("properties", {}).items():
        if option.get("writeOnly"):
            yield prefix + name
        yield from secret_names(option, f"{prefix}{name}.")


def secrets_in_lists(schema: Schema, prefix: str = "") -> Iterator[str]:
    """Patterns for the secret options in lists of sections, which are named after their entry."""
    for section, option in sorted(schema.get("properties", {}).items()):
        for name in sorted(secret_names(option.get("items", {}))):
            yield rf"{prefix}{section}\..+\.{re.escape(name)}"
        yield from secrets_in_lists(option, rf"{prefix}{section}\.")


def main() -> None:
    before = SCHEMA.read_text()
    schema, options = json.loads(before), json.loads(OPTIONS.read_text())
    schema["properties"]["config"] = without_secrets(options)
    pattern = f"^({'|'.join(secrets_in_lists(options))})$"
    names = [{"enum": sorted(secret_names(options))}, {"pattern": pattern}]
    schema["properties"]["secrets"]["propertyNames"] = {"anyOf": names}
    after = json.dumps(schema, indent=1) + "\n"
    if sys.argv[1:] != ["check"]:
        SCHEMA.write_text(after)
    elif after != before:
        sys.exit("helm/values.schema.json differs from server/options.schema.json: run python3 tests/helm/schema.py")


if __name__ == "__main__":
    main()
