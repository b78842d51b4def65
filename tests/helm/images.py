"""Builds container images of one binary and its shared libraries, and loads them into containerd."""

import hashlib
import json
import tarfile
import tempfile
from pathlib import Path

from kubernetes import Object
from libraries import libraries_of
from steps import ROOT, run


def load(name: str, binary: Path, configuration: Object, *others: Path) -> None:
    """Loads an image with `binary` in /usr/bin, under the name of the entry point, and with no programs but `others`."""
    with tempfile.TemporaryDirectory() as temporary:
        directory = Path(temporary)
        run("strip", "-o", directory / "binary", binary)
        with tarfile.open(directory / "layer.tar", "w", dereference=True) as layer:
            layer.add(directory / "binary", f"usr/bin/{Path(configuration['Entrypoint'][0]).name}")
            for other in others:
                layer.add(other, f"usr/bin/{other.name}")
            for library, place in libraries_of(binary).items():
                layer.add(library, place)
        with open(directory / "layer.tar", "rb") as layer:
            digest = hashlib.file_digest(layer, "sha256").hexdigest()
        image = {
            "os": "linux",
            "architecture": run("dpkg", "--print-architecture").strip(),
            "config": configuration,
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
        }
        manifest = [{"Config": "image.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
        (directory / "image.json").write_text(json.dumps(image))
        (directory / "manifest.json").write_text(json.dumps(manifest))
        run("tar", "-cf", directory / "image.tar", "-C", directory, "manifest.json", "image.json", "layer.tar")
        run("ctr", "--namespace=k8s.io", "images", "import", directory / "image.tar")


def load_eider(name: str, binary: Path) -> None:
    """Loads an image with the settings of the real one."""
    load(name, binary, json.loads((ROOT / "nix/image.json").read_text()))


def load_shell() -> str:
    """Loads an image for the chart's `programs`, and returns its name."""
    name = "localhost/shell:tests"
    load(name, Path("/bin/cp"), {"Entrypoint": ["cp"]}, Path("/bin/sh"), Path("/bin/sleep"))
    return name
