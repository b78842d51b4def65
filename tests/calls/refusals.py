"""Peers and credentials that the relay must refuse. Every forbidden peer is a socket of this test."""

import base64
import dataclasses
import hmac
import ipaddress
import select
import socket
import struct
import time
from pathlib import Path

from network import BRIDGE, GATEWAY, Internet, Machine, add_address, family_of, ip
from servers import Eider, Service, single_server
from steps import step, until
from uclient import BY_SEND_INDICATIONS, MESSAGE_BYTES, MESSAGES, TO_CLIENT, Uclient, to_peer

# Clients that exit on an error leave their allocations behind.
OPTIONS = {"enabled": True, "allocations_per_account": 1000}
REFUSED = 'eider_refused_total{limit="calls.allowed_networks"}'
FORBIDDEN = "error 403"
SECRET = "the secret of this relay"

PRIVATE = "10.0.0.1"
NEIGHBOURS = [
    *(PRIVATE, "172.16.0.1", "192.168.0.1", "100.64.0.1", "fd00::1"),
    # Link-local.
    *("169.254.7.1", "fe80::7"),
    # NAT64 and 6to4 with a private address inside, and Teredo.
    *("64:ff9b::a00:1", "2002:a00:1::1", "2001:0:b00:1::f5ff:fffe"),
]
GROUPS = ["239.7.7.7", "224.0.0.77", "ff0e::77"]
LOOPBACK = ["127.0.0.1", "127.7.7.7", "::1"]
OWN_PRIVATE = "10.0.0.2"
# Further addresses of the server's machine, of which the last two count as public.
OWN = [OWN_PRIVATE, "fd00::2", "11.0.2.2", "2e00:2::2"]


class Peer:
    """A UDP socket at `address`, in the current namespace. Clients name it as `alias`."""

    # Below the relay's ports.
    ports = iter(range(4000, 5000, 2))

    def __init__(self, address: str, alias: str = "") -> None:
        self.alias, self.port = alias or address, next(self.ports)
        self.socket = socket.socket(family_of(address), socket.SOCK_DGRAM)
        parsed = ipaddress.ip_address(address)
        self.socket.bind(scoped(address, self.port, BRIDGE))
        if parsed.is_multicast and parsed.version == 4:
            group = parsed.packed + socket.inet_aton(GATEWAY)
            self.socket.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, group)
        elif parsed.is_multicast:
            group = parsed.packed + struct.pack("I", socket.if_nametoindex(BRIDGE))
            self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group)

    def receive(self, seconds: float) -> bytes | None:
        return self.socket.recv(2048) if select.select([self.socket], [], [], seconds)[0] else None

    def receives_only_a_probe(self, machine: Machine) -> None:
        """Shows that the server's machine can reach this peer, and that nothing else has arrived."""
        with machine.entered(), socket.socket(family_of(self.alias), socket.SOCK_DGRAM) as sender:
            sender.sendto(b"probe", scoped(self.alias, self.port, "eth0"))
        received = self.receive(20), self.receive(0)
        assert received == (b"probe", None), f"{self.alias} received {received}"

    @property
    def target(self) -> list[str]:
        return to_peer(self.alias, self.port)


def scoped(address: str, port: int, device: str) -> tuple[str, int] | tuple[str, int, int, int]:
    return (address, port, 0, socket.if_nametoindex(device)) if address.startswith("fe80:") else (address, port)


def forbidden_peers(machine: Machine) -> dict[str, Peer]:
    ip(*(add_address(address, BRIDGE) for address in NEIGHBOURS))
    ip(*(add_address(address, "lo") for address in OWN), inside=machine)
    peers = [Peer(address) for address in NEIGHBOURS + GROUPS] + [Peer(PRIVATE, f"::ffff:{PRIVATE}")]
    with machine.entered():
        peers += [Peer(address) for address in LOOPBACK + OWN]
        peers += [Peer("127.0.0.1", "0.0.0.0"), Peer("::1", "::")]
        peers += [Peer(address, f"::ffff:{address}") for address in ("127.0.0.1", machine.address)]
    return {peer.alias: peer for peer in peers}


def are_refused(internet: Internet, server: Eider, service: Service, peers: list[Peer]) -> None:
    """By ChannelBind and by CreatePermission."""
    before = server.metric(REFUSED)
    for peer in peers:
        for method in [], BY_SEND_INDICATIONS:
            Uclient(internet, service, *peer.target, *method).fails_with(FORBIDDEN)
        peer.receives_only_a_probe(server.machine)
    assert (counted := server.metric(REFUSED) - before) == 2 * len(peers), counted


