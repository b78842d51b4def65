"""The shared libraries that a program needs in an image."""

import re
import subprocess
from pathlib import Path


def libraries_of(program: Path) -> dict[Path, str]:
    """Each library on this machine, with its place in the image. A script or a static binary has none."""
    listed = subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout
    libraries = [Path(path) for path in re.findall(r"(/\S+) \(0x", listed)]
    # An image has no ld.so.cache, so the loader would not find a library from another directory, such as a newer GCC's.
    return {path: str(path) if str(path).startswith(("/lib", "/usr/lib")) else f"/usr/lib/{path.name}" for path in libraries}
