"""An app with slixmpp-omemo. It sends what each JSON line of its input asks for, and prints a line for each message it reads."""

import asyncio
import io
import json
import logging
import sys
from pathlib import Path

import aiohttp
import slixmpp
from omemo.session_manager import SenderNotFound
from omemo.storage import Just, Nothing, Storage
from slixmpp.plugins.base import register_plugin
from slixmpp_omemo import XEP_0384

address, password, port, ca_file, room, nickname = sys.argv[1:]


class Memory(Storage):
    def __init__(self):
        super().__init__(disable_cache=True)
        self.values = {}

    async def _load(self, key):
        return Just(self.values[key]) if key in self.values else Nothing()

    async def _store(self, key, value):
        self.values[key] = value

    async def _delete(self, key):
        self.values.pop(key, None)


class Omemo(XEP_0384):
    _btbv_enabled = True
    storage = Memory()

    async def _prompt_manual_trust(self, manually_trusted, identifier):
        raise AssertionError(f"asked to trust {manually_trusted}")


def report(**fields):
    print(json.dumps(fields), flush=True)


async def read(client, message):
    if message.get_plugin("carbon_sent", check=True) is not None:
        message = message["carbon_sent"]
    if not client["xep_0384"].is_encrypted(message):
        return
    has_payload = message.xml.find(".//{eu.siacs.conversations.axolotl}payload") is not None
    if not has_payload and message["from"].bare == address != message["to"].bare:
        return
    # Its own answer to a key exchange with another device of this account.
    if not has_payload and message["from"] == client.boundjid:
        return
    try:
        decrypted, device = await client["xep_0384"].decrypt_message(message)
    except SenderNotFound:
        if has_payload:
            raise
        # A browser has introduced itself with an empty message, and has logged out before this app read it.
        return
    text = decrypted["body"]
    if text.startswith("aesgcm:"):
        url, fragment = text.replace("aesgcm:", "https:").split("#")
        async with aiohttp.ClientSession() as http, http.get(url) as response:
            text = client["xep_0454"].decrypt(io.BytesIO(await response.read()), fragment).decode(errors="surrogateescape")
    report(text=text, sender=device.bare_jid)


async def write(client, to, readers, text, is_photo=False):
    if is_photo:
        content = io.BytesIO(text.encode(errors="surrogateescape"))
        text = await client["xep_0454"].upload_file(Path("photo.png"), input_file=content)
    people = {slixmpp.JID(reader) for reader in readers}
    await client["xep_0384"].refresh_device_lists(people | {slixmpp.JID(address)}, force_download=True)
    plain = client.make_message(to, text, mtype="groupchat" if to == room else "chat")
    message, errors = await client["xep_0384"].encrypt_message(plain, people)
    assert not errors, errors
    message.send()


async def main():
    logging.basicConfig(level=logging.ERROR)
    register_plugin(Omemo)
    client = slixmpp.ClientXMPP(address, password)
    client.ca_certs = Path(ca_file)
    client.enable_direct_tls = False
    for number in ("0045", "0280", "0363", "0384", "0454"):
        client.register_plugin(f"xep_{number}")
    tasks = asyncio.Queue()
    matcher = slixmpp.xmlstream.matcher.StanzaPath("message")
    handler = slixmpp.xmlstream.handler.Callback("read", matcher, lambda message: tasks.put_nowait(read(client, message)))
    client.register_handler(handler)
    client.connect("127.0.0.1", int(port))
    await client.wait_until("session_start", 180)
    client.send_presence()
    await client["xep_0280"].enable()
    manager = await client["xep_0384"].get_session_manager()
    await client["xep_0045"].join_muc_wait(slixmpp.JID(room), nickname, timeout=180)
    device, _ = await manager.get_own_device_information()
    report(fingerprint=" ".join(manager.format_identity_key(device.identity_key)))

    async def take_orders():
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.put_nowait(write(client, **json.loads(line)))

    orders = asyncio.create_task(take_orders())
    while not orders.done():
        try:
            await (await tasks.get())
        except Exception as error:  # noqa: BLE001 - The test fails on any.
            report(error=repr(error))


asyncio.run(main())
