"""Relays packets between coturn's client and its echo peer, which are both outside the machine."""

import re
from xml.etree import ElementTree

from commands import run, start, until
from surroundings import ADDRESS, OUTSIDE, OUTSIDE_ADDRESS
from user import Chat

MESSAGES = 5


def check_relay(caller: Chat) -> None:
    """Uses the UDP relay and the credentials that the server announces to the caller."""
    request = f"<iq type='get' id='relay' to='{caller.domain}'><services xmlns='urn:xmpp:extdisco:2'/></iq>"
    service = ElementTree.fromstring(caller.ask(request, "</iq>")).find(".//*[@type='turn'][@transport='udp']")
    assert service is not None, "the server announces no relay"
    assert service.get("host") in (caller.domain, ADDRESS), service.attrib
    peer = start(*OUTSIDE, "turnutils_peer", "-L", OUTSIDE_ADDRESS)
    try:
        until("the echo peer listens", lambda: run(*OUTSIDE, "ss", "-Hlun"))
        server = ["-p", service.get("port"), "-u", service.get("username"), "-w", service.get("password"), ADDRESS]
        output = run(*OUTSIDE, "turnutils_uclient", "-c", "-n", str(MESSAGES), "-e", OUTSIDE_ADDRESS, *server)
    finally:
        peer.kill()
        peer.wait()
    # The exit code is 0 even if all messages were lost.
    assert re.search(rf"tot_send_msgs={MESSAGES}, tot_recv_msgs={MESSAGES}$", output, re.MULTILINE), output
