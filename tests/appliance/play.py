"""A service's life, from the first machines on. `run` starts this with the server's program and an empty folder, in namespaces
that end with it."""

import json
import re
import shlex
import signal
import sys
import time
import traceback
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import faults
from client import Client
from clients import talking
from group import LAUNCHING, TERMINATING
from machine import Machine
from rights import Request, unused
from stage import DOMAIN, Stage
from steps import run, step, until


class Play:
    def __init__(self, eider: Path, directory: Path, story_inputs: dict[str, Any] | None = None) -> None:
        self.directory = directory
        self.program = directory / "eider"
        run("strip", "-o", self.program, eider)
        with step("the module is applied, and what it stands on runs"):
            self.stage = Stage(self.program, directory, story_inputs)
        self.group = self.stage.group
        self.cluster: str | None = None

    def settle(self, seconds: float = 300) -> list[Machine]:
        """Waits until all machines serve, as one cluster that is the same as ever, and of which one may end."""
        machines = until("all machines serve", self.group.settled, seconds)
        status = until("all are one cluster", lambda: self.status(machines), 60)
        assert self.cluster in (None, status["cluster"]), f"{status['cluster']} instead of {self.cluster}"
        self.cluster = status["cluster"]
        return machines

    def status(self, machines: list[Machine]) -> dict[str, Any] | None:
        """What the first of them says, once all say that they are one cluster."""
        try:
            seen = [json.loads(machine.eider("--json", "cluster", "status")) for machine in machines]
        except AssertionError:  # One has just started.
            return None
        up = [{member["member"] for member in status["members"] if member["up"]} for status in seen]
        ours = {status["member"] for status in seen}
        alike = {status["cluster"] for status in seen} == {seen[0]["cluster"]}
        steady = all(status["deaths_borne"] > 0 for status in seen)
        return seen[0] if alike and steady and all(one == ours for one in up) else None

    def leader(self) -> Machine:
        machines = self.group.machines()
        status = json.loads(machines[0].eider("--json", "cluster", "status"))
        [address] = [member["address"] for member in status["members"] if member["member"] == status["leader"]]
        [found] = [machine for machine in machines if machine.address == address.partition(":")[0]]
        return found

    def log_in(self) -> None:
        """With the first account, as the module's output says."""
        first = self.stage.service.output("first_login")
        words = shlex.split(first["password"])
        secret = words[words.index("--secret-id") + 1]
        self.account = first["account"]
        self.password = self.stage.cloud.secrets.get_secret_value(SecretId=secret)["SecretString"]
        with until("the first account can log in", self.client, 120) as client:
            assert client.share(b"a file") == b"a file"

    def check_relays(self) -> None:
        """Clients are offered two of the members for calls, by their public addresses."""
        request = f"<iq type='get' id='3' to='{DOMAIN}'><services xmlns='urn:xmpp:extdisco:2' type='turn'/></iq>"
        with until("the first account can log in", self.client) as client:
            offered = set(re.findall("host=['\"](.*?)['\"]", client.ask(request, "</iq>")))
        assert len(offered) == 2 and offered <= {machine.public_address for machine in self.group.machines()}, offered

    def check_logs(self) -> None:
        machine = self.group.machines()[0]
        assert f'alerts.recipients = ["{self.account}"]' in machine.shell("cat", "/etc/eider/eider.toml")
        lines = [machine.log(lines=1).strip(), machine.first_words().splitlines()[-1]]
        until(f"CloudWatch has {lines}", lambda: all(line in self.stage.sent_log(machine) for line in lines))

    def client(self) -> Client | None:
        """One that is logged in, by the service's own address."""
        try:
            return Client(f"xmpp.{DOMAIN}", 5223, self.account, self.password, self.stage.trusted)
        except OSError as problem:
            self.problem = problem
            return None

    def clients(self) -> AbstractContextManager[None]:
        """Many that talk through the balancer."""
        stage = self.stage
        database = stage.database.address_to_read()
        return talking(stage.balancer_at, DOMAIN, self.account, self.password, stage.trusted, database)

    def check_names(self) -> None:
        """Nobody has asked for a name outside of this cloud."""
        strangers = {name for name in self.stage.unknown if not name.endswith((".test", DOMAIN, ".10.in-addr.arpa"))}
        assert not strangers, f"somebody has looked for {strangers}"

    def check_rights(self) -> None:
        """Machines may do what they have done, and nothing else."""
        policy, asked = self.stage.check_requests()
        # No backup gets old here, and none is large enough to be sent in parts.
        backup = f"arn:aws:s3:::{self.stage.bucket.name}/backups/id/old.backup"
        needed = asked | {Request(action, backup) for action in ("s3:DeleteObject", "s3:AbortMultipartUpload")}
        assert not unused(policy, needed), f"rights that nobody has needed: {unused(policy, needed)}"
        print(f"ok            all {len(asked)} kinds of requests to the cloud are allowed, and each right was needed")


def main() -> None:
    # The first process of a namespace ignores what it has no answer to.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    eider, directory = (Path(argument).resolve() for argument in sys.argv[1:3])
    is_short = sys.argv[3:] == ["short"]
    play = Play(eider, directory)
    try:
        if sys.argv[3:] == ["recovery"]:
            play.settle()
            play.log_in()
            lose_all(play)
        elif sys.argv[3:] == ["rotation"]:
            play.settle()
            play.log_in()
            with play.clients():
                rotate_join_secret(play)
            play.stage.check_requests()
        else:
            perform(play, is_short)
    except BaseException:
        traceback.print_exc()
        for instance in play.group.instances:
            print(instance.machine.explain(), flush=True)
        sys.exit(1)
    finally:
        play.stage.close()


