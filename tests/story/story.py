"""The acceptance story that every deployment runs: `tell(deployment)`.

A harness implements `Deployment`, and has tests/story, tests/common and tests/appliance on its PYTHONPATH. The story
needs openssl and slapd. EIDER_TESTS_STORY can name the steps to run, separated by commas.
"""

import json
import os
import re
import socket
import ssl
import tempfile
import time
import traceback
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from secrets import token_hex
from urllib.request import Request

from deployment import Deployment, LeftOut, Options, Refused, Settings
from services import Backend, Ldap, OldServer
from steps import step, until
from user import Browser, Chat

GUEST_PASSWORD = "the password of a guest"


def retry[Result](action: Callable[[], Result], seconds: float = 120) -> Result:
    """Repeats an action that fails while a certificate is ordered or a server starts, and raises its last error."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return action()
        except OSError:
            if time.monotonic() > deadline:
                raise
        time.sleep(1)


def assert_refused(action: Callable[[], object], reason: str) -> None:
    try:
        action()
    except (ConnectionError, Refused) as error:
        assert reason in str(error), error
    else:
        raise AssertionError(f"not refused; expected: {reason}")


class Story:
    def __init__(self, deployment: Deployment, directory: Path, backend: Backend, ldap: Ldap) -> None:
        self.deployment, self.backend, self.ldap = deployment, backend, ldap
        self.domain = deployment.domain
        self.guest = f"guest@{self.domain}"
        self.old_server = OldServer(directory / "prosody", self.domain)

    def browser(self) -> Browser:
        return Browser(self.deployment.trusted)

    def log_in(self, account: str, password: str) -> Chat:
        return Chat(*self.deployment.xmpp, account, password, self.deployment.trusted)

    def as_administrator(self) -> Chat:
        return retry(lambda: self.log_in(self.deployment.administrator, self.deployment.password))

    def as_guest(self) -> Chat:
        return retry(lambda: self.log_in(self.guest, GUEST_PASSWORD))

    def chat_with(self, sender: Chat) -> str:
        with sender, self.as_administrator() as administrator:
            text = sender.send(self.deployment.administrator)
            administrator.receive(text)
        return text

    def leave_data(self) -> Callable[[], None]:
        """Leaves a waiting message and a file. The result checks that both are still there."""
        with self.as_administrator() as administrator:
            text = administrator.send(self.guest)
            url = administrator.upload(self.browser(), text.encode())

        def check() -> None:
            with self.as_guest() as guest:
                guest.receive(text)
            assert retry(lambda: self.browser().fetch(url)) == text.encode()

        return check

    def settings(self, source: Options, secrets: dict[str, str]) -> Settings:
        """All integrations at once, because a new configuration can replace every machine."""
        backend = self.backend
        program = ["sh", f"{self.deployment.files_directory}/filter.sh"]
        options = {
            "hosts": [{"name": self.domain, "source": source | {"local_accounts": self.local_accounts()}}],
            "hooks": [
                {"name": "crm", "events": ["message"], "url": f"{backend.url}/events"},
                {"name": "words", "filters": ["message"], "on_failure": "refuse", "timeout_ms": 5000, "command": program},
                {"name": "drill", "events": ["login"], "url": f"{backend.url}/drill"},
            ],
            "push": {"services": [{"name": "app", "kind": "webhook", "url": f"{backend.url}/push"}]},
            "alerts": {"for_seconds": {"hook-failing": 0}},
        }
        secrets = secrets | {
            "hooks.crm.secret": backend.secret("/events"),
            "hooks.drill.secret": backend.secret("/events"),
            "push.services.app.key": backend.secret("/push"),
        }
        files = {"filter.sh": Path(__file__).with_name("filter.sh").read_text()}
        return Settings(options, secrets, files | {"ldap.pem": self.ldap.certificate.read_text()})

    def local_accounts(self) -> list[str]:
        return [self.deployment.administrator.partition("@")[0], "guest", OldServer.USER]

    def jwt_settings(self) -> Settings:
        return self.settings({"kind": "jwt"}, {f"hosts.{self.domain}.source.jwt.secret": self.backend.jwt_secret})

    def invitation(self) -> None:
        """the administrator logs in to the console and invites somebody, who opens the link and chats"""
        deployment, browser = self.deployment, self.browser()
        with self.as_administrator(), deployment.admin_url() as url:
            if deployment.logs_in_by_link:
                printed = deployment.eider("console", "--url", url)
                browser.submit(f"{url}/console/login", link=re.findall(r"/console/login\?link=(\S+)", printed)[0])
            else:
                browser.submit(f"{url}/console/login", account=deployment.administrator, password=deployment.password)
            page = browser.submit(f"{url}/console/run/invitation-create", host=self.domain)
        link = re.findall(r"https://[\w.:-]+/invite/[\w-]+", page)[0]
        browser = self.browser()
        assert b"<form" in browser.fetch(link)
        browser.submit(link, name="guest", new_password=GUEST_PASSWORD, repeat_password=GUEST_PASSWORD)
        self.chat_with(self.as_guest())

    def call_api(self, token: str, message: dict[str, str]) -> None:
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        with self.deployment.admin_url() as url:
            self.browser().fetch(Request(f"{url}/api/v1/message-send", json.dumps(message).encode(), headers))

    def api(self) -> None:
        """a backend sends a message through the API"""
        token = self.deployment.eider("token", "add", "backend", "--scope=messages:write").strip()
        message = {"to": self.guest, "body": "Your order has shipped"}
        self.call_api(token, message)
        with self.as_guest() as guest:
            guest.receive(message["body"])

    def second_domain(self) -> None:
        """a second domain gets its certificate"""
        deployment = self.deployment
        deployment.prepare_second_domain()
        deployment.eider("host", "add", deployment.second_domain)
        context = ssl.create_default_context(cafile=deployment.trusted)

        def shake_hands() -> None:
            with socket.create_connection(deployment.xmpp, 10) as connection:
                context.wrap_socket(connection, server_hostname=deployment.second_domain).close()

        retry(shake_hands)

    def old_server_moves_in(self) -> None:
        """an old server is imported: its user logs in, and its file is at the old URL"""
        self.deployment.import_directory(self.old_server.directory)
        self.chat_with(retry(lambda: self.log_in(f"{OldServer.USER}@{self.domain}", OldServer.PASSWORD)))
        assert self.browser().fetch(self.deployment.web_url + OldServer.FILE_PATH) == OldServer.CONTENT

    def declaration(self) -> None:
        """a declared bot, room and token work, a second apply changes nothing, and a change by hand is undone"""
        deployment, eider = self.deployment, self.deployment.eider
        bot, room = f"bot@{self.domain}", f"builds@conference.{self.domain}"
        password, token = token_hex(), token_hex()
        options = {
            "accounts": [{"name": bot}],
            "rooms": [{"name": room, "owners": [bot], "members": [self.guest], "settings": {"roomname": "Nightly builds"}}],
            "tokens": [{"name": "ci", "scopes": ["messages:write"]}],
        }
        settings = Settings(options, {f"accounts.{bot}.password": password, "tokens.ci.secret": token})

        def is_applied() -> bool:
            return not json.loads(eider("--json", "config", "plan"))["changes"]

        def audited() -> list[str]:
            return re.findall(r"(?m)^.*\bconfiguration\b.*$", eider("audit", "--limit=1000"))

        deployment.configure(settings)
        until("the declaration is applied", is_applied)
        with retry(lambda: self.log_in(bot, password)) as owner, self.as_guest() as member:
            owner.join(room)
            member.join(room)
            self.call_api(token, {"to": room, "from": bot, "body": "The build has passed"})
            member.ask("", "The build has passed")

        before = audited()
        deployment.configure(settings)
        eider("reload")
        assert before and len(audited()) == len(before), (before, audited())

        eider("room", "set", room, "roomname=Renamed by hand")
        eider("reload")
        until("the change is undone", lambda: "Nightly builds" in eider("room", "show", room))
        assert len(audited()) > len(before)
        logs = deployment.explain() + eider("audit", "--limit=1000")
        assert password not in logs and token not in logs, "a log has a declared secret"

    def ldap_login(self) -> None:
        """hooks, push and LDAP are configured with their secrets and files, and an LDAP user logs in"""
        ldap = {
            "urls": [self.ldap.url],
            "ca_file": f"{self.deployment.files_directory}/ldap.pem",
            "bind_dn": Ldap.BIND_DN,
            "base": Ldap.BASE,
            "user_filter": "(objectClass=inetOrgPerson)",
        }
        secrets = {f"hosts.{self.domain}.source.ldap.bind_password": Ldap.BIND_PASSWORD}
        self.deployment.configure(self.settings({"kind": "ldap", "ldap": ldap}, secrets))
        account = f"{Ldap.USER}@{self.domain}"
        with retry(lambda: self.log_in(account, Ldap.PASSWORD)):
            assert_refused(lambda: self.log_in(account, "a wrong password"), "not-authorized")

    def alert(self) -> None:
        """an alert reaches the administrator"""
        # The backend refuses the events of the hook `drill`, which this login causes.
        with self.as_administrator() as administrator:
            administrator.connection.settimeout(120)
            administrator.receive("hook-failing")

    def webhook(self) -> None:
        """a webhook receives an event that is signed with its secret"""
        text = self.chat_with(self.as_guest())
        assert self.backend.wait_for("/events", text)["data"]["from"].startswith(self.guest)

    def hook_program(self) -> None:
        """a hook program receives a message and refuses it"""
        with self.as_guest() as guest:
            assert_refused(lambda: guest.send(self.deployment.administrator, "Visit my casino"), "No advertising")

    def push(self) -> None:
        """a message for an offline phone causes a push"""
        with self.as_guest() as guest:
            guest.enable_push("app", "phone-of-the-guest")
        with self.as_administrator() as administrator:
            administrator.send(self.guest)
        assert self.backend.wait_for("/push", "phone-of-the-guest")["account"] == self.guest

    def jwt_login(self) -> None:
        """a JWT user logs in"""
        self.deployment.configure(self.jwt_settings())
        account = f"jan@{self.domain}"
        self.chat_with(retry(lambda: self.log_in(account, self.backend.jwt("jan"))))
        assert_refused(lambda: self.log_in(account, self.backend.jwt("jan", "another secret")), "not-authorized")

    def bad_configuration(self) -> None:
        """a bad configuration is refused, and a connected client stays connected"""
        settings = self.jwt_settings()
        # No schema shows this mistake, so only the server can find it.
        del settings.options["hooks"][1]["on_failure"]
        try:
            with self.as_guest() as guest:
                assert_refused(lambda: self.deployment.configure(settings), "on_failure")
                guest.send(self.deployment.administrator)
        finally:
            self.deployment.configure(self.jwt_settings())

    def backup(self) -> None:
        """a restore brings back the accounts, messages and files of a backup, and nothing later"""
        eider = self.deployment.eider
        check_data = self.leave_data()
        eider("room", "create", f"earlier@conference.{self.domain}", "--owner", self.guest)
        self.deployment.back_up()
        eider("room", "create", f"later@conference.{self.domain}", "--owner", self.guest)
        self.deployment.restore()
        check_data()
        rooms = eider("room", "list")
        assert "earlier@" in rooms and "later@" not in rooms, rooms

    def rotation(self) -> None:
        """the database's password is rotated"""
        check_data = self.leave_data()
        self.deployment.rotate_database_password()
        retry(lambda: self.chat_with(self.as_guest()))
        check_data()

    def upgrade(self) -> None:
        """an upgrade from the last release keeps accounts, messages and files"""
        deployment = self.deployment
        deployment.install_last_release()
        with self.as_administrator():
            deployment.eider("user", "add", self.guest, said=GUEST_PASSWORD)
        check_data, old_version = self.leave_data(), deployment.eider("--version")
        deployment.upgrade()
        check_data()
        assert deployment.eider("--version") != old_version, old_version


