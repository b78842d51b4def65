"""What the story's people use: a browser, and a chat client that can wait for a message."""

import re
import secrets
import ssl
from html import unescape
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, HTTPSHandler, ProxyHandler, Request, build_opener

from client import Client


class Browser:
    def __init__(self, trusted: Path) -> None:
        context = ssl.create_default_context(cafile=trusted)
        self.opener = build_opener(ProxyHandler({}), HTTPCookieProcessor(), HTTPSHandler(context=context))

    def fetch(self, request: Request | str) -> bytes:
        with self.opener.open(request, timeout=60) as response:
            return response.read()

    def submit(self, url: str, **form: str) -> str:
        return self.fetch(Request(url, urlencode(form).encode())).decode()


class Chat(Client):
    def send(self, recipient: str, text: str = "") -> str:
        """Returns the text, which is unique unless it is given, once the server has handled the message."""
        text = text or secrets.token_hex(8)
        message = f"<message to='{recipient}' type='chat'><body>{text}</body></message>"
        self.ask(f"{message}<iq type='get' id='sent' to='{self.domain}'><ping xmlns='urn:xmpp:ping'/></iq>", "sent")
        return text

    def receive(self, text: str) -> None:
        """Goes online, which also delivers the messages that have waited."""
        self.ask("<presence/>", text)

    def join(self, room: str) -> None:
        """The subject comes last in the room's answer."""
        nick = secrets.token_hex(4)
        self.ask(f"<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>", "<subject")

    def upload(self, browser: Browser, content: bytes) -> str:
        """Returns the file's URL."""
        request = f"<request xmlns='urn:xmpp:http:upload:0' filename='a.txt' size='{len(content)}'/>"
        slot = self.ask(f"<iq type='get' id='slot' to='upload.{self.domain}'>{request}</iq>", "</slot>")
        put, get = (unescape(url) for url in re.findall("url=['\"](.*?)['\"]", slot))
        browser.fetch(Request(put, content, method="PUT"))
        return get

    def enable_push(self, service: str, device: str) -> None:
        fields = {"service": service, "device_id": device}
        form = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in fields.items())
        enable = f"<enable xmlns='urn:xmpp:push:0' jid='{self.domain}' node='{device}'>"
        self.ask(f"<iq type='set' id='push'>{enable}<x xmlns='jabber:x:data' type='submit'>{form}</x></enable></iq>", "result")
