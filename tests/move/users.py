"""What the users do on the old server, and what they must find after the move."""

import io
import ssl
import urllib.request
from collections import Counter
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element

from client import TIMEOUT, Client
from servers import ROOMS
from slixmpp import JID

NAMES = ["romeo", "juliet", "paris"]
ROOM = f"garden@{ROOMS}"
# Characters that every dump format has to escape in some way.
AWKWARD = "Grüße 🌹 'single' \"double\" back\\slash \\n <&> ]]>;\n\ttab -- end"
AVATAR = b"\x89PNG\r\n\x1a\n" + bytes(range(256))
# An import sends batches of a limited size, so a few long messages give it many.
PADDING = "x" * 8000
FILE = bytes(range(256)) * 40
# The messages that Eider sends to a client that joins a room.
HISTORY = 50
PUBSUB, BOOKMARKS, OMEMO = "http://jabber.org/protocol/pubsub", "urn:xmpp:bookmarks:1", "eu.siacs.conversations.axolotl"
ROOM_OPTIONS = {"roomname": "Capulet's Gärten 🌹", "roomdesc": 'behind the "wall"', "persistentroom": True,
                "membersonly": True, "publicroom": False, "whois": "anyone"}  # fmt: skip


def tree(element: Element) -> Any:
    """An element as a value that can be compared."""
    return [element.tag, dict(element.attrib), (element.text or "").strip(), [tree(child) for child in element]]


async def say(sender: Client, reader: Client, text: str, room: bool = False) -> None:
    sender.send_message(ROOM if room else reader.bare, text, mtype="groupchat" if room else "chat")
    await reader.expect_body(text)


async def items(client: Client, owner: Client, node: str) -> Any:
    result = await client.ask("get", f"<pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub>", owner.bare)
    return {item.get("id"): [tree(child) for child in item] for item in result.iter(f"{{{PUBSUB}}}item")}


async def archive(client: Client, room: str | None = None, page: int = 5) -> list[tuple[str, str, str, str]]:
    """Id, time in seconds, sender and body of each message. Small pages make the server resolve the ids."""
    found = []
    async for message in client["xep_0313"].iterate(jid=room and JID(room), rsm={"max": page}):
        result = message["mam_result"]
        stanza, time = result["forwarded"]["stanza"], result["forwarded"]["delay"]["stamp"]
        if stanza["body"]:
            found.append((result["id"], f"{time:%FT%T}", str(stanza["from"]), stanza["body"]))
    return found


