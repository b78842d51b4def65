"""Whole life cycles with the real provider."""

import base64
import hashlib
import json
import re
import shutil
import subprocess
import tomllib
import unittest
import zipfile
from typing import Any

import emulator
from inputs import ARN, EIDER, check_configuration, server_options
from plans import COMPANY, DEFAULT_TAGS, EVERYTHING, KEY, ONLY_SSH, operations
from rights import Request, listed, refused, unused
from service import ARM64, CLUSTER, ONE_MACHINE, ROOT, Workspace, program

LAST_RELEASE = (ROOT / "tests/story/last-release").read_text().strip()


def changes(plan: dict[str, Any]) -> dict[str, list[str]]:
    """The actions of a plan, by the addresses of resources."""
    managed = [one for one in plan["resource_changes"] if one["mode"] == "managed"]
    return {one["address"]: one["change"]["actions"] for one in managed if one["change"]["actions"] != ["no-op"]}


def explain(plan: dict[str, Any]) -> str:
    """The attributes that a plan changes."""
    return "\n".join(
        f"{one['address']}.{name}: {before} -> {after}"[:300]
        for one in plan["resource_changes"]
        for name, before in (one["change"]["before"] or {}).items()
        if (after := (one["change"]["after"] or {}).get(name)) != before
    )


def stored_secrets(workspace: Workspace, deployment: str) -> dict[str, str]:
    """The values that Secrets Manager has for the secrets of a deployment, by their keys."""
    values = {}
    for key, secret in workspace.resources("aws_secretsmanager_secret", deployment).items():
        value = emulator.client("secretsmanager").get_secret_value(SecretId=secret["arn"])["SecretString"]
        values[key] = json.loads(value)["password"] if key == "database" else value
    return values


def leaks(workspace: Workspace, plan: dict[str, Any], deployments: list[str]) -> set[str]:
    """The places that contain a secret of the deployments. `plan` is the saved plan."""
    with zipfile.ZipFile(workspace.root / "plan") as archive:
        places = {f"plan file: {name}": archive.read(name).decode(errors="replace") for name in archive.namelist()}
    places["shown plan"] = json.dumps(plan)
    places["state"] = json.dumps(workspace.state())
    places["user data"] = "".join(map(workspace.user_data, deployments))
    secrets = [value for name in deployments for value in stored_secrets(workspace, name).values()]
    return {place for place, text in places.items() if any(secret in text for secret in secrets)}


def denied_actions(workspace: Workspace, deployment: str) -> dict[tuple[str, str], Any]:
    """The actions that the bucket's policy denies and their key patterns, each with its condition."""
    [policy] = workspace.resources("aws_s3_bucket_policy", deployment).values()
    statements = [one for one in json.loads(policy["policy"])["Statement"] if one["Effect"] == "Deny"]
    return {
        (action, resource.partition("/")[2]): one.get("Condition")
        for one in statements
        for action in listed(one["Action"])
        for resource in listed(one["Resource"])
    }


def delete_database(identifier: str) -> None:
    rds = emulator.client("rds")
    rds.modify_db_instance(DBInstanceIdentifier=identifier, DeletionProtection=False)
    rds.delete_db_instance(DBInstanceIdentifier=identifier, SkipFinalSnapshot=True)


def txt_record(name: str, zone_id: str | None = None, kind: str = "TXT") -> Request:
    key = "route53:ChangeResourceRecordSets"
    zone = f"arn:aws:route53:::hostedzone/{zone_id or emulator.hosted_zone()}"
    return Request(key, zone, {f"{key}NormalizedRecordNames": [name], f"{key}RecordTypes": [kind]})


