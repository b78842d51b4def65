"""Calls in /chat. The scenarios in pages/ run on a machine of their own, and ask this module to operate the servers."""

import itertools
import json
import os
import signal
import subprocess
import threading
import traceback
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from network import GATEWAY, Internet
from servers import PASSWORD, Eider
from steps import ROOT, run, until

SCENARIOS = Path(__file__).with_name("pages")
MODULES = ["party.js", "operator.js", "disturbances.js"]
WEB_PORT = 5443


class Operator(BaseHTTPRequestHandler):
    """The path names an action, and the body is the list of its arguments."""

    def do_POST(self) -> None:
        arguments = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            status, body = 200, json.dumps(self.server.actions[self.path[1:]](*arguments))
        except (AssertionError, OSError, subprocess.SubprocessError):
            status, body = 500, traceback.format_exc()
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_: object) -> None:
        pass


def play(internet: Internet, name: str, server: Eider, form: str, **actions: Callable[..., object]) -> None:
    operator = ThreadingHTTPServer((GATEWAY, 0), Operator)
    operator.actions = {"command": server.run, "add_account": server.add_account, **actions}
    threading.Thread(target=operator.serve_forever, daemon=True).start()
    variables = {
        "OPERATOR": f"http://{GATEWAY}:{operator.server_port}",
        "FORM": form,
        "EIDER_HOST": server.domain,
        "EIDER_WEB_PORT": str(WEB_PORT),
        "EIDER_CA": str(server.ca),
        "EIDER_PASSWORD": PASSWORD,
        # D-Bus would lead out of the namespaces.
        "DBUS_SYSTEM_BUS_ADDRESS": "disabled:",
        "DBUS_SESSION_BUS_ADDRESS": "disabled:",
    }
    files = [SCENARIOS / file for file in (f"{name}.js", *MODULES)]
    command = [*internet.machine(f"{name}-browser").enter, ROOT / "tests/clients/chromium/run", *files]
    done = subprocess.run(command, check=False, env=os.environ | variables, stdin=subprocess.DEVNULL)
    operator.shutdown()
    assert done.returncode == 0, f"the scenario {name} has failed"


def on_one_server(binary: Path, internet: Internet, name: str, form: str) -> None:
    machine = internet.machine(f"{name}-server")
    domain = f"{name}.example.org"
    internet.names[domain] = [machine.address, machine.address6]
    server = Eider(binary, machine, domain, enabled=True)
    server.wait_until_ready()

    def restart(options: dict[str, bool]) -> None:
        server.process.terminate()
        server.process.wait(60)
        server.more = "" if options.get("chat_calls", True) else "chat_calls = false"
        server.configure(enabled=options.get("relay", True))
        server.start()
        server.wait_until_ready()

    def block_relay(is_blocked: bool) -> None:
        run(*machine.enter, "iptables", "--flush", "INPUT")
        run(*machine.enter, "ip6tables", "--flush", "INPUT")
        for program, protocol in itertools.product(("iptables", "ip6tables"), ("udp", "tcp")) if is_blocked else ():
            rule = ["-p", protocol, "-m", "multiport", "--dports", "3478,5349", "-j", "DROP"]
            run(*machine.enter, program, "--append", "INPUT", *rule)

    play(internet, name, server, form, restart=restart, block_relay=block_relay)


def test_short(binary: Path, internet: Internet) -> None:
    on_one_server(binary, internet, "scenario", "short")


def test_long(binary: Path, internet: Internet) -> None:
    on_one_server(binary, internet, "scenario", "long")


def test_firefox(binary: Path, internet: Internet) -> None:
    on_one_server(binary, internet, "firefox", "long")


def test_failover(internet: Internet, members: list[Eider]) -> None:
    """`members` are a running cluster."""
    internet.names[members[0].domain] = [member.machine.address for member in members]

    def status(member: Eider) -> dict:
        return json.loads(member.run("--json", "cluster", "status"))

    def kill(number: int) -> None:
        """Returns at the takeover: when the other two have all slots."""
        survivor = members[number - 1]
        slots = sum(one["slots"] for one in status(survivor)["members"])
        members[number].process.send_signal(signal.SIGKILL)
        members[number].process.wait()

        def has_taken_over() -> bool:
            try:
                running = [one for one in status(survivor)["members"] if one["up"]]
            except AssertionError:
                # There is no answer during the election of a leader.
                return False
            return len(running) == 2 and sum(one["slots"] for one in running) == slots

        until("the other two have taken over", has_taken_over, 60)

    def start(number: int) -> None:
        members[number].start()
        members[number].wait_until_ready()

        def is_whole() -> bool:
            now = status(members[number])
            return now["deaths_borne"] == 1 and all(one["up"] and one["slots"] for one in now["members"])

        until("the cluster tolerates a failure, and each member has slots", is_whole, 120)

    play(internet, "failover", members[0], "long", kill=kill, start=start)