def perform(play: Play, is_short: bool) -> None:
    with step("three machines boot at once and found a cluster"):
        play.settle()
    with step("the first account logs in, with a certificate of the authority, and shares a file"):
        play.log_in()
    with step("it is offered members for calls"):
        play.check_relays()
    with step("alerts have a recipient, and the logs of the server and of cloud-init are in CloudWatch"):
        play.check_logs()
    with step("the bucket has a backup"):
        until("the first backup is written", play.stage.bucket.has_backup)
    with play.clients():
        if is_short:
            lose_the_leader(play)
        else:
            change_machines(play)
            change_program(play)
            play.check_rights()
            rotate_join_secret(play)
    if not is_short:
        lose_all(play)
        begin_anew(play)
        play.stage.check_requests()
    assert play.group.answered_late == ({LAUNCHING} if is_short else {LAUNCHING, TERMINATING}), play.group.answered_late
    play.check_names()
    if is_short:
        print("left out: more and fewer machines, upgrades, rotation, none at all, the story; `tests/run appliance` has them")


def lose_the_leader(play: Play) -> None:
    with step("the leader's machine is killed, and replaced"):
        killed = play.leader()
        killed.kill()
        until("the group has seen it", lambda: killed not in play.group.machines(), 30)
        play.settle()


def change_machines(play: Play) -> None:
    group = play.group
    with step("a fourth meets no bucket, then a wrong program, no secret and a group that refuses it, and serves in the end"):
        faults.meet(play.stage)
        play.settle()
    with step("4 become 5"):
        group.wanted = 5
        play.settle()
    lose_the_leader(play)
    with step("one reboots"):
        group.machines()[0].reboot()
        play.settle()
    with step("5 become 3"):
        group.wanted = 3
        play.settle()
    with step("the database changes its password and ends all connections"):
        play.stage.change_password()
        members = {machine.address for machine in group.machines()}
        until("all members are connected again", lambda: play.stage.database.connected() == members)
        play.settle()


def change_program(play: Play) -> None:
    group = play.group
    group.fewest = 3
    with step("another program: new machines serve before old ones end"):
        later = play.directory / "later"
        later.write_bytes(play.program.read_bytes() + b"later")
        play.stage.upgrade(later)
        play.settle(600)
    with step("a program that does not start gets no further than one machine; the old ones serve on"):
        play.stage.upgrade(Path("/usr/bin/false"))
        new = until("a new machine is there", lambda: [one for one in group.instances if one.template == group.template])
        until("it has done all that it was told", lambda: "finished at" in new[0].machine.first_words())
        time.sleep(20)
        assert len(group.instances) == 4 and play.client()
    with step("the former program takes its place"):
        play.stage.upgrade(later)
        group.lose_patience()
        play.settle(600)
    assert group.fewest == 3, f"only {group.fewest} served at times"


def rotate_join_secret(play: Play) -> None:
    """Follows docs/operate/secrets.md. Each step replaces all machines, the first behind a slow load balancer."""
    stage, group = play.stage, play.group
    group.fewest = 3

    def apply(**generations: int) -> Machine:
        # The next policy drops secrets that the machines have read so far.
        stage.check_requests()
        stage.cloud.requests.clear()
        stage.variables["join_secrets"] = generations
        stage.upgrade(Path(stage.variables["binary"]))
        return play.settle(900)[0]

    def may_drop_old_secret(machine: Machine) -> bool:
        findings = machine.shell("sh", "-c", "runuser --user=eider -- eider --json check; true")
        return "join-secret-old-" in findings and "join-secret-rotating" not in findings

    with step("the join secret gets a successor, and old machines serve for as long as the load balancer sends clients"):
        group.time_scale = 0.125
        machine = apply(newest=2)
        group.time_scale = 0
        assert not group.left_early, f"{group.left_early} refused clients that the load balancer sent"
        until("the cluster uses the new secret", lambda: may_drop_old_secret(machine))
    with step("the old join secret is dropped"):
        apply(newest=2, oldest=2)
        play.log_in()
    assert group.fewest == 3, f"only {group.fewest} served at times"


def lose_all(play: Play) -> None:
    def certificate() -> bytes | None:
        with until("the first account can log in", play.client, 300) as client:
            return client.connection.getpeercert(binary_form=True)

    original, lost = certificate(), play.cluster
    with play.clients():
        # Messages that are acknowledged in this time must survive the loss.
        time.sleep(10)
        with step("all machines are killed with their disks, and the service returns with the same certificate"):
            killed = play.group.machines()
            with play.group.lock:
                for machine in killed:
                    machine.kill()
            until("a new machine serves", lambda: [one for one in play.group.machines() if one not in killed], 300)
            assert certificate() == original
        with step("the new machines are one cluster, and report the recovery"):
            play.cluster = None
            first = play.settle()[0]
            assert play.cluster != lost
            until("an alert reports it", lambda: "cluster-recovered" in first.eider("alert", "list"))


def stop_all(play: Play) -> None:
    play.group.wanted = 0
    until("no machine is there", lambda: not play.group.instances, 300)


def recover(play: Play) -> None:
    group = play.group
    group.wanted = 3
    until("three boot", lambda: len(group.instances) == 3)
    first = group.instances[0].machine
    [command] = until("it names the command", lambda: re.findall("create a new cluster with: (.*)", first.log()))
    first.shell("runuser", "--user=eider", "--", *shlex.split(command))
    play.cluster = None
    play.settle()
    play.log_in()


def begin_anew(play: Play) -> None:
    with step("all machines end with their disks"):
        stop_all(play)
    with step("three new ones recover the cluster by themselves, and the accounts are there"):
        play.group.wanted, play.cluster = 3, None
        play.settle()
        play.log_in()


if __name__ == "__main__":
    main()