def requests(options: dict[str, Any], inputs: dict[str, Any]) -> tuple[list[Request], list[Request]]:
    """The requests that a server with these options sends to AWS, and some that it must not be allowed."""
    secrets = [options["first_account"]["password"], *(one["secret"] for one in options.get("components", []))]
    needed = [txt_record("_acme-challenge.example.org"), txt_record("_acme-challenge.xmpp.example.org")]
    needed += [Request("route53:GetChange", "arn:aws:route53:::change/C0123456789")]
    others = [
        txt_record("example.org"),
        txt_record("_acme-challenge.example.org", kind="A"),
        txt_record("_acme-challenge.example.org", zone_id="Z0123456789"),
        Request("secretsmanager:GetSecretValue", "arn:aws:secretsmanager:eu-central-1:123456789012:secret:another"),
        Request("iam:PassRole", "arn:aws:iam::123456789012:role/another"),
    ]
    needed += [txt_record(f"_acme-challenge.{name}", zone) for name, zone in inputs.get("additional_domains", {}).items()]
    logs = "arn:aws:logs:eu-central-1:123456789012:log-group:/eider/"
    for action in ("logs:CreateLogStream", "logs:PutLogEvents"):
        needed.append(Request(action, f"{logs}{options['hosts'][0]['name']}:log-stream:i-1"))
        others.append(Request(action, f"{logs}another:log-stream:i-1"))
    channels = [f"ssmmessages:{verb}{kind}Channel" for verb in ("Create", "Open") for kind in ("Control", "Data")]
    sessions = [Request(action, "*") for action in ["ssm:UpdateInstanceInformation", *channels]]
    (needed if inputs.get("session_manager") else others).extend(sessions)
    if "cluster" in options:
        secrets += [options["cluster"]["join_secret"], options["storage"]["password"]]
        place = options["uploads"]["bucket"]
        bucket = f"arn:aws:s3:::{place['name']}"
        files = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
        needed += [Request(action, f"{bucket}/{place['prefix']}ab/abcdef") for action in files]
        # A question for a file that is not there needs this right too, and names no prefix.
        needed += [Request("s3:ListBucket", bucket, {"s3:prefix": [place["prefix"]]}), Request("s3:ListBucket", bucket)]
        groups = "arn:aws:autoscaling:eu-central-1:123456789012:autoScalingGroup:0123:autoScalingGroupName/"
        hooks = ["autoscaling:CompleteLifecycleAction", "autoscaling:RecordLifecycleActionHeartbeat"]
        needed += [Request(action, groups + options["cluster"]["autoscaling_group"]) for action in hooks]
        others += [Request(action, groups + "another") for action in hooks]
        others += [Request("autoscaling:SetDesiredCapacity", groups + options["cluster"]["autoscaling_group"])]
    place = options["backup"]["bucket"]
    bucket = f"arn:aws:s3:::{place['name']}"
    files = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]
    needed += [Request(action, f"{bucket}/{place['prefix']}id/first.backup") for action in files]
    needed += [Request("s3:ListBucket", bucket)]
    others += [Request(action, f"{bucket}/machine/program") for action in files]
    others += [Request("s3:PutBucketPolicy", bucket), Request("s3:DeleteBucket", bucket)]
    for secret in secrets:
        arn = secret.removeprefix("aws-secret:").partition("#")[0]
        needed.append(Request("secretsmanager:GetSecretValue", arn))
        others.append(Request("secretsmanager:PutSecretValue", arn))
    return needed, others