STEPS = [
    Story.invitation,
    Story.api,
    Story.second_domain,
    Story.old_server_moves_in,
    Story.declaration,
    Story.ldap_login,
    Story.alert,
    Story.webhook,
    Story.hook_program,
    Story.push,
    Story.jwt_login,
    Story.bad_configuration,
    Story.backup,
    Story.rotation,
    Story.upgrade,
]


def chosen_steps() -> list[Callable[[Story], None]]:
    names = set(os.environ.get("EIDER_TESTS_STORY", "").replace(",", " ").split())
    known = [action.__name__ for action in STEPS]
    assert names <= set(known), f"EIDER_TESTS_STORY has an unknown step; there are: {', '.join(known)}"
    # These use the configuration of that step.
    if names & {"alert", "webhook", "hook_program", "push"}:
        names.add("ldap_login")
    return [action for action in STEPS if not names or action.__name__ in names]


def tell(deployment: Deployment) -> None:
    """Runs the chosen steps, also after one has failed, and then raises `AssertionError` if any did."""
    steps = chosen_steps()
    with step("story: a new service is installed"):
        deployment.install()
    failed = []
    with (
        tempfile.TemporaryDirectory() as directory,
        closing(Backend(deployment.services_at)) as backend,
        closing(Ldap(Path(directory, "ldap"), deployment.services_at)) as ldap,
    ):
        story = Story(deployment, Path(directory), backend, ldap)
        if Story.invitation not in steps:
            with story.as_administrator():
                deployment.eider("user", "add", story.guest, said=GUEST_PASSWORD)
        for action in steps:
            name = f"story: {action.__doc__}"
            try:
                with step(name):
                    action(story)
            except LeftOut as reason:
                print(f"left out: {name} ({reason})", flush=True)
            except Exception:  # noqa: BLE001 - Raised after the last step.
                print(f"FAILED       {name}\n{traceback.format_exc()}{deployment.explain()}", flush=True)
                failed.append(action.__name__)
    assert not failed, f"these steps of the story failed: {', '.join(failed)}"
