"""People of two servers: contacts, chat, appearance, rooms; then each server ends and comes back.

What is sent to a server that is away arrives once it is back, if the sender's is Eider. Others return it at once, and tell
nobody of rooms that went with a server.
"""
import asyncio
import os
import sys

import slixmpp
from slixmpp.plugins.xep_0410 import PingStatus

import contacts
from client import Client, waiter
from shared import HOST, JULIET, PATIENCE, ROMEO, check, failure, finish

# How long servers may take until they reach one that was away, and know how it stands with its rooms.
LONG = 60


def domain(client: Client) -> str:
    return client.boundjid.domain


def is_eider(client: Client) -> bool:
    return domain(client).startswith("eider")


def room_of(host: Client, guest: Client) -> str:
    return f"balcony-{domain(guest)}@conference.{domain(host)}"


async def server(order: str, whose: Client) -> None:
    """Has whoever runs this stop or start a server."""
    print(f"please {order} {domain(whose)}", flush=True)
    await asyncio.get_running_loop().run_in_executor(None, sys.stdin.readline)


async def enter(client: Client, room: str) -> set[str]:
    """Who else is there."""
    _, _, inside, _ = await client["xep_0045"].join_muc_wait(
        room, client.boundjid.user, maxstanzas=0, timeout=PATIENCE)
    return {presence["from"].resource for presence in inside}


async def chat(romeo: Client, juliet: Client) -> None:
    for one, other in ((romeo, juliet), (juliet, romeo)):
        texts = [f"{number} from {one.boundjid.user}" for number in range(20)]
        for text in texts:
            one.send_message(other.boundjid.bare, text, mtype="chat")
        for text in texts:
            await other.body(text)
        check(f"{one.boundjid.user} is heard, in order", True)


async def meeting(host: Client, guest: Client) -> None:
    """In a room of the host's server."""
    room = room_of(host, guest)
    await enter(host, room)
    form = await host["xep_0045"].get_room_config(room)
    form.set_values({"muc#roomconfig_persistentroom": True})
    await host["xep_0045"].set_room_config(room, form)
    inside = await enter(guest, room)
    check("the guest sees the host", host.boundjid.user in inside, inside)
    said = ["ay me", "she speaks"]
    for one, text in zip((guest, host), said):
        one.send_message(room, text, mtype="groupchat")
        for other in (host, guest):
            await other.body(text)
    check("both hear both", True)
    texts = [message["mam_result"]["forwarded"]["stanza"]["body"]
             async for message in guest["xep_0313"].iterate(jid=slixmpp.JID(room))]
    check("the guest reads the archive", [text for text in texts if text] == said, texts)


async def back(client: Client) -> None:
    """Goes on with its session, or begins a new one and is where it was."""
    client.online.clear()
    client.resumed.clear()
    client.connect(client.entrance, 5222)
    ways = [asyncio.create_task(event.wait()) for event in (client.online, client.resumed)]
    await asyncio.wait(ways, timeout=PATIENCE, return_when=asyncio.FIRST_COMPLETED)
    for way in ways:
        way.cancel()
    if client.resumed.is_set():
        return
    check("a new session", client.online.is_set())
    await client.get_roster()
    client.send_presence()


async def knows(client: Client, room: str, told: asyncio.Future) -> str:
    """How it stands with a room whose server was away."""
    own = slixmpp.JID(f"{room}/{client.boundjid.user}")
    for _ in range(LONG):
        if told.done():
            return "told"
        status = await client["xep_0410"].send_self_ping(own)
        if status == PingStatus.JOINED:
            return "inside"
        await asyncio.sleep(1)
    return f"neither: {status}"


async def looks_again(client: Client) -> None:
    """Asks a rival again and again for what it has stored.

    ejabberd stores a message that comes during a login, and hands it out only at the next one (its bug EJAB-1268). A priority
    that rises to 0 counts as one (XEP-0160 §2).
    """
    while True:
        await asyncio.sleep(3)
        client.send_presence(ppriority=-1)
        client.send_presence()


async def absence(stays: Client, leaves: Client) -> None:
    """The server of one of them is away for a while."""
    room = room_of(leaves, stays)
    # It may have a new session since it was there.
    await enter(stays, room)
    told = asyncio.get_running_loop().create_future()

    def removed(presence: slixmpp.Presence) -> None:
        # 332: the room's server has said it while it stopped.
        is_told = {332, 333} & set(presence["muc"]["status_codes"])
        if presence["type"] == "unavailable" and is_told and not told.done():
            told.set_result(True)
    stays.add_event_handler(f"muc::{room}::self-presence", removed)
    lost = waiter(leaves, "disconnected")
    await server("stop", leaves)
    await lost
    text = f"while {leaves.boundjid.user} was away"
    message = stays.make_message(leaves.boundjid.bare, text, mtype="chat")
    returned = asyncio.get_running_loop().create_future()
    stays.add_event_handler(
        "message_error", lambda error: error["id"] == message["id"] and not returned.done() and returned.set_result(error))
    message.send()
    if not is_eider(stays):
        await waiter(stays, "message_error", lambda error: error["id"] == message["id"])
        check("what is sent meanwhile is returned", True)
    await server("start", leaves)
    await back(leaves)
    if is_eider(stays):
        # A rival that has it before its client is back may refuse it: then its sender has to know.
        arrival = asyncio.create_task(leaves.body(text, 2 * LONG))
        looking = [] if is_eider(leaves) else [asyncio.create_task(looks_again(leaves))]
        await asyncio.wait([arrival, returned], timeout=LONG, return_when=asyncio.FIRST_COMPLETED)
        if returned.done():
            # Eider's own bounces have other conditions, such as remote-server-timeout.
            error = returned.result()
            is_theirs = error["from"].bare == leaves.boundjid.bare and error["error"]["condition"] == "service-unavailable"
            check("what was sent meanwhile is refused there", is_theirs and not is_eider(leaves), error)
        else:
            check("what was sent meanwhile arrives", arrival.done() and arrival.result()["from"] == stays.boundjid)
        for task in (arrival, *looking):
            task.cancel()
    state = await knows(stays, room, told)
    check("who was in its room is there or knows better", state in ("told", "inside"), state)
    if state != "inside":
        await enter(stays, room)
    await enter(leaves, room)
    stays.send_message(room, "again", mtype="groupchat")
    await leaves.body("again")
    check("and goes on there", True)


async def step(name: str, coroutine) -> None:
    try:
        await asyncio.wait_for(coroutine, 4 * LONG)
    except BaseException:
        failure(name)


async def main() -> None:
    romeo, juliet = Client(ROMEO + "/orchard"), Client(JULIET + "/balcony")
    romeo.entrance, juliet.entrance = HOST, os.environ["EIDER_OTHER_HOST"]
    for client in (romeo, juliet):
        await step("login", client.login())
    await step("contacts", contacts.subscription(romeo, juliet))
    await step("chat", chat(romeo, juliet))
    for one, other in ((romeo, juliet), (juliet, romeo)):
        await step("appearance", contacts.appearance(one, other))
        await step("a room", meeting(one, other))
    for stays, leaves in ((romeo, juliet), (juliet, romeo)):
        await step("a server is away", absence(stays, leaves))
    finish()

asyncio.run(main())
