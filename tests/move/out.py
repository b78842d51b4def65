"""Moves out of Eider and back in: directly, and by way of Prosody."""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element, parse

from prosody import Files
from servers import DOMAIN, NEW_ADDRESS, OLD_ADDRESS, PASSWORD, WITH_HISTORY, Domain, Eider
from steps import run, step
from users import BOOKMARKS, NAMES, Users, archive, items

INCLUDE = "{http://www.w3.org/2001/XInclude}include"
# The attributes that tell an element from its siblings.
KEYS = ("name", "jid", "node", "id", "var", "mechanism")

# What docs/migrate/export.md says may differ, as patterns of the paths that `facts` yields.
BY_EIDER = [r"/room\[.*/occupant-id", r"/subject/message/@(id|lang)", r"/upload\[.*/@type = application/octet-stream"]
BY_PROSODY = [
    r"^- \S*/(room|upload|last-activity)\b",
    r"^- \S*/user\[juliet\]/whole-vcard",
    r"^- \S*/user\[tybalt\]",
    r"^\+ \S*/user\[tybalt\]",
    r"/account/@created",
    r"^- \S*/scram-credentials\[SCRAM-SHA-(256|512)\]",
    r"^- \S*/offline-messages/",
    r"/forwarded/delay/@stamp",
    r"/user\[\w+\]/presence/@(id|lang)",
    r"^- \S*/(query/storage|items\[storage:bookmarks\]/)",
    r"/configure\[urn:xmpp:bookmarks:1\].*send_last_published_item",
    r"/item\[[^ ]*/@(stamp|publisher)",
]


def facts(element: Element, directory: Path, path: str = "") -> Iterator[str]:
    """Each element, attribute and text of an export, with its path."""
    if element.tag == INCLUDE:
        element = parse(directory / element.attrib["href"]).getroot()
    tag = element.tag.rpartition("}")[2]
    keys = () if tag in ("message", "presence") else KEYS
    key = next((f"[{element.attrib[name]}]" for name in keys if name in element.attrib), "")
    path += f"/{tag}{key}"
    yield f"{path} = {(element.text or '').strip()}"
    yield from (f"{path}/@{name.rpartition('}')[2]} = {value}" for name, value in element.attrib.items())
    for child in element:
        yield from facts(child, directory, path)


def export(eider: Eider) -> Path:
    directory = eider.directory / "export"
    eider.run("export", directory)
    return directory


def compare(before: Path, after: Path, documented: list[str]) -> None:
    """Fails for a difference that is not documented, and for a documented one that does not occur."""
    old, new = (Counter(facts(parse(path / "server-data.xml").getroot(), path)) for path in (before, after))
    changed = [f"- {fact}" for fact in old - new] + [f"+ {fact}" for fact in new - old]
    unexpected = [fact[:260] for fact in changed if not any(re.search(pattern, fact) for pattern in documented)]
    assert not unexpected, "the round trip has changed:\n" + "\n".join(unexpected)
    absent = [pattern for pattern in documented if not any(re.search(pattern, fact) for fact in changed)]
    assert not absent, f"these no longer differ: {absent}"


class Direct(Files):
    """Prosody that serves the files of an export, as the manual describes."""

    profiles = '"vcard"'
    storage = """storage = {
        accounts = "xep0227", roster = "xep0227", vcard = "xep0227", private = "xep0227", pep = "xep0227"
    }"""

    def start_from(self, exported: Path) -> None:
        self.start([])
        run("install", "--owner=prosody", "--mode=600", *exported.glob("*@*.xml"), self.data)
        run("cp", "-R", *exported.glob("internal/*"), self.data)
        run("chown", "-R", "prosody", self.data)