class LifeCycles(unittest.TestCase):
    """The deployments share each run of OpenTofu."""

    def test_apply_upgrade_restore_and_destroy(self) -> None:
        self.workspace = self.enterContext(Workspace())
        secrets, self.rds = emulator.client("secretsmanager"), emulator.client("rds")
        gateway = secrets.create_secret(Name=ARN.rpartition(":")[2], SecretString="a secret of the gateway")["ARN"]
        options = {
            "components": [{"name": "irc.example.org", "secret": f"aws-secret:{gateway}"}],
            "cluster.leave_seconds": 60,
            "hosts.additional_names": ["a.example.org"],
            "registration.instructions": "ü" * 4800,
        }
        self.deployments: dict[str, dict[str, Any]] = {
            "default": {},
            "everything": EVERYTHING | {"options": options, "secret_arns": [gateway]},
            "existing": {"vpc": emulator.create_vpc(), "calls": True} | operations() | {"additional_domains": {}},
            "one": {"source": ONE_MACHINE, "calls": True} | operations(),
        }
        self.clusters = ["default", "everything", "existing"]
        for step in (self.create, self.upgrade, self.update_debian, self.rotate_join_secret, self.restore, self.destroy):
            print(step.__name__, flush=True)
            step()

    def change(self, names: list[str], **inputs: Any) -> None:
        for name in names:
            self.deployments[name] |= inputs
        self.workspace.deploy(self.deployments)

    def assert_settled(self) -> None:
        plan = self.workspace.plan()
        with self.subTest("nothing is left to do"):
            self.assertEqual(changes(plan), {}, explain(plan))
        self.assert_no_leaks(plan)

    def assert_no_leaks(self, plan: dict[str, Any]) -> None:
        with self.subTest("no secret has leaked"):
            self.assertEqual(leaks(self.workspace, plan, [*self.deployments]), set())

    def create(self) -> None:
        self.workspace.deploy(self.deployments)
        plan = self.workspace.plan()
        self.workspace.apply("plan")
        self.assert_no_leaks(plan)
        # Newer images are no reason for a change.
        self.newer_images = emulator.publish_newer_images()
        self.assert_settled()
        for check in (self.check_secrets, self.check_rights, self.check_options, self.check_backups):
            with self.subTest(check.__name__):
                check()

    def options(self, name: str) -> dict[str, Any]:
        return tomllib.loads(server_options(self.workspace.user_data(name)))

    def check_secrets(self) -> None:
        expected = {"everything": ["database", "join", "password"], "one": ["password"]}
        for name in self.deployments:
            secrets = stored_secrets(self.workspace, name)
            self.assertCountEqual(secrets, expected.get(name, ["join", "password"]))
            for key, value in secrets.items():
                self.assertRegex(value, "^[0-9a-f]{32}$" if key == "join" else "^[0-9a-zA-Z]{32}$")

    def check_rights(self) -> None:
        for name in self.deployments:
            policy = json.loads(self.workspace.resources("aws_iam_role_policy", name)["machine"]["policy"])
            needed, others = requests(self.options(name), self.deployments[name])
            self.assertEqual(refused(policy, needed), [])
            self.assertEqual(refused(policy, others), others)
            self.assertEqual(unused(policy, needed), [], "rights that nobody needs")

    def check_options(self) -> None:
        access = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_ENDPOINT_URL": emulator.URL}
        for name in self.deployments:
            check_configuration(server_options(self.workspace.user_data(name)), environment=access)
            self.assertEqual(self.options(name)["alerts"]["recipients"], [f"admin@{name}.example.org"])
        self.assertEqual(self.options("one")["public_name"], "xmpp.one.example.org")
        overridden = self.options("everything")
        self.assertEqual(overridden["cluster"]["leave_seconds"], 60)
        self.assertEqual(overridden["hosts"][0]["additional_names"], ["a.example.org"])
        # Only the load balancer may send PROXY headers.
        for name in self.clusters:
            ids = self.workspace.output(name)["vpc"]["load_balancer_subnet_ids"]
            ranges = [one["CidrBlock"] for one in emulator.client("ec2").describe_subnets(SubnetIds=ids)["Subnets"]]
            self.assertCountEqual(self.options(name)["listeners"]["c2s"][0]["proxy_networks"], ranges)

    def check_backups(self) -> None:
        one, place = self.options("one"), self.options("one")["backup"]["bucket"]
        self.assertNotIn("uploads", one)
        self.assertEqual(self.workspace.output("one")["backups"], f"s3://{place['name']}/{place['prefix']}")
        denied, outputs = denied_actions(self.workspace, "default"), self.workspace.output("default")
        cluster = self.options("default")
        destination = {"name": outputs["bucket"]["name"], "region": emulator.REGION, "prefix": "backups/"}
        self.assertEqual(cluster["backup"], {"by_provider": True, "bucket": destination})
        self.assertEqual(cluster["uploads"]["bucket"], destination | {"prefix": "uploads/"})
        self.assertIsNone(denied["s3:DeleteBucket", ""])
        for action in ("s3:DeleteObject", "s3:DeleteObjectVersion"):
            for keys in ("uploads/*", "backups/*"):
                self.assertEqual(denied[action, keys], {"ArnNotEquals": {"aws:PrincipalArn": outputs["role"]["arn"]}})
        self.assertNotIn("Status", emulator.client("s3").get_bucket_versioning(Bucket=outputs["bucket"]["name"]))

    def rotate_join_secret(self) -> None:
        """Follows the manual."""
        arns: list[str] = []

        def read_by_new_instances() -> list[str]:
            """Instances of the previous step must still be able to read their secret too."""
            arns.append(self.options("default")["cluster"]["join_secret"].removeprefix("aws-secret:"))
            policy = json.loads(self.workspace.resources("aws_iam_role_policy", "default")["machine"]["policy"])
            self.assertEqual(refused(policy, [Request("secretsmanager:GetSecretValue", arn) for arn in arns[-2:]]), [])
            values = [emulator.client("secretsmanager").get_secret_value(SecretId=arn)["SecretString"] for arn in arns[-2:]]
            return values[-1].split()

        [old] = read_by_new_instances()
        self.change(["default"], join_secrets={"newest": 2})
        plan = self.workspace.plan()
        self.workspace.apply("plan")
        self.assert_no_leaks(plan)
        new, previous = read_by_new_instances()
        self.assertEqual((previous, new == old), (old, False))

        self.change(["default"], join_secrets={"newest": 2, "oldest": 2})
        self.workspace.apply()
        self.assertEqual(read_by_new_instances(), [new])
        self.assertEqual(stored_secrets(self.workspace, "default")["join"], old)

    def upgrade(self) -> None:
        self.change([*self.deployments], binary=program(self.workspace.folder / "newer", ARM64, b"newer"))
        machines = ["aws_autoscaling_group.members", "aws_launch_template.machine"]
        for binary in ("arm64", "newer"):
            digest = hashlib.sha256((self.workspace.folder / binary).read_bytes()).hexdigest()
            machines.append(f'aws_s3_object.machine["machine/program/{digest}"]')
        machine = ["aws_instance.main", "aws_s3_object.program", "aws_volume_attachment.data", "aws_eip.main"]
        expected = [f"module.{name}.{address}" for name in self.clusters for address in machines]
        expected += [f"module.{name}.module.options.terraform_data.check" for name in self.deployments]
        plan = self.workspace.plan()
        with self.subTest("an upgrade changes only machines"):
            self.assertCountEqual(changes(plan), expected + [f"module.one.{one}" for one in machine], explain(plan))
        self.workspace.apply("plan")
        self.assert_settled()

    def update_debian(self) -> None:
        self.workspace.apply("-replace=module.default.terraform_data.image")
        self.assertIn(self.workspace.resources("aws_launch_template", "default")["machine"]["image_id"], self.newer_images)

    def restore(self) -> None:
        """Follows the manual, from a snapshot and from a point in time."""
        before = {name: self.workspace.output(name)["database"] for name in ("default", "everything")}
        self.rds.create_db_snapshot(DBInstanceIdentifier=before["default"]["identifier"], DBSnapshotIdentifier="before")
        self.change(["default"], restore_snapshot="before")
        self.change(["everything"], restore_point_in_time={"source": before["everything"]["identifier"]})
        errors = self.workspace.diagnostics("plan")
        self.assertEqual(["already has one" in error for error in errors], [True, True], errors)

        self.workspace.tofu("state", "rm", *(f"module.{name}.aws_db_instance.main" for name in before))
        self.workspace.apply()
        for name, old in before.items():
            new = self.workspace.output(name)["database"]
            self.assertNotEqual(new["address"], old["address"])
            self.assertIn(f"@{new['address']}:", self.options(name)["storage"]["dsn"])
            self.assertIn(new["secret_arn"], self.options(name)["storage"]["password"])
        databases = self.workspace.resources("aws_db_instance", "everything")
        self.assertEqual(databases["reader"]["replicate_source_db"], databases["main"]["identifier"])

        self.change([*before], restore_snapshot=None, restore_point_in_time=None)
        self.assert_settled()
        # The old databases are still there.
        for old in before.values():
            delete_database(old["identifier"])

    def destroy(self) -> None:
        self.change(self.clusters, deletion_protection=False)
        self.workspace.apply()
        self.assertEqual(denied_actions(self.workspace, "default").keys(), {("s3:*", ""), ("s3:*", "*")})
        final = [self.workspace.output(name)["database"]["final_snapshot"] for name in self.clusters]
        self.workspace.edit(f"{ONE_MACHINE}/main.tf", "prevent_destroy = true", "prevent_destroy = false")
        self.workspace.apply("-destroy")
        self.assertEqual(self.workspace.state()["resources"], [])
        kept = [snapshot["DBSnapshotIdentifier"] for snapshot in self.rds.describe_db_snapshots()["DBSnapshots"]]
        self.assertLessEqual(set(final), set(kept))

        # A second deployment of the same domain needs another name for its final snapshot.
        self.workspace.apply("-target=module.default.terraform_data.deployment")
        plan = self.workspace.plan("-target=module.default.aws_db_instance.main")
        [database] = [one["change"]["after"] for one in plan["resource_changes"] if one["type"] == "aws_db_instance"]
        self.assertNotIn(database["final_snapshot_identifier"], kept)


