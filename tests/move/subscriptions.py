"""An app that logs in with a JWT and uses MUC/Sub must see the same on ejabberd and on Eider, and keep its groups in a move."""

import base64
import hmac
import json
import time
from pathlib import Path
from typing import Any, ClassVar
from xml.etree.ElementTree import Element

import ejabberd
from client import TIMEOUT, Client
from servers import DOMAIN, NEW_ADDRESS, OLD_ADDRESS, ROOMS, WITH_HISTORY, Domain, Eider
from slixmpp.exceptions import IqError
from steps import step

NAMES = ["anna", "bert", "carl"]
SECRET = b"a key for tests, of at least 32 bytes"
SUB = "xmlns='urn:xmpp:mucsub:0'"
NODES = "urn:xmpp:mucsub:nodes:"
# The results of ejabberd and of Eider where they differ. docs/integrate/subscriptions.md lists each.
DIFFERENCES: dict[str, tuple[Any, Any]] = {
    "expired token": ("not-authorized", "credentials-expired"),
    "inner to": (True, False),
    "presence node": (["messages", "presence"], ["messages"]),
}


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def token(user: str, seconds: int = 3600, secret: bytes = SECRET) -> str:
    parts = ({"alg": "HS256", "typ": "JWT"}, {"jid": f"{user}@{DOMAIN}", "exp": int(time.time()) + seconds})
    signed = ".".join(encode(json.dumps(part).encode()) for part in parts)
    return f"{signed}.{encode(hmac.digest(secret, signed.encode(), 'sha256'))}"


class Mnesia(ejabberd.Mnesia):
    def settings(self) -> dict[str, Any]:
        key = self.directory / "key.jwk"
        key.write_text(json.dumps({"kty": "oct", "k": encode(SECRET)}))
        settings = super().settings()
        settings |= {"auth_method": ["jwt", settings.get("auth_method", "internal")], "jwt_key": str(key)}
        settings["modules"]["mod_muc"]["default_room_options"]["allow_subscription"] = True
        return settings


class Postgres(Mnesia, ejabberd.Postgres):
    """It has a table of subscribers, which Mnesia keeps in the options of each room."""


def nodes(parent: Element) -> list[str]:
    return sorted(event.attrib["node"].removeprefix(NODES) for event in parent)


class App(Client):
    # slixmpp logs an error for each client that is freed.
    instances: ClassVar[list[Client]] = []

    def __init__(self, user: str, domain: Domain, room: str, password: str | None = None) -> None:
        super().__init__(user, domain.certificate)
        self.instances.append(self)
        self.room, self.password = room, password or token(user)
        self["feature_mechanisms"].use_mech = "PLAIN"

    async def refusal(self) -> str:
        self.connect(DOMAIN, 5222)
        failure = await self.wait_until("failed_auth", TIMEOUT)
        self.abort()
        return failure["condition"]

    async def result(self, kind: str, payload: str, to: str | None = None) -> Any:
        """The error's condition, or the attributes and nodes of each subscription in the result."""
        try:
            answer = await self.ask(kind, payload, to or self.room)
        except IqError as error:
            return error.condition
        found = answer.findall(".//{*}subscribe") + answer.findall(".//{*}subscription")
        return sorted((one.get("jid", "").replace(self.room, "ROOM"), one.get("nick"), nodes(one)) for one in found)

    async def subscribe(self, attributes: str, wanted: str = "messages") -> Any:
        events = "".join(f"<event node='{NODES}{node}'/>" for node in wanted.split())
        return await self.result("set", f"<subscribe {SUB} {attributes}>{events}</subscribe>")

    async def configure(self, **values: str) -> Any:
        fields = "".join(f"<field var='muc#roomconfig_{k}'><value>{v}</value></field>" for k, v in values.items())
        form = f"<x xmlns='jabber:x:data' type='submit'>{fields}</x>"
        return await self.result("set", f"<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>")

    async def affiliate(self, other: Client, affiliation: str) -> Any:
        item = f"<item jid='{other.bare}' affiliation='{affiliation}'/>"
        return await self.result("set", f"<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>")

    def say(self, text: str) -> None:
        self.send_message(self.room, text, mtype="groupchat")

    async def item(self, node: str, content: str) -> Element:
        """Waits for the item of an event whose content matches a path."""
        path = f"{{*}}event/{{*}}items[@node='{NODES}{node}']/{{*}}item"
        found = await self.expect(lambda s: s["from"] == self.room and s.xml.find(f"{path}/{content}") is not None)
        return found.xml.find(path)

    async def hears(self, text: str) -> tuple[str, str, bool]:
        item = await self.item("messages", f"*/{{*}}body[.='{text}']")
        ids = [one.get("id") for one in item[0].findall("{*}stanza-id") if one.get("by") == self.room]
        return item[0].attrib["from"].removeprefix(self.room), item[0].attrib["type"], ids == [item.get("id")]


