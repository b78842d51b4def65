"""Generates a Go client with the manual's command, compiles it, and calls the API with it: go_client.py BINARY OAPI_CODEGEN.

Like run.py, it moves into a network namespace of its own. `tests/install oapi-codegen` downloads the modules beforehand.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.insert(0, str(HERE.parent / "released"))

from surface import Eider, enter_network_namespace

ORIGIN = "http://127.0.0.1:5280"
MANUAL = HERE.parent.parent / "docs/integrate/backend.md"


def main() -> None:
    binary, generator = Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve()
    (command,) = [line for line in MANUAL.read_text().splitlines() if line.startswith("oapi-codegen ")]
    environment = os.environ | {"PATH": f"{generator.parent}:{os.environ['PATH']}", "GOPROXY": "off"}
    enter_network_namespace()
    with tempfile.TemporaryDirectory(prefix="eider-go-") as directory:
        eider = Eider(binary, Path(directory))
        module = shutil.copytree(HERE / "go", eider.directory / "backend")
        (module / "eider").mkdir()
        with eider.serving():
            token = eider.run("token", "add", "app", "--scope", "accounts:read,accounts:write").stdout.strip()
            subprocess.run(["sh", "-c", command], cwd=module, env=environment, check=True)
            subprocess.run(["go", "run", "-buildvcs=false", ".", ORIGIN, token], cwd=module, env=environment, check=True)
    print("the generated Go client works")


if __name__ == "__main__":
    main()
