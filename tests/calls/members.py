"""A cluster of three members, each with a relay at its own address."""

import dataclasses
import json
import secrets
import shutil
import signal
import subprocess
from pathlib import Path

import browsers
import pages
from database import AS_POSTGRES, PROGRAMS
from network import GATEWAY, Internet
from refusals import FORBIDDEN, Peer
from servers import Eider, Service
from steps import run, step, until
from uclient import Uclient, to_peer


def start_database(directory: Path) -> str:
    """Returns its DSN."""
    data = directory / "postgres"
    data.mkdir()
    shutil.chown(data, "postgres")
    run(*AS_POSTGRES, PROGRAMS / "initdb", "--auth=trust", "-U", "eider", "-E", "UTF8", "--no-sync", "-D", data)
    (data / "pg_hba.conf").write_text("host all all samenet trust\n")
    options = [f"-clisten_addresses={GATEWAY}", "-cunix_socket_directories=", "-cfsync=off", "-cmax_connections=200"]
    with open(directory / "postgres.log", "wb") as log:
        subprocess.Popen([*AS_POSTGRES, PROGRAMS / "postgres", "-D", data, *options], stdout=log, stderr=log)
    is_ready = [PROGRAMS / "pg_isready", "-q", "-h", GATEWAY]
    until("the database runs", lambda: subprocess.run(is_ready, check=False).returncode == 0, 60)
    return f"postgres://eider@{GATEWAY}/postgres?sslmode=disable"


def relays(member: Eider) -> list[Service]:
    """The relays that anna is told of at this member."""
    return [service for service in member.services() if service.way == "udp"]


def listed(member: Eider) -> list[str]:
    """Their addresses. Empty if she cannot log in, as during a failover."""
    try:
        return [service.host for service in relays(member)]
    except OSError:
        return []


def tolerates_a_failure(member: Eider) -> bool:
    return json.loads(member.run("--json", "cluster", "status"))["deaths_borne"] == 1


def test(binary: Path, internet: Internet) -> None:
    with step("three members start"):
        shared = f'[storage]\nengine = "postgres"\ndsn = "{start_database(internet.directory)}"\n'
        shared += f'[cluster]\njoin_secret = "{secrets.token_hex(32)}"\nsettle_seconds = 1\n'
        machines = [internet.machine(f"member{number}") for number in (1, 2, 3)]
        members = {one.address: Eider(binary, one, "cluster.example.org", shared, enabled=True) for one in machines}
        for member in members.values():
            member.wait_until_ready()
        first = members[machines[0].address]
        until("the cluster tolerates a failure", lambda: tolerates_a_failure(first), 60)
        first.add_account("anna")

    with step("a user is told of the same two members, wherever she logs in"):
        offered = relays(first)
        two = [service.host for service in offered]
        assert len(set(two)) == 2 and set(two) < set(members), offered
        for member in members.values():
            assert listed(member) == two, listed(member)

    with step("credentials from one member work at all three"):
        clients = [Uclient(internet, dataclasses.replace(offered[0], host=host), *to_peer()) for host in members]
        for client, member in zip(clients, members.values(), strict=True):
            assert 2 * client.passes() == member.metric("eider_turn_packets_total")

    with step("a member's relay does not reach the other ports of another member"):
        other = members[two[1]].machine
        with other.entered():
            peer = Peer(other.address)

        def is_refused() -> bool:
            return FORBIDDEN in Uclient(internet, offered[0], *peer.target, "-n", "0").output()

        # A relay learns of new members within five seconds.
        until("the other member's port is refused", is_refused, 30)
        Uclient(internet, offered[0], *peer.target).fails_with(FORBIDDEN)
        peer.receives_only_a_probe(members[two[0]].machine)

    with step("two browsers exchange data through the relays of two members"):
        browsers.call(internet, "cluster", first.ca, caller=offered[:1], callee=offered[1:])

    (third,) = (member for host, member in members.items() if host not in two)
    for host, how in zip(two, (signal.SIGTERM, signal.SIGKILL), strict=True):
        with step(f"after {how.name}, a member is replaced in the list; it returns when it runs again"):
            members[host].process.send_signal(how)
            members[host].process.wait(60)
            others = set(members) - {host}
            until("the other two are listed", lambda others=others: set(listed(third)) == others, 60)
            members[host].start()
            members[host].wait_until_ready()
            until("the first two are listed", lambda: listed(third) == two, 60)
            until("the cluster tolerates a failure", lambda: tolerates_a_failure(third), 60)

    pages.test_failover(internet, list(members.values()))
