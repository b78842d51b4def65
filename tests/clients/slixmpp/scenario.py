"""slixmpp: login, roster and subscription, chat, archive, carbons, PEP, a file, resumption; TLS 1.2, a wrong password; rooms."""
import asyncio
import io
import ssl

import aiohttp
import slixmpp
from slixmpp.xmlstream import ET
import bytestreams
import contacts
import encryption
import privacy
import rooms
import search
from client import Client, waiter
from shared import *


async def chat(romeo, juliet, phone):
    romeo.send_message(JULIET, "one", mtype="chat")
    check("chat to juliet", (await juliet.body("one"))["from"] == romeo.boundjid)
    copied = waiter(phone, "carbon_received")
    sent = waiter(phone, "carbon_sent", lambda m: m["carbon_sent"]["body"] == "three")
    juliet.send_message(romeo.boundjid.full, "two", mtype="chat")
    check("chat back", (await romeo.body("two"))["from"] == juliet.boundjid)
    check("carbon received", (await copied)["carbon_received"]["body"] == "two")
    romeo.send_message(JULIET, "three", mtype="chat")
    await juliet.body("three")
    await sent
    check("carbon sent", True)


async def archive(romeo):
    texts = []
    async for message in romeo["xep_0313"].iterate(with_jid=slixmpp.JID(JULIET)):
        texts.append(message["mam_result"]["forwarded"]["stanza"]["body"])
    check("archive holds all in order", texts[-3:] == ["one", "two", "three"], texts)


async def bookmarks(romeo, juliet):
    item = ET.fromstring("<conference xmlns='urn:xmpp:bookmarks:1' name='Balcony'/>")
    options = romeo["xep_0004"].make_form(ftype="submit")
    options.add_field("FORM_TYPE", ftype="hidden", value="http://jabber.org/protocol/pubsub#publish-options")
    for key, value in (("persist_items", "true"), ("access_model", "whitelist"), ("max_items", "max")):
        options.add_field("pubsub#" + key, value=value)
    await romeo["xep_0060"].publish(None, "urn:xmpp:bookmarks:1", id="room@muc.example", payload=item,
                                    options=options)
    items = await romeo["xep_0060"].get_items(None, "urn:xmpp:bookmarks:1")
    check("bookmark kept", [i["id"] for i in items["pubsub"]["items"]] == ["room@muc.example"])
    try:
        await juliet["xep_0060"].get_items(slixmpp.JID(ROMEO), "urn:xmpp:bookmarks:1")
        check("bookmarks are private", False)
    except slixmpp.exceptions.IqError as error:
        check("bookmarks are private", error.condition in ("forbidden", "not-allowed"), error.condition)


async def queries(romeo, juliet):
    info = await romeo["xep_0030"].get_info(jid=HOST)
    features = set(info["disco_info"]["features"])
    check("disco of the server", {"jabber:iq:version", "urn:xmpp:carbons:2"} <= features, features)
    own = await romeo["xep_0030"].get_info(jid=ROMEO)
    check("account is a PEP service", ("pubsub", "pep") in
          {(i[0], i[1]) for i in own["disco_info"]["identities"]})
    check("ping the server", (await romeo["xep_0199"].ping(HOST)) >= 0)
    check("ping the contact", (await romeo["xep_0199"].ping(juliet.boundjid)) >= 0)
    version = await juliet["xep_0092"].get_version(HOST)
    check("server names itself", bool(version["software_version"]["name"]))
    vcard = romeo["xep_0054"].stanza.VCardTemp()
    vcard["FN"] = "Romeo Montague"
    await romeo["xep_0054"].publish_vcard(vcard)
    got = await juliet["xep_0054"].get_vcard(slixmpp.JID(ROMEO))
    check("vCard read by the contact", got["vcard_temp"]["FN"] == "Romeo Montague")


async def blocking(romeo, juliet):
    await romeo["xep_0191"].block(slixmpp.JID(JULIET))
    refused = waiter(juliet, "message_error")
    juliet.send_message(ROMEO, "unheard", mtype="chat")
    check("blocked contact gets an error", (await refused)["error"]["condition"] == "service-unavailable")
    await romeo["xep_0191"].unblock(slixmpp.JID(JULIET))
    juliet.send_message(ROMEO, "heard", mtype="chat")
    await romeo.body("heard")
    check("unblocked contact is heard", True)


async def upload(romeo):
    picture = b"\x89PNG" + bytes(100_000)
    address = await romeo["xep_0363"].upload_file("a picture.png", len(picture), "image/png",
                                                  input_file=io.BytesIO(picture))
    async with aiohttp.ClientSession() as session, session.get(address) as answer:
        check("file uploaded and fetched", await answer.read() == picture, answer.status)


async def resumption(romeo, juliet):
    check("stream management on", romeo["xep_0198"].enabled_in)
    await romeo.interrupted(lambda: juliet.send_message(ROMEO, "while you were away", mtype="chat"))
    check("stream resumed", True)
    await romeo.body("while you were away")
    check("message of the meantime arrives", True)


async def offline(juliet):
    late = Client(ROMEO + "/late")
    await late.login(direct=True)
    check("direct TLS", True)
    await late.disconnect()


async def older_tls():
    """Where it knows no newer TLS than 1.2, slixmpp binds with tls-unique once it sees any -PLUS."""
    late = Client(ROMEO + "/older")
    late.ssl_context.maximum_version = ssl.TLSVersion.TLSv1_2
    await late.login()
    check("TLS 1.2", late.socket.version() == "TLSv1.2" and not late.refused, late.refused)
    await late.disconnect()


async def wrong_password():
    """It tries every mechanism before it says so."""
    stranger = Client(ROMEO + "/stranger")
    stranger.password = "wrong"
    given_up = waiter(stranger, "failed_all_auth")
    stranger.connect(HOST, PORT)
    await given_up
    said = {failure["condition"] for failure in stranger.refused}
    check("a wrong password is called one", said == {"not-authorized"}, said)


async def step(name, coroutine):
    try:
        await asyncio.wait_for(coroutine, 60)
    except BaseException:
        failure(name)


async def main():
    romeo, juliet = Client(ROMEO + "/orchard"), Client(JULIET + "/balcony")
    for client in (romeo, juliet):
        client.register_plugin("xep_0384")
    phone = Client(ROMEO + "/phone", "SCRAM-SHA-256")
    for client in (romeo, juliet, phone):
        await step("login", client.login())
    check("three logins", all(c.online.is_set() for c in (romeo, juliet, phone)))
    await step("carbons", romeo["xep_0280"].enable())
    await step("carbons", phone["xep_0280"].enable())
    await step("subscription", contacts.subscription(romeo, juliet))
    await step("chat", chat(romeo, juliet, phone))
    await step("archive", archive(romeo))
    await step("PEP", contacts.appearance(romeo, juliet))
    await step("bookmarks", bookmarks(romeo, juliet))
    await step("queries", queries(romeo, juliet))
    await step("blocking", blocking(romeo, juliet))
    await step("file", upload(romeo))
    await step("proxy", bytestreams.transfer(romeo, juliet))
    await step("resumption", resumption(romeo, juliet))
    for name, part in (*privacy.parts, *search.parts, *rooms.parts, *encryption.parts):
        await step(name, part(romeo, juliet))
    await step("direct TLS", offline(juliet))
    await step("TLS 1.2", older_tls())
    await step("wrong password", wrong_password())
    finish()

asyncio.run(main())
