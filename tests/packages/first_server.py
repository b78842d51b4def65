"""Types the commands of the manual on a fresh Debian with systemd: installation, first chat, upgrade and removal.

`run` starts this in new namespaces, with a directory that has two releases of the packages in old/ and new/.
"""

import os
import pty
import re
import shutil
import sys
from pathlib import Path

import nameserver
from authority import Authority
from chat import PASSWORD, Chat
from machine import Machine, Place
from steps import ROOT, run, step, until

SERVER_AT, SERVICES_AT = "192.0.2.1", "192.0.2.2"
AUTHORITY = "acme.test"
CONFIG = "/etc/eider/eider.toml"
DROP_INS = "/etc/systemd/system/eider.service.d"
HOOK_WITHOUT_SECRET = '[[hooks]]\nname = "audit"\nurl = "http://127.0.0.1:9/"\nevents = ["account"]'
# The additions to the manual: Pebble takes the place of Let's Encrypt, and the server's address is not a public one.
PEBBLE = f"--set acme.directory_url=https://{AUTHORITY}/dir --set acme.ca_file=/etc/pebble.pem"
RELAY = f"--set calls.public_addresses={SERVER_AT}"
# A pattern for each prompt, and what the administrator types there.
ANSWERS = {
    r"Domain of users.*: $": "example.org",
    r"DNS name of this server.*: $": "",
    r"User name of the administrator: $": "you",
    r"yes or no: $": "yes",
    r"(?i)(password|again).*: $": PASSWORD,
    r"\[default=N\] \? $": "N",
    r"\[Y/n\] $": "y",
}