class WithArchiveDatabase(unittest.TestCase):
    def test_restore(self) -> None:
        """Follows the manual for the main database, and then for the archive database. No instance runs, so no command does."""
        workspace, rds = self.enterContext(Workspace()), emulator.client("rds")
        inputs = {"archive_databases": {"one": {}}}
        workspace.deploy({"restored": inputs})
        workspace.apply()
        before = workspace.resources("aws_db_instance", "restored")

        group = workspace.resources("aws_autoscaling_group", "restored")["members"]["name"]
        emulator.client("autoscaling").update_auto_scaling_group(AutoScalingGroupName=group, MinSize=0, DesiredCapacity=0)
        workspace.tofu("state", "rm", "module.restored.aws_db_instance.main")
        inputs |= {"session_manager": True}
        workspace.deploy({"restored": inputs | {"restore_point_in_time": {"source": before["main"]["identifier"]}}})
        workspace.apply()
        after = workspace.resources("aws_db_instance", "restored")
        self.assertNotEqual(after["main"]["id"], before["main"]["id"])
        self.assertEqual(after["one"]["id"], before["one"]["id"])
        self.assertEqual(workspace.resources("aws_autoscaling_group", "restored")["members"]["min_size"], 3)
        workspace.deploy({"restored": inputs})
        delete_database(before["main"]["identifier"])

        name = before["one"]["identifier"]
        rds.restore_db_instance_to_point_in_time(
            SourceDBInstanceIdentifier=name,
            TargetDBInstanceIdentifier="restored",
            UseLatestRestorableTime=True,
            MultiAZ=True,
            DBSubnetGroupName=before["one"]["db_subnet_group_name"],
            VpcSecurityGroupIds=before["one"]["vpc_security_group_ids"],
        )
        for old, new in [(name, "old"), ("restored", name)]:
            rds.modify_db_instance(DBInstanceIdentifier=old, NewDBInstanceIdentifier=new, ApplyImmediately=True)
        rds.stop_db_instance(DBInstanceIdentifier="old")
        [restored] = rds.describe_db_instances(DBInstanceIdentifier=name)["DBInstances"]
        self.assertNotEqual(restored["DbiResourceId"], before["one"]["id"])
        address = 'module.restored.aws_db_instance.archive["one"]'
        workspace.tofu("state", "rm", address)
        workspace.tofu("import", address, name)
        plan = workspace.plan()
        self.assertEqual(changes(plan), {address: ["update"]}, explain(plan))
        workspace.apply("plan")
        adopted = workspace.resources("aws_db_instance", "restored")["one"]
        self.assertEqual(adopted["id"], restored["DbiResourceId"])
        self.assertEqual(adopted["address"], before["one"]["address"])
        self.assertTrue(adopted["deletion_protection"])
        rds.start_db_instance(DBInstanceIdentifier="old")
        delete_database("old")


