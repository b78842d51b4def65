"""Eider as its operator and its users see it, and coturn."""

import json
import re
import subprocess
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from client import Client
from network import Internet, Machine
from steps import answers, run, until

PASSWORD = "correct horse battery"
EXTERNAL_SERVICES = "urn:xmpp:extdisco:2"


@dataclass(frozen=True)
class Service:
    """An entry of the list in XEP-0215."""

    type: str
    host: str
    port: str
    transport: str
    restricted: str = ""
    username: str = ""
    password: str = ""
    expires: str = ""

    @property
    def way(self) -> str:
        """stun, or the transport of TURN: udp, tcp or tls."""
        return {"stun": "stun", "turn": self.transport, "turns": "tls"}[self.type]


class Eider:
    """`calls` are the options of that section, and `more` is additional TOML."""

    def __init__(self, binary: Path, machine: Machine, domain: str, more: str = "", **calls: object) -> None:
        self.machine, self.domain, self.more = machine, domain, more
        self.file, self.ca = machine.directory / "eider.toml", machine.directory / "data/ca.pem"
        self.command = [binary, "--config", self.file]
        self.configure(**calls)
        self.start()

    def configure(self, **calls: object) -> None:
        options = "".join(f"{name} = {json.dumps(value)}\n" for name, value in calls.items())
        self.file.write_text(
            f'data_directory = "{self.ca.parent}"\n[[hosts]]\nname = "{self.domain}"\n{self.more}\n[calls]\n{options}'
        )

    def start(self) -> None:
        self.process = self.machine.start("eider", *self.command, "serve")

    def wait_until_ready(self) -> None:
        def is_ready() -> bool:
            assert self.process.poll() is None, f"Eider on {self.machine.name} has exited"
            try:
                return bool(self.get("readyz"))
            except OSError:
                return False

        until(f"Eider on {self.machine.name} is ready", is_ready, 60)

    def run(self, *arguments: str, said: str | None = None) -> str:
        return run(*self.machine.enter, *self.command, *arguments, said=said)

    def add_account(self, user: str) -> None:
        self.run("user", "add", f"{user}@{self.domain}", said=PASSWORD)

    def reload(self, **calls: object) -> None:
        self.configure(**calls)
        self.run("reload")

    def get(self, path: str) -> str:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with self.machine.entered(), opener.open(f"http://127.0.0.1:5280/{path}", timeout=20) as response:
            return response.read().decode()

    def metric(self, name: str) -> int:
        """A labelled counter is absent until its first event."""
        found = re.search(rf"^{re.escape(name)} (\d+)$", self.get("metrics"), re.MULTILINE)
        assert found or "{" in name, f"there is no metric {name}"
        return int(found[1]) if found else 0

    def findings(self) -> dict[str, str]:
        """The findings of `eider check` about calls: the whole JSON line for each id."""
        command = [*self.machine.enter, *self.command, "--json", "check"]
        done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)
        # 8 stands for errors among the findings, for example about missing DNS records.
        assert done.returncode in (0, 8), done
        lines = {json.loads(line).get("id", ""): line for line in done.stdout.splitlines()}
        return {name: line for name, line in lines.items() if name.startswith("turn-")}

    def services(self, user: str = "anna", address: str = "") -> list[Service]:
        """Logs in, and requests the list."""
        with Client(address or self.machine.address, 5223, f"{user}@{self.domain}", PASSWORD, self.ca) as client:
            request = f"<iq type='get' id='2' to='{self.domain}'><services xmlns='{EXTERNAL_SERVICES}'/></iq>"
            # The end of the answer to the binding may still be unread.
            answer = client.ask(request, "</services></iq>")
        result = ElementTree.fromstring(answer[answer.rindex("<iq") :])
        return [Service(**one.attrib) for one in result.iter(f"{{{EXTERNAL_SERVICES}}}service")]

    def ways(self, user: str = "anna") -> dict[str, Service]:
        """The services of a single server."""
        return {service.way: service for service in self.services(user)}


def single_server(binary: Path, internet: Internet, machine: Machine, **calls: object) -> Eider:
    """A running server with the account anna. Its domain leads to the machine's public addresses, if it has any."""
    server = Eider(binary, machine, f"{machine.name}.example.org", **calls)
    if machine.address6:
        internet.names[server.domain] = [machine.address, machine.address6]
    server.wait_until_ready()
    server.add_account("anna")
    return server


def start_coturn(machine: Machine, secret: str) -> subprocess.Popen[bytes]:
    """Starts it with the options of docs/features/calls.md, and with none of the system's files."""
    certificate, key = machine.directory / "certificate.pem", machine.directory / "key.pem"
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
        "-subj", "/CN=coturn", "-out", certificate, "-keyout", key)  # fmt: skip
    process = machine.start(
        "coturn", "turnserver", "-n", "--use-auth-secret", f"--static-auth-secret={secret}", "--realm=example.org",
        f"--listening-ip={machine.address}", f"--cert={certificate}", f"--pkey={key}", "--no-cli", "--log-file=stdout",
        f"--db={machine.directory}/users", f"--pidfile={machine.directory}/pid",
    )  # fmt: skip
    until("coturn accepts connections", lambda: answers(machine.address, 3478), 30)
    until("coturn listens on UDP", lambda: run(*machine.enter, "ss", "-Hlun", "sport = 3478"), 30)
    return process
