"""Checks that packaging/release refuses bad input with its cause, and leaves nothing behind."""

import platform
import tempfile
from pathlib import Path

from steps import ROOT, run, step

NATIVE, OTHER = ("amd64", "arm64") if platform.machine() == "x86_64" else ("arm64", "amd64")

with step("the release command refuses bad input"), tempfile.TemporaryDirectory() as directory:
    output = Path(directory) / "release"
    cases = {
        "already exists": [directory, f"{NATIVE}=/bin/sh"],
        "unknown architecture 'riscv64'": [output, "riscv64"],
        "no such file": [output, f"{NATIVE}={directory}/missing"],
        "not a Linux binary": [output, f"{NATIVE}={ROOT}/LICENSE"],
        f"is for {NATIVE}, not for {OTHER}": [output, f"{OTHER}=/bin/sh"],
        "linked dynamically": [output, f"{NATIVE}=/bin/sh"],
    }
    for cause, arguments in cases.items():
        error = run(ROOT / "packaging/release", *arguments, fails=True)
        assert cause in error, f"expected {cause!r}: {error}"
        assert not list(Path(directory).iterdir())
