"""The input archive_databases, from the RDS instances to the configuration that a member loads."""

import json
import tomllib
import unittest

import emulator
from inputs import check_configuration, server_options
from rights import Request, refused
from service import Workspace

# The server accepts this name. RDS would refuse its length and its hyphens in an identifier.
AWKWARD = "-a--".ljust(63, "-")
EXTERNAL = {"name": "external", "dsn": "postgres://eider@archive.example.org/eider"}


class ArchiveDatabases(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.workspace = cls.enterClassContext(Workspace())
        archives = {"one": {}, AWKWARD: {"type": "db.m7g.large", "gib": 100, "max_gib": 4000}}
        cls.workspace.deploy({"archives": {"archive_databases": archives, "options": {"storage.archives": [EXTERNAL]}}})
        targets = ["aws_launch_template.machine", "aws_iam_role_policy.machine", "aws_cloudwatch_metric_alarm.database_disk"]
        targets.append("aws_secretsmanager_secret_version.all")
        cls.workspace.apply(*(f"-target=module.archives.{target}" for target in targets))
        cls.databases = cls.workspace.resources("aws_db_instance", "archives")
        cls.main = cls.databases.pop("main")
        cls.user_data = cls.workspace.user_data("archives")

    def test_they_are_protected_like_the_main_database(self) -> None:
        for name, expected in [("one", ["db.t4g.small", 20, 1000]), (AWKWARD, ["db.m7g.large", 100, 4000])]:
            sizes = [self.databases[name][key] for key in ("instance_class", "allocated_storage", "max_allocated_storage")]
            self.assertEqual(sizes, expected)
        shared = ["multi_az", "storage_encrypted", "deletion_protection", "backup_retention_period", "skip_final_snapshot"]
        shared += ["db_subnet_group_name", "vpc_security_group_ids", "publicly_accessible", "engine_version"]
        alarms = self.workspace.resources("aws_cloudwatch_metric_alarm", "archives")
        for name, database in self.databases.items():
            self.assertEqual({key: database[key] for key in shared}, {key: self.main[key] for key in shared})
            self.assertEqual(alarms[f"archive-{name}"]["dimensions"], {"DBInstanceIdentifier": database["identifier"]})
            for key, longest in [("identifier", 63), ("final_snapshot_identifier", 255)]:
                self.assertRegex(database[key], "^[a-z](-?[a-z0-9])*$")
                self.assertLessEqual(len(database[key]), longest)

    def test_members_can_read_each_url_and_its_password_does_not_leak(self) -> None:
        external, *archives = tomllib.loads(server_options(self.user_data))["storage"]["archives"]
        self.assertEqual(external, EXTERNAL)
        self.assertCountEqual([one["name"] for one in archives], self.databases)
        policy = json.loads(self.workspace.resources("aws_iam_role_policy", "archives")["machine"]["policy"])
        for archive in archives:
            database, arn = self.databases[archive["name"]], archive["dsn"].removeprefix("aws-secret:")
            password = emulator.database_password(database["identifier"])
            self.assertRegex(password, "^[0-9a-f]{32}$")
            self.assertEqual(
                emulator.client("secretsmanager").get_secret_value(SecretId=arn)["SecretString"],
                f"postgres://eider:{password}@{database['address']}:5432/eider"
                "?sslmode=verify-full&sslrootcert=/etc/eider/authority.pem",
            )
            self.assertEqual(refused(policy, [Request("secretsmanager:GetSecretValue", arn)]), [])
            self.assertNotIn(password, json.dumps(self.workspace.state()) + self.user_data)

    def test_the_server_accepts_the_configuration_with_its_secrets(self) -> None:
        access = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_ENDPOINT_URL": emulator.URL}
        check_configuration(server_options(self.user_data), environment=access)
