"""A user's client: slixmpp with OMEMO. It keeps its keys when it connects again."""

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element, fromstring

import slixmpp
from omemo.storage import Just, Maybe, Nothing, Storage
from servers import DOMAIN, PASSWORD
from slixmpp.plugins.base import register_plugin
from slixmpp_omemo import XEP_0384

TIMEOUT = 120
# It warns whenever a new device announces itself.
logging.getLogger("omemo").setLevel(logging.ERROR)


class Memory(Storage):
    def __init__(self) -> None:
        super().__init__(disable_cache=True)
        self.values: dict[str, Any] = {}

    async def _load(self, key: str) -> Maybe[Any]:
        return Just(self.values[key]) if key in self.values else Nothing()

    async def _store(self, key: str, value: Any) -> None:
        self.values[key] = value

    async def _delete(self, key: str) -> None:
        self.values.pop(key, None)


class Omemo(XEP_0384):
    """Trusts every key that it sees."""

    _btbv_enabled = True
    storage = None

    def plugin_init(self) -> None:
        self.storage = Memory()
        super().plugin_init()

    async def _prompt_manual_trust(self, manually_trusted: object, identifier: str | None) -> None:
        raise AssertionError(f"asked to trust {manually_trusted}")


register_plugin(Omemo)


class Client(slixmpp.ClientXMPP):
    """`received` holds the messages and presences since the last login."""

    def __init__(self, user: str, certificate: Path, omemo: bool = False) -> None:
        super().__init__(f"{user}@{DOMAIN}/phone", PASSWORD)
        self.user, self.bare, self.has_omemo = user, f"{user}@{DOMAIN}", omemo
        for number in (30, 45, 54, 60, 84, 191, 313, 359, 363, *([384] if omemo else [])):
            self.register_plugin(f"xep_{number:04}")
        self.enable_direct_tls, self.ca_certs = False, certificate
        self.auto_authorize, self.auto_subscribe = None, False
        self.received: list[Any] = []
        self.arrived = asyncio.Event()
        self.add_filter("in", self.keep)

    def keep(self, stanza: Any) -> Any:
        if stanza.name in ("message", "presence"):
            self.received.append(stanza)
            self.arrived.set()
        return stanza

    async def expect(self, matches: Callable[[Any], bool]) -> Any:
        async with asyncio.timeout(TIMEOUT):
            while (found := next(filter(matches, self.received), None)) is None:
                self.arrived.clear()
                await self.arrived.wait()
        return found

    async def expect_body(self, text: str) -> Any:
        return await self.expect(lambda stanza: stanza.name == "message" and stanza["body"] == text)

    async def expect_presence(self, kind: str, sender: str) -> Any:
        return await self.expect(lambda s: s.name == "presence" and s["type"] == kind and s["from"].bare == sender)

    async def log_in(self, available: bool = True) -> None:
        """Without presence, a client gets no waiting messages."""
        self.received.clear()
        self.connect(DOMAIN, 5222)
        await self.wait_until("session_start", TIMEOUT)
        await self.get_roster(timeout=TIMEOUT)
        if self.has_omemo:
            await self["xep_0384"].get_session_manager()
        if available:
            self.send_presence()
            await self.expect_presence("available", self.bare)

    async def log_out(self) -> None:
        await self.disconnect(wait=TIMEOUT)

    async def ask(self, kind: str, payload: str, to: str | None = None) -> Element:
        iq = self.make_iq(id=self.new_id(), itype=kind, ito=to)
        iq.append(fromstring(payload))
        return (await iq.send(timeout=TIMEOUT)).xml

    async def flush(self) -> None:
        """Returns when the server has handled everything that was sent before."""
        await self.ask("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", DOMAIN)
