"""A client of slixmpp, and how the scenario waits for it."""
import asyncio

import slixmpp
from shared import *


class Client(slixmpp.ClientXMPP):
    def __init__(self, jid, mechanism=None):
        super().__init__(jid, PASSWORD, sasl_mech=mechanism)
        for plugin in ("xep_0030", "xep_0060", "xep_0092", "xep_0115", "xep_0163", "xep_0191", "xep_0198",
                       "xep_0199", "xep_0280", "xep_0313", "xep_0084", "xep_0172", "xep_0054", "xep_0363", "xep_0402",
                       "xep_0045", "xep_0359", "xep_0410", "xep_0016", "xep_0186", "xep_0050"):
            self.register_plugin(plugin)
        self.register_plugin("xep_0055", {"provide_search": False})
        self.enable_direct_tls = False
        self.entrance = HOST
        self.ca_certs = CA
        self.got = asyncio.Queue()
        self.add_event_handler("message", self.got.put_nowait)
        self.online = asyncio.Event()
        self.add_event_handler("session_start", lambda _: self.online.set())
        self.resumed = asyncio.Event()
        self.add_event_handler("session_resumed", lambda _: self.resumed.set())
        self.refused = []
        self.add_event_handler("failed_auth", self.refused.append)

    async def login(self, direct=False):
        if direct:
            self.enable_direct_tls = True
            self.enable_starttls = False
        self.connect(self.entrance, DIRECT_PORT if direct else PORT)
        await asyncio.wait_for(self.online.wait(), PATIENCE)
        await self.get_roster()
        self.send_presence()

    async def body(self, text, patience=PATIENCE):
        while True:
            message = await asyncio.wait_for(self.got.get(), patience)
            if message["body"] == text:
                return message

    async def interrupted(self, meanwhile):
        """Loses the connection, and resumes its session on another one."""
        lost = waiter(self, "disconnected")
        self.abort()
        await lost
        meanwhile()
        self.resumed.clear()
        self.connect(self.entrance, PORT)
        await asyncio.wait_for(self.resumed.wait(), PATIENCE)


def waiter(client, event, accept=lambda _: True):
    future = asyncio.get_running_loop().create_future()

    def handler(data):
        if not future.done() and accept(data):
            future.set_result(data)
    client.add_event_handler(event, handler)
    return asyncio.wait_for(future, PATIENCE)
