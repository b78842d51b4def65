"""A small internet without a route out. The test's own namespace has the clients, the peers and the name server.

Its addresses count as public, so Eider needs neither `calls.public_addresses` nor `calls.allowed_networks`.
"""

import contextlib
import itertools
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from nameserver import AAAA, A, NameServer
from steps import run

BRIDGE = "internet"
GATEWAY, GATEWAY6 = "11.0.0.1", "2e00::1"


def ip(*commands: str, inside: Machine | None = None) -> None:
    run("ip", *(["-netns", inside.name] if inside else []), "-batch", "-", said="\n".join(commands) + "\n")


def add_address(address: str, device: str) -> str:
    """The command for `ip`. An IPv6 address is usable at once, without duplicate address detection."""
    return f"address add {address} dev {device}" + (" nodad" if ":" in address else "")


class Machine:
    """A network namespace, and a directory for the files and logs of its programs."""

    def __init__(self, parent: Path, name: str, address: str, address6: str = "") -> None:
        self.name, self.address, self.address6 = name, address, address6
        self.directory = parent / name
        self.directory.mkdir()
        self.enter = ["nsenter", f"--net=/run/netns/{name}"]
        ip(f"netns add {name}")
        ip("link set lo up", inside=self)

    def start(self, log: str, *command: str | Path) -> subprocess.Popen[bytes]:
        with open(self.directory / f"{log}.log", "ab") as output:
            return subprocess.Popen([*self.enter, *command], stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Sockets that this thread creates meanwhile belong to the machine."""
        with open("/proc/thread-self/ns/net") as own, open(f"/run/netns/{self.name}") as other:
            os.setns(other, os.CLONE_NEWNET)
            try:
                yield
            finally:
                os.setns(own, os.CLONE_NEWNET)


class Internet:
    def __init__(self, directory: Path) -> None:
        assert os.getpid() == 1, "tests/calls/run starts this in namespaces of its own"
        self.directory = directory
        self.names: dict[str, list[str]] = {}
        self.machines, self.clients = itertools.count(10), itertools.count(1)
        run("mount", "--mkdir", "-t", "tmpfs", "none", "/run/netns")
        (directory / "resolv.conf").write_text(f"nameserver {GATEWAY}\n")
        run("mount", "--bind", directory / "resolv.conf", "/etc/resolv.conf")
        ip(
            "link set lo up",
            # Without a fixed address, a bridge takes that of a port, and changes it when ports are added.
            f"link add {BRIDGE} address 02:00:00:00:00:01 up type bridge mcast_snooping 0",
            add_address(f"{GATEWAY}/24", BRIDGE),
            add_address(f"{GATEWAY6}/64", BRIDGE),
            add_address("fe80::1/64", BRIDGE),
            "route add local 11.0.1.0/24 dev lo",
        )
        NameServer(GATEWAY, self.records)

    def records(self, name: str, kind: int) -> list[bytes] | None:
        if name not in self.names:
            return None
        family = {A: socket.AF_INET, AAAA: socket.AF_INET6}.get(kind)
        return [socket.inet_pton(family, one) for one in self.names[name] if family_of(one) == family]

    def client_address(self) -> str:
        """A new source address, because Eider limits the replies to each address."""
        return f"11.0.1.{next(self.clients)}"

    def machine(self, name: str) -> Machine:
        """A machine with a public address of each family."""
        number = next(self.machines)
        machine = Machine(self.directory, name, f"11.0.0.{number}", f"2e00::{number}")
        ip(f"link add port{number} up master {BRIDGE} type veth peer name eth0 netns {name}")
        ip(
            "link set eth0 up",
            add_address(f"{machine.address}/24", "eth0"),
            add_address(f"{machine.address6}/64", "eth0"),
            add_address(f"fe80::{number}/64", "eth0"),
            f"route add default via {GATEWAY}",
            f"route add default via {GATEWAY6}",
            inside=machine,
        )
        return machine

    def behind_nat(self, name: str, router: Machine) -> Machine:
        """A machine with only a private address. The router forwards no ports to it."""
        machine = Machine(self.directory, name, "192.168.1.2")
        link = f"link add lan up type veth peer name eth0 netns {name}"
        ip(link, add_address("192.168.1.1/24", "lan"), inside=router)
        address = add_address(f"{machine.address}/24", "eth0")
        ip("link set eth0 up", address, "route add default via 192.168.1.1", inside=machine)
        with router.entered():
            Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        run(*router.enter, "iptables", "-t", "nat", "-A", "POSTROUTING", "-s", machine.address, "-j", "MASQUERADE")
        return machine


def family_of(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET
