"""Prints the tracked files that compiling the server may read, as JSON. A copy of the source must have them all.

Nothing is compiled, so the list errs on the long side: a build script counts as reading all of a directory that it names.
"""

import json
import os
import re

from steps import ROOT, run

# Files below web/ that only the page's own tools use.
UNREAD = re.compile(r"web/(bundle/.*|watch|package\.json|tsconfig\.json|\.gitignore)")
INCLUDED = re.compile(r'(?:include(?:_str|_bytes)?!\(\s*|#\[path = )"([^"]+)"')
OUTSIDE_THE_CRATE = re.compile(r'"(\.\./[^"{]*)')


def tracked(*paths: str) -> set[str]:
    names = run("git", "-C", ROOT, "ls-files", "-z", "--", *paths).split("\0")[:-1]
    return {name for name in names if (ROOT / name).exists()}


def named_in(file: str, pattern: re.Pattern[str]) -> set[str]:
    """The paths in a source file, which are relative to its directory."""
    paths = pattern.findall((ROOT / file).read_text())
    return {os.path.normpath(os.path.join(os.path.dirname(file), path)) for path in paths}


def build_inputs() -> set[str]:
    crates = tracked("server", "raft-store", ":!*/tests/*", ":!*.md")
    inputs = {"Cargo.lock", "Cargo.toml"} | crates
    for file in crates:
        if file.endswith(".rs"):
            inputs |= named_in(file, INCLUDED)
        if file.endswith("/build.rs"):
            for path in named_in(file, OUTSIDE_THE_CRATE):
                inputs |= {name for name in tracked(path) if not UNREAD.fullmatch(name)}

    untracked = inputs - tracked()
    assert not untracked, f"the build reads files that a clone lacks: {sorted(untracked)}"
    assert any(name.startswith("web/") for name in inputs), "found no build script that embeds the web client"
    return inputs


if __name__ == "__main__":
    print(json.dumps(sorted(build_inputs())))
