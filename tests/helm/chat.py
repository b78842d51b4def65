"""Two accounts that chat through a Service of the chart."""

import html
import http.client
import re
import socket
import ssl
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from client import Client
from steps import answers, until


@dataclass
class Chat:
    address: str
    xmpp_port: int
    https_port: int
    certificate: Path

    ACCOUNTS = ("anna@example.org", "bert@example.org")
    PASSWORD = "a password for tests"

    def log_in(self, account: str) -> Client:
        until("kube-proxy forwards the port", lambda: answers(self.address, self.xmpp_port))
        return Client(self.address, self.xmpp_port, account, self.PASSWORD, self.certificate)

    def send(self, text: str) -> None:
        """Sends a message from Anna, and waits until Bert has it."""
        anna, bert = self.ACCOUNTS
        with self.log_in(anna) as sender, self.log_in(bert) as recipient:
            recipient.ask("<presence/>", "<presence")
            sender.connection.sendall(f"<message to='{bert}' type='chat'><body>{text}</body></message>".encode())
            recipient.ask("", text)

    def archive(self) -> list[str]:
        """The texts in Bert's archive."""
        with self.log_in(self.ACCOUNTS[1]) as client:
            answer = client.ask("<iq type='set' id='archive'><query xmlns='urn:xmpp:mam:2'/></iq>", "<fin")
        return re.findall("<body>(.*?)</body>", answer)

    def upload(self, content: bytes) -> str:
        """Uploads a file, and returns its URL."""
        request = f"<request xmlns='urn:xmpp:http:upload:0' filename='a.txt' size='{len(content)}'/>"
        with self.log_in(self.ACCOUNTS[0]) as client:
            slot = client.ask(f"<iq type='get' id='slot' to='upload.example.org'>{request}</iq>", "</slot>")
        put, get = map(html.unescape, re.findall("url=['\"](.*?)['\"]", slot))
        assert self.request("PUT", put, content)[0] == 201
        return get

    def request(self, method: str, url: str, content: bytes | None = None) -> tuple[int, bytes]:
        """Sends an HTTPS request to this address, whatever the URL's host, and returns the status and the body."""
        parts = urlsplit(url)
        context = ssl.create_default_context(cafile=self.certificate)
        plain = socket.create_connection((self.address, self.https_port), timeout=20)
        connection = http.client.HTTPConnection(parts.netloc)
        with context.wrap_socket(plain, server_hostname=parts.hostname) as connection.sock:
            connection.request(method, url.removeprefix(f"https://{parts.netloc}"), content)
            response = connection.getresponse()
            return response.status, response.read()
