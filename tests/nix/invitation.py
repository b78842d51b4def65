"""The administrator logs in to the console and invites somebody, who opens the link and chats.

`invitation.py ACCOUNT PASSWORD` runs on the server's machine, both in `machine` and in the VM of nix/vm.nix.
"""

import re
import ssl
import subprocess
import sys
import time
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, HTTPSHandler, ProxyHandler, build_opener

from client import Client

CA = Path("/var/lib/eider/ca.pem")
CONSOLE = "http://127.0.0.1:5280/console"
GUEST_PASSWORD = "the password of a guest"

browser = build_opener(ProxyHandler({}), HTTPCookieProcessor(), HTTPSHandler(context=ssl.create_default_context(cafile=CA)))


def visit(url: str, **form: str) -> str:
    with browser.open(url, urlencode(form).encode() or None, timeout=60) as page:
        return page.read().decode()


def main(administrator: str, password: str) -> None:
    domain = administrator.partition("@")[2]
    # The server creates the first account in the background.
    deadline = time.monotonic() + 60
    while administrator not in subprocess.check_output(["eider", "user", "list"], text=True):
        assert time.monotonic() < deadline, f"{administrator} was not created"
        time.sleep(0.2)

    visit(f"{CONSOLE}/login", account=administrator, password=password)
    link = re.findall(r"https://[\w.:]+/invite/[\w-]+", visit(f"{CONSOLE}/run/invitation-create", host=domain))[0]
    assert "<form" in visit(link)
    visit(link, name="guest", new_password=GUEST_PASSWORD, repeat_password=GUEST_PASSWORD)
    with (
        Client(domain, 5223, administrator, password, CA) as recipient,
        Client(domain, 5223, f"guest@{domain}", GUEST_PASSWORD, CA) as guest,
    ):
        recipient.ask("<presence/>", "<presence")
        guest.connection.sendall(f"<message to='{administrator}' type='chat'><body>Thanks</body></message>".encode())
        recipient.ask("", "<body>Thanks</body>")


main(*sys.argv[1:])
