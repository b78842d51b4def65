"""The balancer: haproxy, made of the planned listeners and target groups."""

import socket
import subprocess
from pathlib import Path
from typing import Any

from machine import Machine
from steps import until

# Machines that it can know at once.
PLACES = 40
ADMIN_PORT = 5280
# The seconds that a Network Load Balancer has been measured to need until it uses a new target, and until it lets one go.
REGISTRATION_LAG, DEREGISTRATION_LAG = 150, 120

SETTINGS = """
global
    stats socket {socket} level admin
defaults
    mode tcp
    timeout connect 5s
"""
# With a header the check has one too, which says that it is for nobody else (LOCAL). A machine that is ill gets no new
# clients and keeps those it has.
SERVICE = """
listen {port}
    bind {address}:{port}
    timeout client {idle}s
    timeout server {idle}s
    balance leastconn
    option httpchk GET {check[path]}
    source {address}
    default-server check port {check[port]} inter {check[interval]}s {header}
    default-server rise {check[healthy_threshold]} fall {check[unhealthy_threshold]}
    server-template machine 1-{places} 0.0.0.0:{target} disabled
"""


class Balancer:
    def __init__(self, directory: Path, address: str, listeners: list[dict[str, Any]], groups: list[dict[str, Any]]) -> None:
        self.socket, self.address = directory / "balancer", address
        self.deregistration_delay = max(int(group["deregistration_delay"]) for group in groups)
        self.ports = [listener["port"] for listener in listeners]
        self.machines: dict[str, int] = {}
        by_arn = {group["arn"]: group for group in groups}
        settings = SETTINGS.format(socket=self.socket)
        for listener in listeners:
            group = by_arn[listener["default_action"][0]["target_group_arn"]]
            # Only the admin listener, which accepts no PROXY header, gets the client's own address. haproxy does not imitate that.
            is_admin = group["port"] == ADMIN_PORT and not group["proxy_protocol_v2"]
            assert group["preserve_client_ip"] == ("true" if is_admin else "false") and not group["connection_termination"], group
            check = group["health_check"][0]
            settings += SERVICE.format(
                address=address,
                port=listener["port"],
                idle=listener["tcp_idle_timeout_seconds"] or 350,
                check=check | {"port": check["port"].replace("traffic-port", str(group["port"]))},
                header="send-proxy-v2 check-send-proxy" if group["proxy_protocol_v2"] else "",
                target=group["port"],
                places=PLACES,
            )
        file = directory / "haproxy.cfg"
        file.write_text(settings)
        with open(directory / "haproxy.log", "wb") as log:
            subprocess.Popen(["/usr/sbin/haproxy", "-db", "-f", file], stdout=log, stderr=log)
        until("the balancer runs", self.takes_commands, 30)

    def takes_commands(self) -> bool:
        """The socket's file exists before haproxy listens on it."""
        try:
            return bool(self.ask("show info"))
        except OSError:
            return False

    def ask(self, command: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.socket))
            connection.sendall(command.encode() + b"\n")
            return b"".join(iter(lambda: connection.recv(65536), b"")).decode().strip()

    def each(self, machine: Machine, *commands: str) -> None:
        """Tells them for all of its ports."""
        for port in self.ports:
            for command in commands:
                said = self.ask(f"set server {port}/machine{self.machines[machine.name]} {command}")
                assert "No such" not in said, said

    def add(self, machine: Machine) -> None:
        self.machines[machine.name] = min(set(range(1, PLACES + 1)) - set(self.machines.values()))
        self.each(machine, f"addr {machine.address}", "state ready")

    def reaches(self, machine: Machine) -> bool:
        """Whether it accepts a client that is sent there."""
        try:
            socket.create_connection((machine.address, 5222), 5, (self.address, 0)).close()
        except OSError:
            return False
        return True

    def take_out(self, machine: Machine) -> None:
        """It gets no new clients; those that it has are its own to send away."""
        if machine.name in self.machines:
            self.each(machine, "state drain")

    def forget(self, machine: Machine) -> None:
        if machine.name in self.machines:
            self.each(machine, "state maint")
            del self.machines[machine.name]
