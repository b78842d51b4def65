"""Two users of go-sendxmpp, who connect to the published ports and verify the server's certificate."""

import os
import re
import secrets
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from commands import PASSWORD, WORK, run, until

INBOX = WORK / "inbox"


@dataclass
class Chat:
    sender: str
    recipient: str
    ca: Path

    def command(self, account: str) -> list[str]:
        server = account.partition("@")[2]
        return ["env", f"SSL_CERT_FILE={self.ca}", f"HOME={WORK}", "go-sendxmpp", "--suppress-root-warning"] + [
            "--fast-off",
            f"--username={account}",
            f"--password={PASSWORD}",
            f"--jserver={server}:5222",
        ]

    def send(self) -> str:
        """Sends a message, and returns its text."""
        text = secrets.token_hex()
        run(*self.command(self.sender), self.recipient, input=text)
        return text

    def upload(self) -> Path:
        """Uploads a file, and sends its URL."""
        file = WORK / f"{secrets.token_hex()}.bin"
        file.write_bytes(os.urandom(100_000))
        run(*self.command(self.sender), f"--http-upload={file}", self.recipient)
        return file

    @contextmanager
    def listening(self) -> Iterator[None]:
        """The recipient is online within this block."""
        with open(INBOX, "wb") as inbox:
            self.listener = subprocess.Popen([*self.command(self.recipient), "--listen"], stdout=inbox, stderr=inbox)
        try:
            yield
        finally:
            self.listener.kill()
            self.listener.wait()

    def receives(self, pattern: str) -> str:
        def found() -> list[str]:
            assert self.listener.poll() is None, f"the recipient's client exited: {INBOX.read_text()}"
            return re.findall(pattern, INBOX.read_text())

        until(f"{self.recipient} receives {pattern}", found)
        return found()[0]

    def downloads(self, file: Path) -> str:
        """Fetches an uploaded file by the URL that the recipient got. Returns the URL after redirects."""
        url = self.receives(rf"https://\S+/{file.name}")
        with urllib.request.urlopen(url, context=ssl.create_default_context(cafile=self.ca), timeout=60) as response:
            assert response.read() == file.read_bytes(), f"{url} has other content than was uploaded"
            return response.url

    def check(self) -> str:
        """An offline message, a live one and a file arrive. Returns the URL from which the file came."""
        stored = self.send()
        with self.listening():
            self.receives(stored)
            self.receives(self.send())
            return self.downloads(self.upload())