class Migrated(Direct):
    """Prosody with the data that its migrator has taken from an export, as the manual describes."""

    storage = Files.storage

    def start_from(self, exported: Path) -> None:
        super().start_from(exported)
        self.stop()
        stores = '"accounts", "roster", "vcard", "private", "pep-pubsub", "archive-archive"'
        migrator = self.directory / "migrator.cfg.lua"
        migrator.write_text(f"""
            input {{ type = "xep0227"; hosts = {{ ["{DOMAIN}"] = {{ {stores} }} }} }}
            output {{ type = "internal" }}
        """)
        # The migrator reads only from the default directory. The suite has its own mount namespace.
        run("mount", "--bind", self.data, "/var/lib/prosody")
        run("prosody-migrator", "--keep-going", f"--config={migrator}")
        run("umount", "/var/lib/prosody")
        for file in self.data.glob("*.xml"):
            file.unlink()
        self.spawn(*self.command("prosody", "-F"))
        self.wait_for_port(OLD_ADDRESS, 5222)


async def look_at_prosody(users: Users, before: dict[str, Any], migrated: bool) -> None:
    """Without the migrator, Prosody has the PEP nodes but not their items, and no archives."""
    romeo, juliet, paris = users.everyone
    for client in users.everyone:
        await client.log_in(available=False)
    roster = await romeo.ask("get", "<query xmlns='jabber:iq:roster'/>")
    assert {item.get("jid") for item in roster[0]} == set(before["romeo's contacts"])
    blocked = await romeo.ask("get", "<blocklist xmlns='urn:xmpp:blocking'/>")
    assert sorted(item.get("jid", "") for item in blocked[0]) == before["block list"]
    card = (await juliet.ask("get", "<vCard xmlns='vcard-temp'/>", romeo.bare))[0]
    assert [card.findtext(f"{{vcard-temp}}{name}") for name in ("FN", "NICKNAME")] == before["vCard"]
    # Juliet's avatar is for her contacts, and Paris is none.
    card = (await paris.ask("get", "<vCard xmlns='vcard-temp'/>", juliet.bare))[0]
    assert card.find("{vcard-temp}PHOTO") is None, "a stranger gets Juliet's photo"
    note = await romeo.ask("get", "<query xmlns='jabber:iq:private'><note xmlns='urn:example:notes'/></query>")
    assert note[0][0].text == before["private XML"]
    # The module `bookmarks` restores them from private XML.
    assert await items(romeo, romeo, BOOKMARKS) == before["bookmarks"]
    # A node that does not exist would give an error.
    avatars = await items(romeo, juliet, "urn:xmpp:avatar:data")
    assert avatars == (before["urn:xmpp:avatar:data"] if migrated else {})
    assert await archive(juliet) == (before["juliet's archive"] if migrated else [])
    for client in users.everyone:
        await client.log_out()


async def round_trips(directory: Path, domain: Domain, binary: Path) -> None:
    first, second, third = (Eider(directory / name, domain, binary) for name in ("first", "second", "third"))
    domain.point_to(NEW_ADDRESS)
    users = Users(domain.certificate)
    with step("out: clients fill Eider, and it is exported"):
        first.start()
        for name in [*NAMES, "tybalt"]:
            run(*first.command, "user", "add", f"{name}@{DOMAIN}", said=PASSWORD)
        first.run("user", "disable", f"tybalt@{DOMAIN}")
        first.run("user", "set", f"tybalt@{DOMAIN}", "--trust", "new", "--talks-to", "host")
        await users.fill(0)
        await users.go_on()
        before = await users.leave()
        first.stop()
        exported = export(first)
    with step("out: another Eider imports it, and exports the same"):
        second.run("import", exported, WITH_HISTORY)
        compare(exported, export(second), BY_EIDER)
    with step("out: the clients find everything there"):
        second.start()
        await users.come_back(before)
        await users.receive_what_waits(before)
        await users.meet_again(before)
        second.stop()
    direct, prosody = Direct(directory / "direct", domain), Migrated(directory / "prosody", domain)
    with step("out: Prosody serves the files"):
        first.run("export", "--for", "prosody", directory / "for-prosody")
        domain.point_to(OLD_ADDRESS)
        direct.start_from(directory / "for-prosody")
        await look_at_prosody(users, before, migrated=False)
        direct.stop()
    with step("out: Prosody migrates the files, and the clients find what it can hold"):
        prosody.start_from(directory / "for-prosody")
        await look_at_prosody(users, before, migrated=True)
        prosody.stop()
    with step("out: back on Eider, each difference is documented"):
        third.run("import", prosody.data)
        compare(exported, export(third), BY_PROSODY)
