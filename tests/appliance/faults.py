"""What a new machine needs fails, one thing after the other: its log says what, and the next try succeeds."""

import tomllib

from group import Group
from machine import Machine
from stage import Stage
from steps import until


def meet(stage: Stage) -> None:
    """One machine more is wanted, and it meets them all."""
    group = stage.group
    [program] = [key for key in stage.all_planned("aws_s3_object") if key.startswith("machine/program/")]
    stage.bucket.client.put_object(Bucket=stage.bucket.name, Key=program, Body=b"another program")
    stage.bucket.stop()
    group.wanted += 1
    machine = new_machine(group)
    says(machine, "Connection refused>; trying again")
    stage.bucket.start()
    says(machine, "its SHA-256 is ")

    options = tomllib.loads(machine.shell("cat", "/etc/eider/eider.toml"))
    secret = options["cluster"]["join_secret"].removeprefix("aws-secret:")
    stage.cloud.secrets.delete_secret(SecretId=secret)
    group.refusal = "AccessDenied"
    stage.store()
    until("the server names the secret", lambda: f"cluster.join_secret = aws-secret:{secret}" in stage.sent_log(machine))
    stage.cloud.secrets.restore_secret(SecretId=secret)
    until("the server says that the group refuses it", lambda: "AccessDenied" in machine.log())
    group.refusal = None


def new_machine(group: Group) -> Machine:
    """The one that does not serve yet, once its system runs."""
    [new] = until("a machine begins", lambda: [one.machine for one in group.instances if one.waits_at])
    return new


def says(machine: Machine, what: str) -> None:
    until(f"the machine says {what!r}", lambda: what in machine.first_words())
