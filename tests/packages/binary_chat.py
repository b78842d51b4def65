"""Runs a binary until it has served a chat: `binary_chat.py [EMULATOR] BINARY`. Needs a network of its own."""

import subprocess
import sys
import tempfile
from pathlib import Path

from chat import PASSWORD, Chat
from steps import answers, run, step, until

with step(f"{Path(sys.argv[-1]).name} serves a chat"), tempfile.TemporaryDirectory() as directory:
    run("ip", "link", "set", "lo", "up")
    data = Path(directory) / "data"
    eider = [*sys.argv[1:], "--data-directory", str(data)]
    server = subprocess.Popen([*eider, "--set", "logging.level=warn", "serve"], cwd=directory)
    until("the server listens", lambda: answers("127.0.0.1", 5222))
    # The port is bound early in the start.
    status = [*eider, "status"]
    until("the server takes commands", lambda: subprocess.run(status, check=False, capture_output=True).returncode == 0)
    chat = Chat(data / "ca.pem", "anna@localhost", "bert@localhost", "localhost:5222")
    for account in (chat.sender, chat.recipient):
        run(*eider, "user", "add", account, said=PASSWORD)
    chat.send("hello")
    chat.receive("hello")
    server.terminate()
    assert server.wait(60) == 0
