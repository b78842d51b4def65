"""The acceptance story on a layout of terraform/aws, as docs/deploy/aws.md describes it.

`run` starts this in new namespaces: aws_story.py EIDER DIRECTORY cluster|one-machine

The console and the API are reached through `admin_networks`. A shell on a machine takes the place of Session Manager.
"""

import os
import shlex
import shutil
import signal
import sys
import time
from abc import abstractmethod
from collections.abc import Iterator
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from pathlib import Path
from typing import Any

import play
import story
from database import USER
from deployment import LAST_RELEASE, Deployment, LeftOut, Options, Refused, Settings
from machine import Machine
from one_machine import OneMachine
from stage import DOMAIN, SECOND_DOMAIN, Stage
from steps import run, until

ADMINISTRATION = {"admin_networks": ["10.0.0.0/8"], "options": {"hosts.console_login": True}}


def dotted(options: Options, prefix: str = "") -> Iterator[tuple[str, Any]]:
    for name, value in options.items():
        if name == "hosts" or isinstance(value, dict):
            yield from dotted(value[0] if name == "hosts" else value, f"{prefix}{name}.")
        else:
            yield prefix + name, value


class Aws(Deployment):
    second_domain = SECOND_DOMAIN
    administrator = f"admin@{DOMAIN}"
    xmpp = (f"xmpp.{DOMAIN}", 5223)
    web_url = f"https://xmpp.{DOMAIN}"
    files_directory = "/etc/eider/files"
    stage: Stage

    def __init__(self, eider: Path, directory: Path) -> None:
        self.directory, self.binary = directory, directory / "eider"
        self.unstripped = eider
        self.secret_arns: dict[tuple[str, str], str] = {}

    @abstractmethod
    def machines(self) -> list[Machine]: ...

    @abstractmethod
    def apply(self, binary: Path) -> None:
        """Applies the module, and returns when the machines with its user data serve."""

    @abstractmethod
    def remove_data(self) -> None:
        """Leaves the next `apply` with an empty database."""

    def read_outputs(self, password_command: str) -> None:
        stage, words = self.stage, shlex.split(password_command)
        self.password = stage.cloud.secrets.get_secret_value(SecretId=words[words.index("--secret-id") + 1])["SecretString"]
        self.trusted, self.services_at, self.first_options = stage.trusted, stage.names_at, stage.variables["options"]

    def eider(self, *arguments: str, said: str = "") -> str:
        return self.machines()[0].eider(*arguments, said=said)

    def admin_url(self) -> AbstractContextManager[str]:
        return nullcontext(self.stage.service.output("console_url").removesuffix("/console"))

    def configure(self, settings: Settings) -> None:
        def reference(name: str) -> str:
            secret = (name, settings.secrets[name])
            if secret not in self.secret_arns:
                self.secret_arns[secret] = self.stage.cloud.secrets.create_secret(Name=name, SecretString=secret[1])["ARN"]
            return f"aws-secret:{self.secret_arns[secret]}"

        for name, text in settings.files.items():
            (self.directory / name).write_text(text)
        self.stage.variables |= {
            "options": self.first_options | dict(dotted(settings.with_secrets(reference))),
            "secret_arns": [*self.stage.bucket_secrets.values(), *self.secret_arns.values()],
            "files": {name: str(self.directory / name) for name in settings.files},
        }
        try:
            self.apply(self.binary)
        except AssertionError as error:
            raise Refused(error) from error

    def prepare_second_domain(self) -> None:
        """`additional_domains` has had it since the first `apply`."""

    def import_directory(self, directory: Path) -> None:
        shutil.copytree(directory, f"/proc/{self.machines()[0].first_process}/root/var/tmp/old")
        self.eider("import", "/var/tmp/old")

    def revoke_token(self) -> None:
        bucket = self.stage.bucket
        before = bucket.read_all("revocations")
        self.eider("token", "remove", "leaked")
        until("the bucket has the revocation", lambda: bucket.read_all("revocations") != before)

    def install_last_release(self) -> None:
        if "EIDER_OLDER" not in os.environ:
            raise LeftOut("EIDER_OLDER does not name a binary of the last release")
        self.stage.check_requests()
        run("strip", "-o", self.directory / "released", os.environ["EIDER_OLDER"])
        self.remove_data()
        self.stage.variables = self.stage.inputs()
        # The last release has no such options.
        options = self.stage.variables["options"]
        self.stage.variables["options"] = {name: value for name, value in options.items() if not name.startswith("backup.")}
        self.stage.use_modules(LAST_RELEASE)
        self.apply(self.directory / "released")

    def upgrade(self) -> None:
        self.stage.variables = self.stage.inputs()
        self.stage.use_modules(None)
        self.apply(self.binary)

    def explain(self) -> str:
        return "\n".join(machine.explain() for machine in self.machines())

    def close(self) -> None:
        if hasattr(self, "stage"):
            self.stage.close()


