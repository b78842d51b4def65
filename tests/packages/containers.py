"""Checks the inputs of docs/deploy/containers.md without a container engine or a compilation: `containers.py EIDER`.

tests/image runs the same things under Docker and Podman.
"""

import json
import os
import platform
import re
import shutil
import sys
import tarfile
import tempfile
import tomllib
from collections.abc import Iterable
from pathlib import Path

from build_inputs import build_inputs, tracked
from steps import ROOT, run, step

WORKSPACE = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]
IMAGE = f"eider:{WORKSPACE['version']}"
MANUAL = (ROOT / "docs/deploy/containers.md").read_text()


def build_context() -> set[str]:
    """The tracked files that .dockerignore admits. The last pattern that matches a file or one of its directories decides."""
    context = everything = tracked()
    for line in (ROOT / ".dockerignore").read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        assert re.fullmatch(r"!?(\*\*/)?(\*?[\w.-]+/)*(\*?[\w.-]+|\*)", line), f"this test cannot match the pattern {line}"
        pattern = re.escape(line.removeprefix("!")).replace(r"\*\*/", "(.*/)?").replace(r"\*", "[^/]*")
        matched = set(filter(re.compile(f"{pattern}(/.*)?").fullmatch, everything))
        context = context | matched if line.startswith("!") else context - matched
    return context


def copy(names: Iterable[str], directory: Path) -> Path:
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(ROOT / name, directory / name, follow_symlinks=False)
    return directory


def run_without_compiling(tree: Path, *command: str) -> None:
    tools = tree.with_suffix(".tools")
    tools.mkdir()
    (tools / "cargo").symlink_to(ROOT / "tests/packages/cargo-without-rustc")
    variables = [f"REAL_CARGO={shutil.which('cargo')}", f"PATH={tools}:{os.environ['PATH']}", f"CARGO_TARGET_DIR={tree}/target"]
    run("env", f"--chdir={tree}", "--unset=EIDER_PROFILE", *variables, *command)


def run_dockerfile(context: Path, image: Path) -> dict[str, bytes]:
    """Runs the first stage, except for `chown`, which needs root. Returns the image's files."""
    dockerfile = (ROOT / "docker/Dockerfile").read_text().replace("\\\n", "")
    [command] = re.findall(r"(?m)^RUN (?:--mount=\S+ +)*(.*)", dockerfile)
    command = re.sub(r"chown \S+", "test -d", command).replace(" /image", f" {image}")
    run_without_compiling(context, *re.findall(r"(?m)^ARG (.*)", dockerfile), "sh", "-c", command)
    return {str(file.relative_to(image)): file.read_bytes() for file in image.rglob("*") if file.is_file()}


def run_build_image(checkout: Path) -> dict[str, bytes]:
    """Returns the files of the image that nix/build-image writes."""
    run_without_compiling(checkout, "nix/build-image")
    with tarfile.open(checkout / f"target/image/{platform.machine()}.tar") as archive:
        [manifest] = json.load(archive.extractfile("manifest.json"))
        assert manifest["RepoTags"] == [IMAGE], manifest
        with tarfile.open(fileobj=archive.extractfile(manifest["Layers"][0])) as layer:
            return {entry.name: layer.extractfile(entry).read() for entry in layer if entry.isfile()}


def check_compose(eider: str, project: Path) -> None:
    """Compose accepts the project, its mounts exist, and Eider accepts its configuration with its environment."""
    described = run("docker-compose", f"--project-directory={project}", "config", "--format=json")
    services = json.loads(described)["services"].values()
    for service in services:
        for volume in service.get("volumes", []):
            assert volume["type"] != "bind" or Path(volume["source"]).exists(), volume

    servers = [service for service in services if service["image"] == IMAGE]
    assert servers, f"{project} does not use {IMAGE}"
    for server in servers:
        mounts = {volume["target"]: volume["source"] for volume in server["volumes"] if volume["type"] == "bind"}
        variables = []
        for name, value in server["environment"].items():
            directory, file = os.path.split(value)
            variables.append(f"{name}={mounts[directory]}/{file}" if directory in mounts else f"{name}={value}")
        run("env", f"--chdir={project}", *variables, eider, "config", "check", "--no-files")


def check_versions() -> None:
    for name in ("docker/Dockerfile", "packaging/Dockerfile"):
        assert f"/rust:{WORKSPACE['rust-version']}-" in (ROOT / name).read_text(), f"{name} has another Rust than Cargo.toml"
    for name in tracked("README.md", "docs/*.md", "docker", "helm"):
        if name.endswith((".md", ".yaml", "Dockerfile")):
            named = set(re.findall(r"eider[:_-](\d+\.\d+\.\d+)", (ROOT / name).read_text()))
            assert named <= {WORKSPACE["version"]}, f"{name} names an image or a file of {named}"


def check_release_in_container(output: Path) -> None:
    """With `echo` as the engine, the script prints its commands."""
    commands = run("env", "CONTAINER_ENGINE=echo", ROOT / "packaging/release-in-container", output)
    [context] = re.findall(r"(?m)^build --tag \S+ (.*)", commands)
    dockerfile = Path(context, "Dockerfile").read_text()
    [directory] = re.findall(r"(?m)^WORKDIR (.*)", dockerfile)
    program, written = json.loads(re.findall(r"(?m)^ENTRYPOINT (.*)", dockerfile)[0])
    assert f"--volume {ROOT}:{directory}:ro" in commands and os.access(ROOT / program, os.X_OK), commands
    assert commands.endswith(f":{written} {output}\n"), commands


def main(eider: str, work: Path) -> None:
    with step("the Docker build context has every file that the compiler and the build scripts read"):
        context = build_context()
        missing = build_inputs() - context
        assert not missing, f".dockerignore leaves out {sorted(missing)}"
    with step("the Dockerfile's commands succeed in that context"):
        files = run_dockerfile(copy(context, work / "context"), work / "image")
    with step("nix/build-image packs the same files from the whole checkout"):
        checkout = copy(tracked(), work / "checkout")
        packed = run_build_image(checkout)
        differing = [name for name in files | packed if files.get(name) != packed.get(name)]
        assert not differing, differing
    with step("the manual's Dockerfile copies files that the image has"):
        copied = re.findall(r"(?m)^COPY --from=eider:\S+ /(\S+)", MANUAL)
        assert copied and set(copied) <= set(files), copied

    with step("Compose and Eider accept docker/single, with the host's network and with published ports"):
        check_compose(eider, checkout / "docker/single")
        (checkout / "docker/single/compose.override.yaml").unlink()
        check_compose(eider, checkout / "docker/single")
    with step("Compose and Eider accept docker/cluster"):
        run(checkout / "docker/cluster/prepare")
        check_compose(eider, checkout / "docker/cluster")

    with step("release-in-container mounts the checkout where its Dockerfile expects it, and copies the release out"):
        check_release_in_container(work / "release")
    with step("the Dockerfiles and the manual name the versions in Cargo.toml"):
        check_versions()


with tempfile.TemporaryDirectory() as scratch:
    main(sys.argv[1], Path(scratch))