class Users:
    """Romeo and Juliet are contacts and share a room. Paris waits for Juliet's answer to his request."""

    def __init__(self, certificate: Path) -> None:
        self.certificate = certificate
        self.everyone = [Client(name, certificate, omemo=name != "paris") for name in NAMES]
        self.romeo, self.juliet, self.paris = self.everyone

    async def fill(self, bulk: int) -> None:
        """Before the first import. `bulk` is the number of additional messages, both now and in `go_on`."""
        self.bulk, self.page = bulk, 50 if bulk else 5
        for client in self.everyone:
            await client.log_in()
        await self.add_contacts()
        await self.publish()
        await self.open_room()
        romeo, juliet = self.romeo, self.juliet
        self.url = await romeo["xep_0363"].upload_file(
            "a rosé.bin", len(FILE), "application/octet-stream", input_file=io.BytesIO(FILE), timeout=TIMEOUT
        )
        for number, text in enumerate([AWKWARD, self.url, "yes", *(f"line {n}" for n in range(4))]):
            await (say(juliet, romeo, text) if number % 2 else say(romeo, juliet, text))
        await self.add_bulk("early")
        await self.juliet_leaves()
        romeo.send_message(juliet.bare, "read before the move", mtype="chat")
        await romeo.flush()

    async def add_bulk(self, name: str) -> None:
        """Work for an import that is killed: messages, and a quarter as many contacts and room messages."""
        romeo, juliet = self.romeo, self.juliet
        for number in range(self.bulk):
            romeo.received.clear()
            juliet.received.clear()
            text = f"{name} {number} {PADDING}"
            await (say(juliet, romeo, text) if number % 2 else say(romeo, juliet, text))
            if number % 4 == 0:
                await say(romeo, romeo, f"in the room: {text}", room=True)
                await self.set_contact(f"{name}{number}@example.net", f"name='Guest {number}'")

    async def add_contacts(self) -> None:
        romeo, juliet, paris = self.everyone
        for one, other in ((romeo, juliet), (juliet, romeo)):
            one.send_presence(pto=other.bare, ptype="subscribe")
            await other.expect_presence("subscribe", one.bare)
            other.send_presence(pto=one.bare, ptype="subscribed")
            await one.expect_presence("available", other.bare)
        await self.set_contact(juliet.bare, "name='Jülie 🌹'", "<group>Capulets</group><group>It's love</group>")
        await self.set_contact("rosaline@example.net", "name='Rosaline'")
        paris.send_presence(pto=juliet.bare, ptype="subscribe")
        await juliet.expect_presence("subscribe", paris.bare)
        await romeo["xep_0191"].block([JID("tybalt@example.net"), JID("spam.example")], timeout=TIMEOUT)

    async def set_contact(self, jid: str, attributes: str, groups: str = "") -> None:
        await self.romeo.ask(
            "set", f"<query xmlns='jabber:iq:roster'><item jid='{jid}' {attributes}>{groups}</item></query>"
        )

    async def set_name(self, name: str) -> None:
        await self.romeo.ask("set", f"<vCard xmlns='vcard-temp'><FN>{name}</FN><NICKNAME>Rómeo</NICKNAME></vCard>")

    async def publish(self) -> None:
        romeo, avatars = self.romeo, self.juliet["xep_0084"]
        await self.set_name("Romeo")
        await avatars.publish_avatar(AVATAR)
        info = {"id": avatars.generate_id(AVATAR), "type": "image/png", "bytes": str(len(AVATAR))}
        await avatars.publish_avatar_metadata([info])
        await romeo.ask("set", "<query xmlns='jabber:iq:private'><note xmlns='urn:example:notes'>it's ü</note></query>")
        options = {"FORM_TYPE": f"{PUBSUB}#node_config", "pubsub#max_items": "max", "pubsub#access_model": "whitelist"}
        fields = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in options.items())
        form = f"<configure><x xmlns='jabber:x:data' type='submit'>{fields}</x></configure>"
        await romeo.ask("set", f"<pubsub xmlns='{PUBSUB}'><create node='{BOOKMARKS}'/>{form}</pubsub>")
        bookmark = f"<conference xmlns='{BOOKMARKS}' name='Gärten' autojoin='true'><nick>Romeo</nick></conference>"
        for room in (ROOM, "tavern@rooms.example.net"):
            item = f"<publish node='{BOOKMARKS}'><item id='{room}'>{bookmark}</item></publish>"
            await romeo.ask("set", f"<pubsub xmlns='{PUBSUB}'>{item}</pubsub>")
        preferences = "<always/><never><jid>nurse@example.net</jid></never>"
        await romeo.ask("set", f"<prefs xmlns='urn:xmpp:mam:2' default='always'>{preferences}</prefs>")

    async def join(self, client: Client) -> Any:
        return await client["xep_0045"].join_muc_wait(JID(ROOM), client.user.title(), timeout=TIMEOUT)

    async def open_room(self) -> None:
        romeo, juliet, rooms = self.romeo, self.juliet, self.romeo["xep_0045"]
        await self.join(romeo)
        form = romeo["xep_0004"].make_form("submit")
        form.add_field("FORM_TYPE", "hidden", value="http://jabber.org/protocol/muc#roomconfig")
        for name, value in ROOM_OPTIONS.items():
            form.add_field(
                f"muc#roomconfig_{name}", "boolean" if isinstance(value, bool) else "text-single", value=value
            )
        await rooms.set_room_config(ROOM, form)
        await rooms.set_affiliation(ROOM, "member", jid=JID(juliet.bare))
        await rooms.set_affiliation(ROOM, "outcast", jid=JID("tybalt@example.net"))
        await self.join(juliet)
        rooms.set_subject(ROOM, "Tonight's 🌙")
        for number in range(7):
            await say(self.everyone[number % 2], juliet, f"{number} in the room: {AWKWARD}", room=True)

    async def juliet_leaves(self) -> None:
        self.romeo.received.clear()
        await self.juliet.log_out()
        await self.romeo.expect_presence("unavailable", self.juliet.bare)

    async def go_on(self) -> None:
        """Between the two imports."""
        romeo, juliet = self.romeo, self.juliet
        await juliet.log_in()
        await juliet.expect_body("read before the move")
        await self.add_bulk("late")
        await say(juliet, romeo, "after the first import")
        await say(romeo, romeo, "in the room after the first import", room=True)
        await self.set_name("Romeo Montague")
        await self.set_contact("rosaline@example.net", "subscription='remove'")
        await self.set_contact("mercutio@example.net", "name='Mercutio'")
        await self.juliet_leaves()
        romeo.send_message(juliet.bare, "waiting in the clear", mtype="chat")
        await self.send_encrypted(romeo, juliet, "waiting in secret")
        await romeo.flush()
        await juliet.log_in(available=False)

    async def send_encrypted(self, sender: Client, reader: Client, text: str) -> None:
        omemo, readers = sender["xep_0384"], {JID(reader.bare)}
        await omemo.refresh_device_lists(readers, force_download=True)
        message, errors = await omemo.encrypt_message(sender.make_message(reader.bare, text, mtype="chat"), readers)
        assert not errors, errors
        message.send()

    async def read_encrypted(self, reader: Client) -> str:
        omemo = reader["xep_0384"]
        message, _ = await omemo.decrypt_message(await reader.expect_body(omemo.fallback_message))
        return message["body"]

    async def look(self) -> dict[str, Any]:
        """Everything that the users can ask their server for."""
        romeo, juliet, paris = self.everyone
        seen: dict[str, Any] = {}
        for client in self.everyone:
            roster = await client.ask("get", "<query xmlns='jabber:iq:roster'/>")
            seen[f"{client.user}'s contacts"] = {
                item.get("jid"): (item.get("name") or None, item.get("subscription", "none"), item.get("ask"),
                                  sorted(group.text or "" for group in item))
                for item in roster[0]
            }  # fmt: skip
        card = (await juliet.ask("get", "<vCard xmlns='vcard-temp'/>", romeo.bare))[0]
        seen["vCard"] = [card.findtext(f"{{vcard-temp}}{name}") for name in ("FN", "NICKNAME")]
        for node in ("urn:xmpp:avatar:data", "urn:xmpp:avatar:metadata"):
            seen[node] = await items(romeo, juliet, node)
        # Paris is nobody's contact, so these nodes must be open.
        seen["OMEMO devices"] = await items(paris, juliet, f"{OMEMO}.devicelist")
        device, _ = await (await juliet["xep_0384"].get_session_manager()).get_own_device_information()
        seen["OMEMO keys"] = await items(paris, juliet, f"{OMEMO}.bundles:{device.device_id}")
        seen["bookmarks"] = await items(romeo, romeo, BOOKMARKS)
        note = await romeo.ask("get", "<query xmlns='jabber:iq:private'><note xmlns='urn:example:notes'/></query>")
        seen["private XML"] = note[0][0].text
        blocked = await romeo.ask("get", "<blocklist xmlns='urn:xmpp:blocking'/>")
        seen["block list"] = sorted(item.get("jid", "") for item in blocked[0])
        preferences = await romeo.ask("get", "<prefs xmlns='urn:xmpp:mam:2'/>")
        seen["never archived"] = [jid.text for jid in preferences[0].iterfind("{*}never/{*}jid")]
        for client in (romeo, juliet):
            seen[f"{client.user}'s archive"] = await archive(client, page=self.page)
        return seen | await self.look_at_room() | {"upload": self.download()}

    async def look_at_room(self) -> dict[str, Any]:
        rooms = self.romeo["xep_0045"]
        values = (await rooms.get_room_config(ROOM)).get_values()
        seen = {"room options": {name: values[f"muc#roomconfig_{name}"] for name in ROOM_OPTIONS}}
        for affiliation in ("owner", "member", "outcast"):
            seen[f"room {affiliation}s"] = sorted(map(str, await rooms.get_affiliation_list(ROOM, affiliation)))
        return seen | {"room archive": await archive(self.romeo, ROOM, self.page)}

    def download(self) -> bytes:
        secure = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.certificate))
        url = urllib.request.quote(self.url, safe=":/%")
        with urllib.request.build_opener(urllib.request.ProxyHandler({}), secure).open(
            url, timeout=TIMEOUT
        ) as response:
            return response.read()

    async def leave(self) -> dict[str, Any]:
        """Returns what they last saw on the old server."""
        seen = await self.look()
        empty = [name for name, value in seen.items() if not value]
        assert not empty, f"the old server has no {empty}"
        assert seen["upload"] == FILE and seen["room options"] == ROOM_OPTIONS, seen["room options"]
        assert seen["vCard"] == ["Romeo Montague", "Rómeo"], seen["vCard"]
        lengths = [len(seen[name]) for name in ("romeo's archive", "juliet's archive", "room archive")]
        assert lengths == [11 + 2 * self.bulk, 11 + 2 * self.bulk, 8 + self.bulk // 2], lengths
        for client in self.everyone:
            await client.log_out()
        return seen

    async def come_back(self, before: dict[str, Any]) -> None:
        for client in self.everyone:
            await client.log_in(available=False)
        after = await self.look()
        changed = [f"{name}:\n  {before[name]}\n  {after[name]}" for name in before if before[name] != after[name]]
        assert not changed, "the move has changed " + "\n".join(changed).replace(PADDING, "...")
        # Older clients read their bookmarks from private XML.
        old = await self.romeo.ask(
            "get", "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>"
        )
        assert sorted(room.get("jid", "") for room in old[0][0]) == sorted(before["bookmarks"])

    async def receive_what_waits(self, before: dict[str, Any]) -> None:
        romeo, juliet, paris = self.everyone
        for client in self.everyone:
            client.received.clear()
            client.send_presence()
        await romeo.expect_presence("available", juliet.bare)
        await juliet.expect_presence("subscribe", paris.bare)
        assert await self.read_encrypted(juliet) == "waiting in secret"
        # This one is behind everything that has waited.
        await say(romeo, juliet, "welcome")
        messages = [one for one in juliet.received if one.name == "message" and one["body"]]
        bodies = [message["body"] for message in messages]
        assert bodies == ["waiting in the clear", juliet["xep_0384"].fallback_message, "welcome"], bodies
        assert sum(one["type"] == "subscribe" for one in juliet.received) == 1, juliet.received
        ids = [entry[0] for entry in before["juliet's archive"][-2:]]
        assert [message["stanza_id"]["id"] for message in messages[:2]] == ids, (messages, ids)
        await self.send_encrypted(juliet, romeo, "an answer in secret")
        assert await self.read_encrypted(romeo) == "an answer in secret"

    async def meet_again(self, before: dict[str, Any]) -> None:
        _, subject, _, history = await self.join(self.juliet)
        assert subject["subject"] == "Tonight's 🌙", subject
        assert [one["body"] for one in history] == [entry[3] for entry in before["room archive"][-HISTORY:]], history
        await self.join(self.romeo)
        await say(self.romeo, self.juliet, "in the room after the move", room=True)
        for name, now in (
            ("room archive", await archive(self.romeo, ROOM, self.page)),
            ("juliet's archive", await archive(self.juliet, page=self.page)),
        ):
            assert now[: len(before[name])] == before[name] and len(now) > len(before[name]), (name, now)
            assert max(Counter(entry[0] for entry in now).values()) == 1, (name, now)
        for client in self.everyone:
            await client.log_out()