class OneMachine(unittest.TestCase):
    def test_restore(self) -> None:
        """Follows the manual, in another zone than the default."""
        workspace, ec2 = self.enterContext(Workspace()), emulator.client("ec2")
        inputs = {"source": ONE_MACHINE, "availability_zone": f"{emulator.REGION}b"}
        workspace.deploy({"restored-one": inputs})
        workspace.apply()
        old = workspace.output("restored-one")["data_volume"]
        snapshot = ec2.create_snapshot(VolumeId=old)["SnapshotId"]
        workspace.deploy({"restored-one": inputs | {"restore_snapshot": snapshot}})
        [error] = workspace.diagnostics("plan")
        self.assertIn("already has one", error)

        workspace.tofu("state", "rm", "module.restored-one.aws_ebs_volume.data")
        workspace.apply()
        new = workspace.output("restored-one")["data_volume"]
        [volume] = ec2.describe_volumes(VolumeIds=[new])["Volumes"]
        self.assertEqual((volume["SnapshotId"], volume["AvailabilityZone"]), (snapshot, inputs["availability_zone"]))
        instance = workspace.resources("aws_instance", "restored-one")["main"]
        self.assertEqual([one["InstanceId"] for one in volume["Attachments"]], [instance["id"]])
        self.assertIn(new.replace("-", ""), instance["user_data"])

        workspace.deploy({"restored-one": inputs})
        plan = workspace.plan()
        self.assertEqual(changes(plan), {}, explain(plan))
        # The old volume is still there, and detached.
        [kept] = ec2.describe_volumes(VolumeIds=[old])["Volumes"]
        self.assertEqual(kept["State"], "available")


