"""The options of the server in the chart's schema, taken from docs/options.md, so that a wrong one is refused before
anything is installed. Without an argument it writes helm/values.schema.json, with `check` it says whether that is current."""

import json
import re
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
SCHEMA = ROOT / "helm/values.schema.json"
ROW = re.compile(r"\| `(?P<key>\w+)` \| (?P<type>(?:[^|\\]|\\\|)+) \|")
OLD_NAME = re.compile(r"Old name: `(\w+)`")

Schema = dict[str, Any]


def value_schema(words: str) -> Schema:
    """What the reference's words for a type allow."""
    if words.startswith("list of "):
        return {"type": "array", "items": value_schema(words.removeprefix("list of "))}
    if words.startswith("table of "):
        return {"type": "object", "additionalProperties": value_schema(words.removeprefix("table of "))}
    if words.startswith('"'):
        return {"enum": re.findall(r'"([^"]*)"', words)}
    # Numbers may name their unit: "10 minutes".
    simple = {"number": ["number", "string"], "true | false": "boolean"}
    if words not in simple and words not in ("text", "path", "address or network"):
        sys.exit(f"docs/options.md has a type that {Path(__file__).name} does not know: {words}")
    return {"type": simple.get(words, "string")}


def table() -> Schema:
    return {"type": "object", "additionalProperties": False, "properties": {}}


def section(config: Schema, heading: str) -> Schema:
    """The schema of a new heading's table: `[[hosts]]` is a list of tables."""
    *outer, name = heading.strip("`[]").split(".")
    if name == "Root":
        return config
    at, made = config, table()
    for part in outer:
        at = at["properties"][part]
        at = at.get("items", at)
    at["properties"][name] = {"type": "array", "items": made} if heading.startswith("`[[") else made
    return made


def options() -> tuple[Schema, list[str]]:
    """All options but the secret ones, and the names of these."""
    config, secrets, heading = table(), [], ""
    at = config
    for line in (ROOT / "docs/options.md").read_text().splitlines():
        if line.startswith("## "):
            heading = line.removeprefix("## ")
            at = section(config, heading)
        elif row := ROW.match(line):
            words = row["type"].replace("\\|", "|").strip()
            if words == "secret text":
                secrets.append(f"{heading.strip('`')}.{row['key']}")
            else:
                for name in [row["key"], *OLD_NAME.findall(line)]:
                    at["properties"][name] = value_schema(words)
    return config, secrets


def main() -> None:
    before = SCHEMA.read_text()
    schema = json.loads(before)
    schema["properties"]["config"], schema["properties"]["secrets"]["propertyNames"]["enum"] = options()
    after = json.dumps(schema, indent=1) + "\n"
    if sys.argv[1:] != ["check"]:
        SCHEMA.write_text(after)
    elif after != before:
        sys.exit("helm/values.schema.json does not have the options of docs/options.md: type python3 tests/helm/schema.py")


if __name__ == "__main__":
    main()