def block(page: str, heading: str, language: str = "sh") -> str:
    """The first code block in a section of the manual."""
    section = (ROOT / "docs" / page).read_text().split(f"# {heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"^```{language}\n(.*?)\n```$", section, re.DOTALL | re.MULTILINE)[0]


def records(text: str) -> list[list[str]]:
    return [line.split() for line in text.splitlines() if " IN " in line]


class Server:
    """The machine, with a name server and a CA on its network."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.records: list[list[str]] = []
        files = directory / "files"
        (files / "etc/cloud").mkdir(parents=True)
        (files / "etc/cloud/cloud-init.disabled").touch()
        (files / "etc/resolv.conf").write_text(f"nameserver {SERVICES_AT}\n")
        run("mount", "--bind", files / "etc/resolv.conf", "/etc/resolv.conf")
        run("mount", "--mkdir", "-t", "tmpfs", "none", "/run/netns")
        run("mount", "--mkdir", "-t", "cgroup2", "none", directory / "cgroups")
        run("ip", "link", "add", "lan", "address", "02:00:00:00:00:01", "up", "type", "bridge")
        run("ip", "address", "add", f"{SERVICES_AT}/24", "dev", "lan")
        run("ip", "link", "set", "lo", "up")
        nameserver.NameServer(SERVICES_AT, self.find)

        # Pebble's own HTTPS certificate is self-signed.
        certificate, key = files / "etc/pebble.pem", directory / "pebble.key"
        run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=Pebble", "-out", certificate, "-keyout", key,
            "-addext", f"subjectAltName=DNS:{AUTHORITY}", "-addext", "basicConstraints=critical,CA:FALSE")  # fmt: skip
        authority = Authority(directory, SERVICES_AT, AUTHORITY, (certificate, key), SERVICES_AT)
        trusted = directory / "trusted.pem"
        trusted.write_text(authority.public(certificate))
        self.chat = Chat(trusted, "you@example.org", "friend@example.org")

        tools = ROOT / "target/tools"
        trees = f"{files}:{tools}/packages/machine/tree:{tools}/appliance/tree"
        place = Place(trees, directory, directory / "cgroups" / directory.name, "lan", 24, {"SYSTEMD_PAGER": ""})
        self.machine = Machine(place, 1, SERVER_AT, "", "")

    def wait_for_boot(self) -> None:
        command = "systemctl is-active multi-user.target || true"
        until("the machine has booted", lambda: self.machine.first_process and self.output(command) == "active")

    def close(self) -> None:
        self.machine.remove()
        self.machine.place.cgroups.rmdir()

    def find(self, name: str, kind: int) -> list[bytes] | None:
        zone = self.records + records(f"{AUTHORITY}. 60 IN A {SERVICES_AT}")
        known = [(record[3], " ".join(record[4:])) for record in zone if record[0] == f"{name}."]
        wanted = {nameserver.A: ("A", nameserver.address), nameserver.SRV: ("SRV", nameserver.service)}
        label, encode = wanted.get(kind, (None, nameserver.text))
        return [encode(data) for found, data in known if found == label] if known else None

    def upload(self, release: str) -> None:
        """Replaces the packages in root's home directory."""
        self.output("rm -f /root/eider*")
        for package in (self.directory / release).iterdir():
            shutil.copy(package, f"/proc/{self.machine.first_process}/root/root")

    def output(self, command: str) -> str:
        return self.machine.shell("sh", "-c", command).strip()

    def type(self, commands: str) -> str:
        """Runs commands as root on a terminal, answers their prompts, and returns the screen."""
        enter = ["nsenter", f"--target={self.machine.first_process}", "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup"]
        shell = ["env", "-i", "--chdir=/root", "PATH=/usr/sbin:/usr/bin", "TERM=dumb", "bash", "-ec", commands]
        process, terminal = pty.fork()
        if not process:
            os.execvp(enter[0], enter + shell)
        screen, answered = "", 0
        with open(terminal, "r+b", buffering=0) as stream:
            try:
                while chunk := stream.read(65536):
                    screen += chunk.decode(errors="replace")
                    line = screen[answered:].rpartition("\n")[2]
                    if answers := [answer for prompt, answer in ANSWERS.items() if re.search(prompt, line)]:
                        stream.write(f"{answers[0]}\n".encode())
                        answered = len(screen)
            except OSError:  # The other side of the terminal is closed.
                pass
        assert os.waitpid(process, 0)[1] == 0, f"{commands}\n{screen}"
        return screen

    def unit(self, name: str) -> str:
        return self.output(f"systemctl show eider --value --property={name}")

    def kept_through(self, commands: str) -> None:
        """Checks that commands restart the server, and keep its configuration, its certificates and a waiting message."""
        text = f"sent to process {self.unit('MainPID')}"
        self.chat.send(text)
        state = f"cat {CONFIG}; stat -c '%U:%G %a' {CONFIG}; sudo -u eider eider certificate list | awk '{{ print $1, $4 }}'"
        before, invocation = self.output(state), self.unit("InvocationID")
        self.type(commands)
        assert self.unit("ActiveState") == "active" and self.unit("InvocationID") != invocation
        assert self.output(state) == before
        self.chat.receive(text)

    def survives_invalid_file(self, upgrade: str) -> None:
        invocation = self.unit("InvocationID")
        self.output(f"echo '[misspelt]' >>{CONFIG}")
        screen = self.type(upgrade)
        assert "misspelt" in screen and "was not restarted" in screen, screen
        assert (self.unit("ActiveState"), self.unit("InvocationID")) == ("active", invocation)
        self.output(f"sed -i '$d' {CONFIG}")

    def assert_removed(self) -> None:
        assert self.unit("ActiveState") == "inactive" and self.unit("LoadState") == "not-found"
        self.output("test ! -e /usr/bin/eider && test ! -L /etc/systemd/system/multi-user.target.wants/eider.service")
        self.output("test -s /var/lib/eider/eider.sqlite")


def install(server: Server) -> None:
    with step("the .deb installs, and starts nothing"):
        server.upload("old")
        server.type(block("start/first-server.md", "1. Install the package"))
        assert (server.unit("ActiveState"), server.unit("UnitFileState")) == ("inactive", "disabled")
        owners = server.output(f"stat -c '%U:%G %a' /etc/eider {CONFIG} /var/lib/eider").splitlines()
        assert owners == ["root:eider 750", "root:eider 640", "eider:eider 700"], owners
        assert "--password-file" in server.output("man eider-user-add")


def set_up(server: Server) -> None:
    page = "start/first-server.md"
    with step("eider init prints the manual's DNS records and ports"):
        printed = server.type(f"{block(page, '2. Set it up')} {PEBBLE} {RELAY}")
        assert records(printed) == records(block(page, "3. Add DNS records", "text")), printed
        rules = re.findall(r"ufw allow (.*)/(tcp|udp)", block(page, "4. Open the firewall"))
        opened = {protocol.upper(): ports.replace(":", "-").replace(",", ", ") for ports, protocol in rules}
        assert dict(re.findall(r"these (TCP|UDP) ports.*: (.*\d)", printed)) == opened, printed
        server.records = records(printed.replace("SERVER_IP", SERVER_AT))
    with step("the server gets certificates from Pebble"):
        server.type(block(page, "4. Open the firewall"))
        server.type(block(page, "5. Start it"))
        until("three names have one", lambda: server.output("sudo -u eider eider certificate list").count("ACME CA") == 3)
    with step("eider check passes, and two clients chat"):
        printed = server.type(block(page, "6. Add a second account and check the server"))
        assert "TURN" not in printed, printed
        server.chat.send("hello")
        server.chat.receive("hello")


def upgrade_and_remove(server: Server) -> None:
    page = "start/install.md"
    with step("an upgrade of the .deb keeps the data"):
        server.upload("new")
        server.kept_through(block(page, "Debian and Ubuntu"))
        assert server.output("dpkg-query --show eider") == server.output("dpkg-deb --show /root/eider_*.deb")
    with step("an upgrade does not restart into an invalid configuration"):
        server.survives_invalid_file("dpkg --install eider_*.deb")
    with step("an upgrade restarts a server whose file is valid only with the unit's environment"):
        server.type(f"""cp {CONFIG} valid.toml; echo '{HOOK_WITHOUT_SECRET}' >>{CONFIG}
            mkdir {DROP_INS}; printf '[Service]\\nEnvironment=EIDER_HOOKS=[]\\n' >{DROP_INS}/hooks.conf
            systemctl daemon-reload; systemctl restart eider""")
        invocation = server.unit("InvocationID")
        server.type(f"dpkg --install eider_*.deb; cat valid.toml >{CONFIG}; rm -r {DROP_INS}")
        assert server.unit("ActiveState") == "active" and server.unit("InvocationID") != invocation
    with step("a purge keeps the data directory"):
        server.output(f"cp {CONFIG} /root/saved.toml")
        server.type("apt purge eider")
        server.assert_removed()
    with step("the .rpm installs, upgrades and is removed"):
        # Debian's files are not in rpm's database, so it cannot see useradd or the shell.
        server.upload("old")
        server.type(f"rpm --install --nodeps eider-*.rpm; cat saved.toml >{CONFIG}; systemctl enable --now eider")
        server.upload("new")
        server.kept_through("rpm --upgrade --nodeps eider-*.rpm")
        server.survives_invalid_file("rpm --upgrade --replacepkgs --nodeps eider-*.rpm")
        server.type("rpm --erase eider")
        server.assert_removed()


def without_a_package(server: Server) -> None:
    page = "start/install.md"
    with step("the binary is installed by hand"):
        server.output("rm -r /etc/eider /var/lib/eider && userdel eider")
        shutil.copy(server.directory / "eider", f"/proc/{server.machine.first_process}/root/root")
        server.type(block(page, "Without a package"))
    set_up(server)
    with step("the .deb replaces that installation"):
        server.kept_through(block(page, "Switch to the package"))
        assert server.unit("FragmentPath") == "/usr/lib/systemd/system/eider.service"
        assert server.output("readlink -e /etc/systemd/system/multi-user.target.wants/eider.service")


def main() -> None:
    server = Server(Path(sys.argv[1]))
    try:
        with step("Debian boots"):
            server.wait_for_boot()
        install(server)
        set_up(server)
        upgrade_and_remove(server)
        without_a_package(server)
    except Exception:
        print(server.machine.explain())
        raise
    finally:
        server.close()


main()