def test_peers(binary: Path, internet: Internet) -> None:
    machine = internet.machine("peers")
    server = single_server(binary, internet, machine, **OPTIONS)
    ways, peers = server.ways(), forbidden_peers(machine)

    with step(f"{len(peers)} private, link-local, multicast, loopback and own addresses are refused, and get nothing"):
        are_refused(internet, server, ways["udp"], list(peers.values()))
        for way in "tcp", "tls":
            are_refused(internet, server, ways[way], [peers[PRIVATE], peers["127.0.0.1"]])
        assert server.metric("eider_turn_packets_total") == 0

    with step("at the relay's public addresses, only other allocations can be reached"):
        with machine.entered():
            own = [Peer(machine.address), Peer(machine.address6)]
        targets = [peer.target for peer in own] + [to_peer(machine.address, 3478)]
        for target in targets:
            Uclient(internet, ways["udp"], *target).fails_with(FORBIDDEN)
        # A permission names no port, so it is granted. Each Send indication is then dropped.
        expected = server.metric(REFUSED) + MESSAGES * len(targets)
        senders = [Uclient(internet, ways["udp"], *target, *BY_SEND_INDICATIONS) for target in targets]
        until("every Send indication is refused", lambda: server.metric(REFUSED) == expected, 30)
        for sender in senders:
            sender.stop()
        for peer in own:
            peer.receives_only_a_probe(machine)

    with step("calls.allowed_networks opens a network after a reload, but never the server's own machine"):
        server.reload(**OPTIONS, allowed_networks=["10.0.0.0/24", "127.0.0.0/8"])
        client = Uclient(internet, ways["udp"], *peers[PRIVATE].target)
        are_refused(internet, server, ways["udp"], [peers[one] for one in ("172.16.0.1", OWN_PRIVATE, "127.0.0.1")])
        for _ in range(MESSAGES):
            assert len(peers[PRIVATE].receive(20) or b"") == MESSAGE_BYTES, "the allowed peer lacks a message"
        client.stop()


def signed(service: Service, username: str, secret: str) -> Service:
    password = base64.b64encode(hmac.digest(secret.encode(), username.encode(), "sha1")).decode()
    return dataclasses.replace(service, username=username, password=password)


def test_credentials(binary: Path, internet: Internet) -> None:
    server = single_server(binary, internet, internet.machine("logins"), enabled=True, secret=SECRET)

    with step("forged and expired credentials are refused"):
        valid = server.ways()["udp"]
        expiry, account = valid.username.split(":")
        # Credentials last at least a minute, so the test makes the expired ones itself, in the same way as the server.
        assert signed(valid, valid.username, SECRET) == valid
        for service in (
            signed(valid, f"{int(time.time()) - 1}:{account}", SECRET),
            signed(valid, valid.username, "another secret"),
            dataclasses.replace(valid, username=f"{int(expiry) + 1}:{account}"),
            dataclasses.replace(valid, username=f"{expiry}:{account}x"),
        ):
            # It takes each 401 for a new challenge, and gives up after 32.
            Uclient(internet, service, *TO_CLIENT).fails_with("Cannot complete Allocation")
        assert server.metric("eider_turn_allocations") == 0
        Uclient(internet, valid, *TO_CLIENT).passes()

    with step("a disabled account loses its relay ports, and its credentials are refused"):
        client = Uclient(internet, valid, *TO_CLIENT, "-n", "100000")
        until("the client has its relay ports", lambda: server.metric("eider_turn_allocations") >= 2, 60)
        server.run("user", "disable", f"anna@{server.domain}")
        until("the relay ports are closed", lambda: server.metric("eider_turn_allocations") == 0, 60)
        client.stop()
        Uclient(internet, valid, *TO_CLIENT).fails_with("Cannot complete Allocation")

    with step("a removed account's credentials are refused after a restart, although its name has a new holder"):
        server.run("user", "remove", f"anna@{server.domain}")
        server.add_account("anna")
        server.process.terminate()
        server.process.wait(60)
        server.start()
        server.wait_until_ready()
        Uclient(internet, valid, *TO_CLIENT).fails_with("Cannot complete Allocation")
        Uclient(internet, server.ways()["udp"], *TO_CLIENT).passes()
