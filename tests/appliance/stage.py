"""The service as the module plans it, with all that it stands on: network, names, bucket, authority, database, balancer."""

import json
import re
import secrets
import shutil
from collections.abc import Callable
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Any

import emulator
import firewall
import nameserver
from authority import Authority
from balancer import Balancer
from bucket import Bucket
from certificates import Certificates
from cloud import KEY, SECRET, Cloud
from database import USER, Database
from group import Group
from machine import Machine, Place
from nameserver import NameServer
from rights import Request, refused
from service import PROVIDER, Workspace
from steps import ROOT, run

TOOLS = ROOT / "target/tools"
BRIDGE = "cloud"
DOMAIN, SECOND_DOMAIN = "example.org", "second.test"
BUCKETS, AUTHORITY = "s3.test", "acme.test"
# Where machines have the authority that vouches for both.
TRUSTED = "/usr/local/share/ca-certificates/tests.crt"


def with_test_names(text: str) -> str:
    """Replaces the names that AWS gives to buckets, databases and load balancers with names that lead nowhere else."""
    text = text.replace(f".s3.{emulator.REGION}.amazonaws.com", f".{BUCKETS}")
    return re.sub(r"\.(rds|elb)\.amazonaws\.com", r".\1.test", text)


class Stage:
    MODULE = "terraform/aws"

    def __init__(self, eider: Path, directory: Path, story_inputs: dict[str, Any] | None = None) -> None:
        """With `story_inputs`, the service also has a second domain."""
        self.directory = directory
        self.certificates = Certificates(directory)
        self.cloud = Cloud()
        self.zone = emulator.hosted_zone()
        self.service = Workspace(self.MODULE)
        self.service.configure({"provider": {"aws": PROVIDER}})
        self.bucket_secrets = {
            name: self.cloud.secrets.create_secret(Name=name, SecretString=value)["ARN"]
            for name, value in (("access_key", KEY), ("secret_key", SECRET))
        }
        self.variables = self.inputs()
        self.second_zone = emulator.hosted_zone(SECOND_DOMAIN)
        if story_inputs:
            self.variables |= story_inputs | {"options": self.variables["options"] | story_inputs["options"]}
            self.variables["additional_domains"] = {SECOND_DOMAIN: self.second_zone}
        self.apply(eider)
        self.network = IPv4Network(self.planned("aws_vpc")["cidr_block"])
        self.machines = 0
        self.snapshots: dict[str, Path] = {}
        # Names that somebody asked for and that nobody has.
        self.unknown: set[str] = set()
        self.build_network()
        self.start_services()
        self.store()
        self.begin()

    def inputs(self) -> dict[str, Any]:
        # The gateway that stands for S3 takes no keys that come with a token, as those of a role do.
        bucket = {"endpoint": f"https://{BUCKETS}"} | {name: f"aws-secret:{arn}" for name, arn in self.bucket_secrets.items()}
        options = {
            **{f"{section}.bucket.{name}": value for section in ("uploads", "backup") for name, value in bucket.items()},
            # All machines at once give their part to nobody, and wait so long for somebody.
            "cluster.leave_seconds": 60,
            "acme.directory_url": f"https://{AUTHORITY}/dir",
            "acme.ca_file": TRUSTED,
        }
        required = {"domain": DOMAIN, "zone_id": self.zone, "agree_terms": True, "auto_recover": True}
        required["secret_arns"] = list(self.bucket_secrets.values())
        return required | {"calls": True, "options": options, "database_ca_file": str(self.certificates.authority)}

    def apply(self, eider: Path) -> None:
        """With this program of the server."""
        self.variables["binary"] = str(eider)
        self.service.set_variables(self.variables)
        self.service.apply()

    def upgrade(self, eider: Path) -> None:
        """Gives the service another program, as an operator does: the group replaces its machines by itself."""
        self.apply(eider)
        self.store()
        self.group.template += 1

    def use_modules(self, commit: str | None) -> None:
        """Replaces the modules with those of a commit or of the work tree, and keeps the state."""
        service = self.service
        state = (service.root / "terraform.tfstate").read_text()
        service.copy_modules()
        if commit:
            shutil.rmtree(service.folder / "terraform")
            run("sh", "-c", 'git -C "$0" archive "$1" terraform | tar --extract --directory "$2"', ROOT, commit, service.folder)
        (service.root / "terraform.tfstate").write_text(state)
        service.configure({"provider": {"aws": PROVIDER}})

    def ingress_rules(self, group: str) -> list[dict[str, Any]]:
        resources = [one for one in self.service.state()["resources"] if one["type"] == "aws_vpc_security_group_ingress_rule"]
        rules = [instance["attributes"] for resource in resources for instance in resource["instances"]]
        return [rule for rule in rules if rule["security_group_id"] == group]

    def check_requests(self) -> tuple[dict[str, Any], set[Request]]:
        """Machines may do what they have done. Returns their policy and their requests."""
        policy = json.loads(self.planned("aws_iam_role_policy")["policy"])
        asked = self.cloud.requests | self.bucket.requests()
        assert not refused(policy, asked), refused(policy, asked)
        return policy, asked

    def all_planned(self, kind: str) -> dict[str, dict[str, Any]]:
        """The attributes of all resources of a type, by their keys."""
        return json.loads(with_test_names(json.dumps(self.service.resources(kind))))

    def planned(self, kind: str) -> dict[str, Any]:
        [found] = self.all_planned(kind).values()
        return found

    def sent_log(self, machine: Machine) -> str:
        """The machine's log in CloudWatch, in the group that the module's output names."""
        group = self.service.output("commands")["logs"].split()[3]
        found = emulator.client("logs").filter_log_events(logGroupName=group, logStreamNames=[machine.name])
        return "\n".join(event["message"] for event in found["events"])

    def subnets(self, kind: str) -> dict[str, IPv4Address]:
        """Where addresses begin in the subnets of a kind, by zone."""
        found = self.all_planned("aws_subnet").items()
        return {
            one["availability_zone"]: IPv4Network(one["cidr_block"])[10] for name, one in found if name.startswith(f"{kind}-")
        }

    def build_network(self) -> None:
        """One bridge that all share. Nothing leads out of it."""
        # As in a network of AWS, names are answered at its third address.
        self.names_at, *services = (str(self.network[at]) for at in (2, -2, -3, -4))
        self.metadata_at, self.bucket_at, self.authority_at = services
        self.addresses: dict[str, str] = {}
        run("mount", "-t", "tmpfs", "none", "/run/netns")
        resolver = self.directory / "resolv.conf"
        resolver.write_text(f"nameserver {self.names_at}\n")
        run("mount", "--bind", resolver, "/etc/resolv.conf")
        # With an address of its own: else it has that of some machine, and another one once that ends.
        run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:01", "type", "bridge")
        for address in (self.names_at, *services, *self.place_services()):
            run("ip", "address", "add", f"{address}/{self.network.prefixlen}", "dev", BRIDGE)
        run("ip", "link", "set", BRIDGE, "up")
        self.addresses |= {
            BUCKETS: self.bucket_at,
            self.planned("aws_s3_bucket")["bucket_regional_domain_name"]: self.bucket_at,
            AUTHORITY: self.authority_at,
        }
        self.records = list(self.all_planned("aws_route53_record").values())
        NameServer(self.names_at, self.find)

    def place_services(self) -> list[str]:
        """Chooses the addresses of the load balancer and the databases."""
        self.balancer_at = str(min(self.subnets("balancer").values()))
        self.addresses[self.planned("aws_lb")["dns_name"]] = self.balancer_at
        # A primary and its standby, and the same for a restored database.
        zones = sorted(self.subnets("database").values())[:2]
        self.databases_at = [str(address + offset) for offset in (0, 1) for address in zones]
        return [self.balancer_at, *self.databases_at]

    def find(self, name: str, kind: int) -> list[bytes] | None:
        """What the DNS says: the planned records, and TXT records that members set."""
        if name in self.addresses:
            return [nameserver.address(self.addresses[name])] if kind == nameserver.A else []
        records = [record for record in self.records if record["name"] == name]
        texts = self.cloud.texts(self.second_zone if name.endswith(SECOND_DOMAIN) else self.zone, name)
        if not records and texts is None:
            self.unknown.add(name)
            return None
        if kind == nameserver.TXT:
            return [nameserver.text(text) for text in texts or []]
        if kind == nameserver.SRV:
            return [nameserver.service(one) for record in records if record["type"] == "SRV" for one in record["records"]]
        aliases = [record["alias"][0]["name"] for record in records if record["type"] == "A" and kind == nameserver.A]
        return [nameserver.address(self.addresses[alias]) for alias in aliases]

    def start_services(self) -> None:
        vouched = self.certificates.make
        self.bucket = Bucket(
            self.directory, self.bucket_at, BUCKETS, vouched(BUCKETS, f"*.{BUCKETS}"), self.certificates.authority
        )
        self.bucket.make(self.planned("aws_s3_bucket")["bucket"], self.planned("aws_s3_bucket_policy")["policy"])
        self.authority = Authority(self.directory, self.authority_at, AUTHORITY, vouched(AUTHORITY), self.names_at)
        # Who looks at the service from outside trusts both.
        self.trusted = self.directory / "trusted.pem"
        own = self.certificates.authority
        self.trusted.write_text(own.read_text() + self.authority.public(own))

    def start_database(self, addresses: list[str], snapshot: Path | None = None) -> None:
        """The one that the module has created last, with the password that RDS has chosen."""
        database = self.planned("aws_db_instance")
        self.addresses[database["address"]] = addresses[0]
        self.managed = database["master_user_secret"][0]["secret_arn"]
        password = json.loads(self.cloud.secrets.get_secret_value(SecretId=self.managed)["SecretString"])["password"]
        certificate = self.certificates.make(database["address"])
        self.database = Database(self.directory, addresses, str(self.network), certificate, password, snapshot)

    def take_snapshot(self, name: str) -> None:
        """moto keeps the record of the snapshot, and PostgreSQL's own tool copies the data."""
        identifier = self.service.output("database")["identifier"]
        emulator.client("rds").create_db_snapshot(DBInstanceIdentifier=identifier, DBSnapshotIdentifier=name)
        self.snapshots[name] = self.database.snapshot()

    def restore(self, name: str) -> None:
        """Follows docs/deploy/aws-databases.md. The old database keeps running."""
        self.service.tofu("state", "rm", "aws_db_instance.main")
        self.variables["restore_snapshot"] = name
        self.upgrade(Path(self.variables["binary"]))
        self.start_database(self.databases_at[2:], self.snapshots[self.planned("aws_db_instance")["snapshot_identifier"]])

    def change_password(self) -> None:
        """As RDS does by itself, and the database's machine changes at the same time."""
        password = secrets.token_hex()
        value = json.dumps({"username": USER, "password": password})
        self.cloud.secrets.put_secret_value(SecretId=self.managed, SecretString=value)
        self.database.change_password(password)

    def store(self) -> None:
        """Puts into the bucket what the module puts there."""
        for file in self.all_planned("aws_s3_object").values():
            self.bucket.put(file["key"], self.service.root / file["source"])

    def begin(self) -> None:
        """The group's first machines boot."""
        self.start_database(self.databases_at[:2])
        self.enforce_group("balancer", self.balancer_at)
        listeners, targets = self.all_planned("aws_lb_listener"), self.all_planned("aws_lb_target_group")
        self.balancer = Balancer(self.directory, self.balancer_at, list(listeners.values()), list(targets.values()))
        self.prepare_machines(lambda: self.group)
        self.group = Group(self.planned("aws_autoscaling_group"), sorted(self.subnets("machines")), self.launch, self.balancer)

    def enforce_group(self, name: str, address: str, namespace: str | None = None) -> None:
        groups = {key: group["id"] for key, group in self.all_planned("aws_security_group").items()}
        subnets = [one["cidr_block"] for key, one in self.all_planned("aws_subnet").items() if key.startswith("machines-")]
        members = {groups["balancer"]: [self.balancer_at], groups["machines"]: subnets}
        firewall.enforce(self.ingress_rules(groups[name]), members, address, namespace)

    def prepare_machines(self, group: Callable[[], Any]) -> None:
        environment = self.cloud.answer(self.metadata_at, group)
        self.place = Place(
            trees=f"{self.tree(environment)}:{TOOLS / 'appliance/tree'}",
            directory=self.directory / "machines",
            cgroups=self.mount_cgroups(),
            bridge=BRIDGE,
            bits=self.network.prefixlen,
            environment=environment,
        )

    def close(self) -> None:
        """Ends what would outlive this process."""
        self.group.close()
        self.place.cgroups.rmdir()

    def launch(self, zone: str) -> Machine:
        self.machines += 1
        address = self.subnets("machines")[zone] + self.machines
        user_data = with_test_names(self.service.user_data())
        machine = Machine(self.place, self.machines, str(address), zone, user_data)
        self.enforce_group("machines", machine.address, machine.name)
        return machine

    def mount_cgroups(self) -> Path:
        folder = self.directory / "cgroups"
        folder.mkdir()
        run("mount", "-t", "cgroup2", "none", folder)
        return folder / self.directory.name

    def tree(self, environment: dict[str, str]) -> Path:
        """What lies over the files of Debian on each machine: where it is."""
        over = self.directory / "over"
        variables = " ".join(f"{name}={value}" for name, value in environment.items())
        boot = ["datasource_list: [ NoCloud ]", "network: {config: disabled}", "ssh_genkeytypes: []"]
        files = {
            "etc/resolv.conf": (self.directory / "resolv.conf").read_text(),
            # Its network is there before it starts, it looks for its user data nowhere else, and nobody comes by SSH.
            "etc/cloud/cloud.cfg.d/99-tests.cfg": "\n".join(boot),
            "etc/systemd/system.conf.d/tests.conf": f"[Manager]\nDefaultEnvironment={variables}\n",
            TRUSTED.lstrip("/"): self.certificates.authority.read_text(),
            "etc/ssl/certs/ca-certificates.crt": self.certificates.authority.read_text(),
        }
        for name, text in files.items():
            (over / name).parent.mkdir(parents=True, exist_ok=True)
            (over / name).write_text(text)
        return over
