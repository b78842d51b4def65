"""A slixmpp client that answers each message, reply, edit, reaction and retraction with one of the same kind.

It reads and writes them only through slixmpp's plugins, and ignores those that name the wrong message.
"""

import asyncio
import sys
from collections import defaultdict
from pathlib import Path

import slixmpp

address, password, port, ca_file, room = sys.argv[1:]
conversations = defaultdict(dict)


def mirror(client, message):
    kind, peer = message["type"], message["from"].bare
    known = conversations[peer]
    reference = message["stanza_id"]["id"] if kind == "groupchat" else message["id"]
    if kind == "groupchat" and message["from"].resource == "mirror":
        known.setdefault("my reference", reference)
        return

    def names(plugin, key):
        return message.get_plugin(plugin, check=True) is not None and message[plugin]["id"] == known.get(key)

    answer = client.make_message(peer, mtype=kind)
    if names("retract", "her reference"):
        client.plugin["xep_0424"].send_retraction(peer, known["my reference"], mtype=kind)
        return
    if names("reactions", "my reference"):
        client.plugin["xep_0444"].set_reactions(answer, known["her reference"], message["reactions"]["values"])
        answer.enable("store")
    elif names("replace", "her id"):
        answer["body"] = message["body"].upper()
        answer["replace"]["id"] = known["my id"]
    elif names("reply", "my reference"):
        answer["body"] = message["reply"].strip_fallback_content().upper()
        answer["reply"]["id"] = reference
        answer["reply"].add_quoted_fallback("quoted 🎉")
    elif message["body"] and not known:
        answer["body"] = message["body"].upper()
        known.update({"her id": message["id"], "her reference": reference, "my id": answer["id"]})
        if kind == "chat":
            known["my reference"] = answer["id"]
    else:
        return
    answer.send()


async def main():
    client = slixmpp.ClientXMPP(address, password)
    client.ca_certs = Path(ca_file)
    client.enable_direct_tls = False
    for number in ("0045", "0308", "0334", "0359", "0424", "0444", "0461"):
        client.register_plugin(f"xep_{number}")
    matcher = slixmpp.xmlstream.matcher.StanzaPath("message")
    client.register_handler(slixmpp.xmlstream.handler.Callback("mirror", matcher, lambda message: mirror(client, message)))
    client.connect("127.0.0.1", int(port))
    await client.wait_until("session_start", 180)
    client.send_presence()
    await client.plugin["xep_0045"].join_muc_wait(slixmpp.JID(room), "mirror", timeout=180)
    await asyncio.Event().wait()


asyncio.run(main())