async def use(domain: Domain, room: str) -> dict[str, Any]:
    """Returns what the app has seen. In the end, Anna and Bert are subscribed."""
    seen: dict[str, Any] = {}
    wrong = {"expired": token("anna", -3600), "foreign": token("bert"), "forged": token("anna", secret=b"x" * 32)}
    for name, password in wrong.items():
        seen[f"{name} token"] = await App("anna", domain, room, password).refusal()
    anna, bert, carl = (App(name, domain, room) for name in NAMES)
    for app in (anna, bert, carl):
        await app.log_in()
    seen["creation"] = await anna.subscribe("nick='Anna'", "messages subject config affiliations subscribers")
    seen["configuration"] = await anna.configure(persistentroom="1", membersonly="1", whois="anyone")
    await anna.item("config", "*/*/{*}status[@code='104']")
    for address in (ROOMS, room):
        info = await anna.ask("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", address)
        assert info.find("*/*[@var='urn:xmpp:mucsub:0']") is not None, f"{address} does not offer MUC/Sub"
    seen["stranger"] = await bert.subscribe("nick='Bert'")
    seen["list for a stranger"] = await bert.result("get", f"<subscriptions {SUB}/>")
    for app in (bert, carl):
        await anna.affiliate(app, "member")
        await anna.item("affiliations", f"*/*/{{*}}item[@jid='{app.bare}'][@affiliation='member']")
    seen["nick in use"] = await bert.subscribe("nick='Anna'")
    seen["presence node"] = (await bert.subscribe("nick='Bert'", "messages presence"))[0][2]
    seen["subscriber event"] = (await anna.item("subscribers", "{*}subscribe[@nick='Bert']"))[0].attrib
    seen["change"] = await bert.subscribe("nick='Bert'")
    seen["by a member"] = await bert.subscribe(f"nick='Carl' jid='{carl.bare}'")
    seen["by the owner"] = await anna.subscribe(f"nick='Carl' jid='{carl.bare}'")
    seen["subscribers"] = await anna.result("get", f"<subscriptions {SUB}/>")
    seen["own rooms"] = await carl.result("get", f"<subscriptions {SUB}/>", ROOMS)
    bert.say("hello")
    seen["message"] = [await app.hears("hello") for app in (anna, bert, carl)]
    seen["inner to"] = "to" in (await anna.item("messages", "*/{*}body"))[0].attrib
    anna.send_message(room, None, "Plans", mtype="groupchat")
    await anna.item("subject", "*/{*}subject[.='Plans']")
    await bert.log_out()
    anna.say("missed")
    await anna.hears("missed")
    await bert.log_in()
    seen["missed message"] = await bert.hears("missed")
    seen["unsubscribing"] = await carl.result("set", f"<unsubscribe {SUB}/>")
    await anna.item("subscribers", "{*}unsubscribe[@nick='Carl']")
    carl.say("late")
    seen["former subscriber"] = (await carl.expect(lambda stanza: stanza["type"] == "error"))["error"]["condition"]
    await carl["xep_0045"].join_muc_wait(room, "Carl", maxstanzas=0, timeout=TIMEOUT)
    bert.say("mixed")
    seen["occupant"] = (await carl.expect_body("mixed"))["from"].resource
    for app in (anna, bert, carl):
        await app.log_out()
    return seen


async def compare(directory: Path, domain: Domain, binary: Path, sid: bool = False) -> None:
    for storage in (Mnesia, Postgres):
        place = directory / storage.__name__
        await move(storage(place / "old", domain, sid), Eider(place / "eider", domain, binary), domain)


async def move(old: Mnesia, eider: Eider, domain: Domain) -> None:
    config = eider.directory / "eider.toml"
    source = f'{{ kind = "jwt", jwt = {{ keys_file = "{old.directory}/key.jwk", name_claim = "jid" }} }}'
    config.write_text(config.read_text().replace("[tls]", f"rooms.subscriptions = true\nsource = {source}\n[tls]"))
    with step(f"subscriptions: the app uses ejabberd with {type(old).__name__}"):
        domain.point_to(OLD_ADDRESS)
        old.start(NAMES)
        theirs = await use(domain, f"old@{ROOMS}")
    with step("subscriptions: its group works after an import"):
        eider.run("import", *old.stop_and_export()[:3], WITH_HISTORY)
        domain.point_to(NEW_ADDRESS)
        eider.start()
        anna, bert = (App(name, domain, f"old@{ROOMS}") for name in NAMES[:2])
        for app in (anna, bert):
            await app.log_in()
        assert await anna.result("get", f"<subscriptions {SUB}/>") == theirs["subscribers"][:2]
        bert.say("moved")
        for app in (anna, bert):
            assert await app.hears("moved") == ("/Bert", "groupchat", True)
            assert not any("hello" in str(stanza) for stanza in app.received), "imported history was replayed"
            await app.log_out()
    with step("subscriptions: the app sees the same on Eider"):
        ours = await use(domain, f"new@{ROOMS}")
        differences = {name: (theirs[name], ours[name]) for name in theirs if theirs[name] != ours[name]}
        assert differences == DIFFERENCES, differences
    eider.stop()