class SharedVpc(unittest.TestCase):
    def test_an_apply_that_failed_at_the_second_endpoint_is_corrected(self) -> None:
        workspace, vpc, ec2 = self.enterContext(Workspace()), emulator.create_vpc(), emulator.client("ec2")
        group = emulator.create_instance_connect_endpoint(vpc)

        def ssh_rules() -> set[tuple[str, str, str]]:
            groups = ec2.describe_security_groups(Filters=[{"Name": "vpc-id", "Values": [vpc["id"]]}])["SecurityGroups"]
            return {
                (one["GroupId"], direction, peer["GroupId"])
                for one in groups
                for direction, key in [("from", "IpPermissions"), ("to", "IpPermissionsEgress")]
                for rule in one[key]
                if rule.get("ToPort") == 22
                for peer in rule["UserIdGroupPairs"]
            }

        workspace.deploy({"shared": ONLY_SSH | {"vpc": vpc}})
        [error] = workspace.diagnostics("apply", "-auto-approve", "-parallelism=100")
        self.assertIn("already has an Instance Connect Endpoint", error)

        vpc["instance_connect_endpoint"] = {"security_group_id": group}
        workspace.deploy({"shared": ONLY_SSH | {"vpc": vpc}})
        plan = workspace.plan()
        # AWS would refuse to delete the module's group while a rule waits for its update.
        self.assertNotIn(["update"], changes(plan).values(), explain(plan))
        workspace.apply("plan")
        instances = workspace.output("shared")["security_groups"]["instances"]
        self.assertEqual(ssh_rules(), {(instances, "from", group), (group, "to", instances)})

        workspace.deploy({"shared": {"vpc": vpc}})
        workspace.apply()
        self.assertEqual(ssh_rules(), set())


class Company(unittest.TestCase):
    def test_the_image_can_change_but_not_the_key(self) -> None:
        workspace = self.enterContext(Workspace())
        # The first plan does not know the key's ARN.
        (workspace.root / "key.tf").write_text('resource "aws_kms_key" "own" {}')
        inputs = COMPANY | {"kms_key": "${aws_kms_key.own}", "ami_id": emulator.own_image("arm64", 11)}
        inputs |= {"local_binary": str(EIDER), "options": {"acme.challenge": "http-01"}}

        def deploy(**more: Any) -> None:
            workspace.deploy({"company": inputs | more}, default_tags=[{"tags": DEFAULT_TAGS}])

        deploy()
        workspace.apply()
        key, outputs = workspace.resources("aws_kms_key")["own"]["arn"], workspace.output("company")
        encryption = emulator.client("s3").get_bucket_encryption(Bucket=outputs["bucket"]["name"])
        self.assertIn(key, str(encryption["ServerSideEncryptionConfiguration"]))
        self.assertEqual(workspace.resources("aws_cloudwatch_log_group", "company.module.operations")["main"]["kms_key_id"], key)
        [balancer] = emulator.client("elbv2").describe_load_balancers(LoadBalancerArns=[outputs["load_balancer"]["arn"]])["LoadBalancers"]
        self.assertEqual(balancer["SecurityGroups"], [outputs["security_groups"]["load_balancer"]])

        policy = json.loads(workspace.resources("aws_iam_role_policy", "company")["machine"]["policy"])
        services = [f"{name}.{emulator.REGION}.amazonaws.com" for name in ("logs", "s3", "secretsmanager")]
        needed = [Request("kms:Decrypt", key, {"kms:ViaService": [service]}) for service in services]
        direct = Request("kms:Decrypt", key)
        self.assertEqual(refused(policy, [*needed, direct]), [direct])

        deploy(ami_id=emulator.own_image("arm64", 12))
        plan = workspace.plan()
        expected = ["terraform_data.image", "aws_launch_template.machine", "aws_autoscaling_group.members"]
        self.assertCountEqual(changes(plan), [f"module.company.{address}" for address in expected], explain(plan))

        for other in (None, {"arn": KEY}):
            deploy(kms_key=other)
            [error] = workspace.diagnostics("plan")
            self.assertIn(f"was created with {key}", error)

        # The manual's way out after the image has been deregistered.
        emulator.client("ec2").deregister_image(ImageId=inputs["ami_id"])
        deploy()
        [error] = workspace.diagnostics("plan", "-refresh=false")
        self.assertIn("no results", error)
        deploy(ami_id=None)
        self.assertCountEqual(changes(workspace.plan()), [f"module.company.{address}" for address in expected])


