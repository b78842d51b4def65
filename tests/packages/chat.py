"""Sends a message between two accounts with go-sendxmpp, which verifies the server's certificate."""

import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

from steps import run, until

PASSWORD = "correct horse battery"


@dataclass
class Chat:
    """`trusted` is the only CA that clients trust. Without `address`, they find the server through DNS."""

    trusted: Path
    sender: str
    recipient: str
    address: str = ""

    def client(self, account: str) -> list[str]:
        trust = ["env", f"SSL_CERT_FILE={self.trusted}", "SSL_CERT_DIR=/nonexistent"]
        server = ["-j", self.address] if self.address else []
        return [*trust, "go-sendxmpp", "--timeout", "60", "-u", account, "-p", PASSWORD, *server]

    def send(self, text: str) -> None:
        run(*self.client(self.sender), self.recipient, said=text)

    def receive(self, text: str) -> None:
        with tempfile.NamedTemporaryFile() as output:
            listener = subprocess.Popen([*self.client(self.recipient), "-l"], stdout=output)
            try:
                until(f"{self.recipient} receives {text!r}", lambda: text in Path(output.name).read_text(), 60)
            finally:
                listener.terminate()
                listener.wait()
