"""Looks at an image's list of crates: valid by its schema, and complete. `crates.py LIST DEBUG`"""

import json
import re
import sys
from pathlib import Path

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator


def main(file: Path, debug: Path) -> None:
    text = file.read_text()
    error = JsonStrictValidator(SchemaVersion.V1_6).validate_str(text)
    assert error is None, error
    listed = {f"{crate['name']}-{crate.get('version')}" for crate in json.loads(text)["components"]}
    # The folders of their sources.
    linked = {name.decode() for name in re.findall(rb"/registry/src/[^/]+/([^/\0]+)/", debug.read_bytes())}
    assert len(linked) > 100, f"the debug information names {linked}"
    assert linked <= listed, f"not listed: {linked - listed}"
    print(f"ok      {len(listed)} crates are listed, as the schema wants it; {len(linked)} of them have left code in the program")


main(Path(sys.argv[1]), Path(sys.argv[2]))
