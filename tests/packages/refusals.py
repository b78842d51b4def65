"""Checks that packaging/release refuses bad input with its cause, and leaves nothing behind, not even in the chart."""

import os
import platform
import shutil
import tarfile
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

with tempfile.TemporaryDirectory() as directory:
    # A copy of the checkout, in which the packages and the image are not built. They would need a static build of the server.
    checkout = Path(directory)
    for name in ("helm", "packaging"):
        shutil.copytree(ROOT / name, checkout / name)
    for name in ("Cargo.toml", "LICENSE"):
        shutil.copy(ROOT / name, checkout)
    statuses = {"packaging/build-packages": 0, "packaging/notices": 0, "docker/pack-image": 0, "broken/python3": 1}
    for name, status in statuses.items():
        (checkout / name).parent.mkdir(exist_ok=True)
        (checkout / name).write_text(f"#!/bin/sh\nexit {status}\n")
        (checkout / name).chmod(0o755)
    run("cc", "-static", "-o", checkout / "static", "-x", "c", "-", said="int main(void) { return 0; }")
    output = checkout / "output/release"
    release = ["SOURCE_DATE_EPOCH=1700000000", checkout / "packaging/release", output, f"{NATIVE}={checkout}/static"]

    with step("the release command refuses an unusable Python before it builds anything"):
        error = run("env", f"PATH={checkout}/broken:{os.environ['PATH']}", *release, fails=True)
        assert "needs Python 3.13" in error and not output.parent.exists(), error
    with step("the packaged chart has the licence, and no hidden files"):
        (checkout / "helm/templates/.DS_Store").write_bytes(b"\0")
        run("env", *release)
        [chart] = output.glob("eider-*.tgz")
        with tarfile.open(chart) as archive:
            names = archive.getnames()
        assert "eider/templates/server.yaml" in names and "eider/templates/.DS_Store" not in names, names
        assert "eider/LICENSE" in names, names
    with step("a tag needs its version and a finished changelog"):
        version = chart.stem.removeprefix("eider-")
        check, changelog = checkout / "packaging/check-tag", checkout / "CHANGELOG.md"
        changelog.write_text(f"## {version} (unreleased)\nnew\n")
        assert "unreleased" in run(check, f"v{version}", fails=True)
        changelog.write_text(f"## {version}\nnew\n## 0.0.1\nold\n")
        assert run(check, f"v{version}") == "new\n"
        assert "needs the tag" in run(check, "v0.0.1", fails=True)
    with step("an incomplete or changed release is not pushed"):
        push = [checkout / "packaging/push", output, "registry.invalid/eider"]
        assert "has no image" in run(*push, fails=True)
        chart.write_text("changed")
        assert "does not match its checksums" in run(*push, fails=True)
