"""A file that goes from one client to another through the server's SOCKS5 proxy (XEP-0065)."""
import os

from client import Client, waiter
from shared import check


async def transfer(romeo: Client, juliet: Client) -> None:
    """slixmpp has no direct connections: it discovers the proxy, offers it, and activates it."""
    romeo.register_plugin("xep_0065")
    juliet.register_plugin("xep_0065", {"auto_accept": True})
    file, received = os.urandom(3_000_000), bytearray()
    juliet.add_event_handler("socks5_data", received.extend)
    closed = waiter(juliet, "socks5_closed")
    stream = await romeo["xep_0065"].handshake(juliet.boundjid)
    await stream.write(file)
    stream.transport.write_eof()
    await closed
    check("file sent through the SOCKS5 proxy", received == file, len(received))
