"""Runs commands, and the examples of docs/deploy/containers.md."""

import os
import re
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pexpect

WORK = Path("/work")
CHECKOUT = WORK / "checkout"
PASSWORD = "a password for tests"
TIMEOUT = 300


def run(*command: str | Path, input: str = "", env: dict[str, str] | None = None) -> str:
    """Returns the standard output of a command that must succeed."""
    done = subprocess.run(command, input=input, env=env, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == 0, f"{command} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def succeeds(*command: str) -> bool:
    return subprocess.run(command, capture_output=True, timeout=TIMEOUT, check=False).returncode == 0


def start(*command: str | Path, env: dict[str, str] | None = None) -> subprocess.Popen:
    """Starts a daemon, which logs to /work/NAME.log."""
    with open(WORK / f"{command[0]}.log", "ab") as log:
        return subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.5)


def blocks(heading: str, language: str = "sh", page: str = "deploy/containers.md") -> list[str]:
    """The code blocks in a section of the manual."""
    sections = re.split(r"^#+ (.*)\n", (CHECKOUT / "docs" / page).read_text(), flags=re.MULTILINE)
    text = sections[sections.index(heading) + 1]
    return re.findall(rf"^```{language}\n(.*?)^```$", text, flags=re.MULTILINE | re.DOTALL)


def commands(block: str) -> list[str]:
    return block.replace("\\\n", "").splitlines()


def enter(*lines: str) -> None:
    """Runs each command on a terminal, as a reader of the manual would, and answers its password prompts."""
    for line in lines:
        if line.startswith("cd "):
            os.chdir(line.removeprefix("cd "))
            continue
        shell = pexpect.spawn("bash", ["-c", line], encoding="utf-8", timeout=TIMEOUT)
        output = ""
        while shell.expect([pexpect.EOF, r"(?i)(password|again)[^\n]*: $"]):
            output += shell.before + shell.after
            shell.sendline(PASSWORD)
        assert shell.wait() == 0, f"`{line}` failed:\n{(output + shell.before)[-4000:]}"


def follow(block: str) -> None:
    enter(*commands(block))