class Cluster(Aws):
    def install(self) -> None:
        self.play = play.Play(self.unstripped, self.directory, ADMINISTRATION)
        self.stage, self.group = self.play.stage, self.play.group
        self.read_outputs(self.stage.service.output("first_login")["password"])
        self.play.settle(600)

    def machines(self) -> list[Machine]:
        return self.group.machines() or [instance.machine for instance in self.group.instances]

    def apply(self, binary: Path) -> None:
        before = self.stage.service.user_data()
        self.stage.apply(binary)
        if self.stage.service.user_data() != before:
            self.stage.store()
            self.group.template += 1
        self.group.wanted = 3
        self.play.settle(900)

    def back_up(self) -> None:
        self.eider("token", "add", "leaked", "--scope=messages:write")
        self.stage.take_snapshot("story")
        self.backed_up_at = time.monotonic()

    def restore(self) -> None:
        """The new instances have new disks, and must not bring back a token that was removed meanwhile."""
        old = self.stage.database
        self.revoke_token()
        play.stop_all(self.play)
        # A database that was in use within two minutes counts as that of a running cluster. A restore in RDS takes longer.
        until("the snapshot is two minutes old", lambda: time.monotonic() > self.backed_up_at + 120, 130)
        # The new policy names the new database's secret instead of the old one's.
        self.stage.check_requests()
        self.stage.cloud.requests.clear()
        self.stage.restore("story")
        play.recover(self.play)
        assert "leaked" not in self.eider("token", "list")
        assert self.stage.database.connected() == {machine.address for machine in self.machines()} and not old.connected()

    def rotate_database_password(self) -> None:
        self.stage.change_password()
        members = {machine.address for machine in self.machines()}
        until("all members are connected again", lambda: self.stage.database.connected() == members)

    def remove_data(self) -> None:
        with self.group.lock:
            self.group.wanted = 0
            for instance in self.group.instances[:]:
                self.group.forget(instance)
        self.stage.database.sql(f"DROP DATABASE {USER} WITH (FORCE)", f"CREATE DATABASE {USER}")
        self.play.cluster = None


class Single(Aws):
    stage: OneMachine

    def install(self) -> None:
        run("strip", "-o", self.binary, self.unstripped)
        self.stage = OneMachine(self.binary, self.directory, ADMINISTRATION)
        self.read_outputs(self.stage.service.output("first_password"))
        self.wait_for_server()

    def machines(self) -> list[Machine]:
        return [self.stage.machine]

    def wait_for_server(self) -> None:
        def is_ready() -> bool:
            with suppress(AssertionError):
                return "ready" in self.eider("status")
            return False

        until("cloud-init has finished", lambda: "finished at" in self.stage.machine.first_words(), 300)
        until("the server is ready", is_ready)
        self.stage.machine.shell("mountpoint", "/var/lib/eider")

    def apply(self, binary: Path) -> None:
        service = self.stage.service
        service.set_variables(self.stage.variables | {"binary": str(binary)})
        service.apply("-target=module.options.terraform_data.check")
        self.stage.apply(binary)
        self.stage.follow_state()
        self.wait_for_server()

    def back_up(self) -> None:
        self.eider("token", "add", "leaked", "--scope=messages:write")
        self.eider("backup")
        self.snapshot = self.stage.snapshot_volume()

    def restore(self) -> None:
        """Follows both ways of docs/deploy/aws-one-machine.md. Neither may bring back a token that was removed meanwhile."""
        self.revoke_token()

        self.remove_data()
        self.stage.variables["restore_snapshot"] = self.snapshot
        self.apply(self.binary)
        assert "leaked" not in self.eider("token", "list")
        assert "earlier@" in self.eider("room", "list")

        self.remove_data()
        del self.stage.variables["restore_snapshot"]
        self.apply(self.binary)
        assert "earlier@" not in self.eider("room", "list")
        machine = self.stage.machine
        machine.shell("systemctl", "stop", "eider")
        self.eider("restore", "--adopt", "--replace", "--latest")
        machine.shell("systemctl", "start", "eider")
        self.wait_for_server()
        assert "leaked" not in self.eider("token", "list")

    def rotate_database_password(self) -> None:
        raise LeftOut("the layout uses SQLite, which has no password")

    def remove_data(self) -> None:
        self.stage.service.tofu("state", "rm", "aws_ebs_volume.data")


def main() -> None:
    # Process 1 of a namespace ignores signals that have no handler.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    layout = {"cluster": Cluster, "one-machine": Single}[sys.argv[3]]
    print(f"terraform/aws, layout {sys.argv[3]}", flush=True)
    with closing(layout(Path(sys.argv[1]).resolve(), Path(sys.argv[2]))) as deployment:
        try:
            story.tell(deployment)
        except TimeoutError:
            print(deployment.explain(), flush=True)
            raise


if __name__ == "__main__":
    main()