def permissions(workspace: Workspace, deployment: str) -> set[tuple[str, str]]:
    """Each action that the instances are allowed, with its resource."""
    policy = json.loads(workspace.resources("aws_iam_role_policy", deployment)["machine"]["policy"])
    return {(action, arn) for one in policy["Statement"] for action in listed(one["Action"]) for arn in listed(one["Resource"])}


class Upgrade(unittest.TestCase):
    def assert_new_instances_find_their_files(self, workspace: Workspace, *deployments: str) -> None:
        for name in deployments:
            [bucket] = workspace.resources("aws_s3_bucket", name).values()
            downloads = re.findall(r"fetch \S+?/(machine/\S+) (\w+)", workspace.user_data(name))
            self.assertTrue(downloads)
            for key, digest in downloads:
                content = emulator.client("s3").get_object(Bucket=bucket["bucket"], Key=key)["Body"].read()
                self.assertEqual(hashlib.sha256(content).hexdigest(), digest)

    def assert_output_is_kept(self, old: Any, new: Any) -> None:
        """An object can gain keys, and a command its region."""
        if isinstance(old, dict):
            for key, value in old.items():
                self.assert_output_is_kept(value, new[key])
        else:
            self.assertIn(new, [old, f"{old} --region {emulator.REGION}"])

    def test_a_refused_upgrade_is_reverted_or_repeated(self) -> None:
        workspace = self.enterContext(Workspace())
        old = {"local_binary": str(EIDER)}
        new = old | {"binary": program(workspace.folder / "newer", ARM64, b"newer")}
        # A hook without a secret passes the plan, and fails `eider config check`.
        bad = new | {"options": {"hooks": [{"name": "crm", "events": ["account"], "url": "https://crm.example.org/"}]}}

        def deploy(reverted: dict[str, Any], repeated: dict[str, Any]) -> None:
            workspace.deploy({"reverted": reverted, "repeated": repeated, "reverted-one": reverted | {"source": ONE_MACHINE}})

        deploy(old, old)
        workspace.apply()
        before = workspace.user_data("reverted")

        deploy(bad, bad)
        errors = workspace.diagnostics("apply", "-auto-approve", "-parallelism=100")
        self.assertEqual(["hooks" in error for error in errors], [True] * 3, errors)
        self.assert_new_instances_find_their_files(workspace, "reverted", "repeated")

        deploy(old, new)
        workspace.apply()
        self.assert_new_instances_find_their_files(workspace, "reverted", "repeated", "reverted-one")
        self.assertEqual(workspace.user_data("reverted"), before)
        self.assertIn(hashlib.sha256((workspace.folder / "newer").read_bytes()).hexdigest(), workspace.user_data("repeated"))

        remote = {"binary": "https://downloads.example.org/eider-linux-arm64", "binary_sha256": "0" * 64}
        deploy(remote, new)
        planned = {one["address"]: one["change"]["after"] for one in workspace.plan("-refresh=false")["resource_changes"]}
        cluster = base64.b64decode(planned["module.reverted.aws_launch_template.machine"]["user_data"]).decode()
        for user_data in (cluster, planned["module.reverted-one.aws_instance.main"]["user_data"]):
            self.assertEqual(re.findall(r"fetch (.*) (.*) /usr/bin/eider 755", user_data), [tuple(remote.values())])

    def test_a_deployment_of_the_last_release_is_kept(self) -> None:
        workspace = self.enterContext(Workspace())
        shutil.rmtree(workspace.folder / "terraform")
        released = subprocess.run(["git", "archive", LAST_RELEASE, "terraform"], cwd=ROOT, check=True, stdout=subprocess.PIPE)
        subprocess.run(["tar", "--extract"], cwd=workspace.folder, input=released.stdout, check=True)
        deployments = {
            "old-vpc": {"vpc": emulator.create_vpc()} | ONLY_SSH,
            "old-default": {},
            "old-everything": EVERYTHING | {"archive_databases": {"one": {}}},
            "old-one": {"source": ONE_MACHINE, "session_manager": True, "ssh_key": EVERYTHING["ssh_key"]},
        }
        workspace.deploy(deployments)
        workspace.apply()
        outputs = {name: workspace.output(name) for name in deployments}

        workspace.copy_modules()
        newer = program(workspace.folder / "newer", ARM64, b"newer")
        deployments = {name: inputs | {"binary": newer} for name, inputs in deployments.items()}
        workspace.deploy(deployments | {"old-default": {"kms_key": {"arn": KEY}}})
        [error] = workspace.diagnostics("plan", "-refresh=false")
        self.assertIn("was created with no kms_key", error)

        workspace.deploy(deployments)
        plan = workspace.plan()
        deleted = [address for address, actions in changes(plan).items() if "delete" in actions]
        replaceable = r"\.aws_s3_object\.|\.terraform_data\.check$|-one\.aws_(instance\.main|volume_attachment\.data)$"
        self.assertEqual([address for address in deleted if not re.search(replaceable, address)], [], explain(plan))
        self.assertNotRegex(" ".join(changes(plan)), r"security_group|aws_s3_bucket\.|aws_secrets|aws_ebs|aws_lb_listener|aws_route", explain(plan))
        before = {name: permissions(workspace, name) for name in deployments}
        workspace.apply("plan")
        self.assert_new_instances_find_their_files(workspace, *deployments)
        for name, old in before.items():
            self.assertLessEqual(old, permissions(workspace, name))
            services = {action.partition(":")[0] for action, _ in permissions(workspace, name) - old}
            self.assertEqual(services, {"s3"} if name == "old-one" else set())
            # An instance takes its binary and its options from the same user data, so the two change together.
            user_data = workspace.user_data(name)
            self.assertIn(hashlib.sha256((workspace.folder / "newer").read_bytes()).hexdigest(), user_data)
            check_configuration(server_options(user_data), "--no-files")
        for name, values in outputs.items():
            self.assert_output_is_kept(values, workspace.output(name))
        plan = workspace.plan()
        self.assertEqual(changes(plan), {}, explain(plan))


class Leaks(unittest.TestCase):
    def test_the_search_finds_a_planted_secret(self) -> None:
        workspace = self.enterContext(Workspace())
        secrets, kind = f"{CLUSTER}/secrets.tf", "aws_secretsmanager_random_password"
        workspace.edit(secrets, f'ephemeral "{kind}"', f'data "{kind}"')
        workspace.edit(secrets, f"ephemeral.{kind}", f"data.{kind}")
        workspace.edit(secrets, "secret_string_wo_version = local.secret_version", "")
        workspace.edit(secrets, "secret_string_wo ", "secret_string ")
        reference = '"aws-secret:${local.join_secret_arn}"'
        workspace.edit(f"{CLUSTER}/machines.tf", reference, f'data.{kind}.all["join"].random_password')
        workspace.deploy({"leaky": {}})
        plan = workspace.plan(
            "-target=module.leaky.aws_launch_template.machine", "-target=module.leaky.aws_secretsmanager_secret_version.all"
        )
        workspace.apply("plan")
        self.assertLessEqual({"plan file: tfplan", "shown plan", "state", "user data"}, leaks(workspace, plan, ["leaky"]))
