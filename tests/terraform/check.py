#!/usr/bin/python3
"""The tests of terraform/aws: see service.py for what runs, and `tests/run terraform` for how."""

import contextlib
import functools
import hashlib
import http.server
import io
import json
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
import unittest
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

from rights import Request, refused, unused
from service import ROOT, TOOLS, Service, program

MODULES = ("aws", "aws/examples/one-machine")
# Each module, and the first with a reader, whose database has a secret of ours.
KINDS = ((MODULES[0], False), (MODULES[0], True), (MODULES[1], False))
ZONE = "arn:aws:route53:::hostedzone/Z0123456789"


def txt_record(name: str, zone: str = ZONE, kind: str = "TXT") -> Request:
    """A change of the DNS."""
    key = "route53:ChangeResourceRecordSets"
    return Request(key, zone, {f"{key}NormalizedRecordNames": [name], f"{key}RecordTypes": [kind]})


def changes(plan: dict[str, Any]) -> set[str]:
    """What a plan changes."""
    leave = (["no-op"], ["read"], ["open"])
    return {found["address"] for found in plan.get("resource_changes", []) if found["change"]["actions"] not in leave}


@functools.cache
def applied(module: str = MODULES[0], reader: bool = False) -> Service:
    """A service for all tests that only look at it."""
    service = Service(module)
    unittest.addModuleCleanup(service.__exit__)
    if reader:
        service.variables["reader"] = "true"
    service.apply()
    return service


@contextlib.contextmanager
def kept_secrets(service: Service) -> Iterator[str]:
    """The address of a Secrets Manager that has the secrets of a service."""
    stored = [json.loads(line) for line in (service.cloud / "secrets.jsonl").read_text().splitlines()]

    class SecretsManager(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            arn = json.loads(self.rfile.read(int(self.headers["content-length"])))["SecretId"]
            found = [one["value"] for one in stored if "id" in one and arn.endswith(f":{one['id']}")]
            # That of the database is made by RDS, in this form.
            value = found[0] if found else json.dumps({"username": "eider", "password": "of RDS"})
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"SecretString": value}).encode())

        def log_message(self, *_: object) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), SecretsManager) as running:
        threading.Thread(target=running.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{running.server_port}"
        running.shutdown()


class Plans(unittest.TestCase):
    """What OpenTofu makes of the module."""

    def test_it_is_formatted(self) -> None:
        with Service() as service:
            service.tofu("fmt", "-check", "-recursive", str(ROOT / "terraform"))

    def test_modules_are_valid(self) -> None:
        for module in MODULES:
            with self.subTest(module), Service(module) as service:
                self.assertIn("Success", service.tofu("validate"))

    def test_what_is_planned(self) -> None:
        with Service() as service:
            print(service.tofu("test"))

    def test_nothing_changes_by_itself(self) -> None:
        for module in MODULES:
            with self.subTest(module), Service(module) as service:
                service.apply()
                service.answer({**service.answers, "aws_ami": {"id": "ami-that-is-newer"}})
                self.assertEqual(changes(service.plan()), set())

    def test_a_newer_system_is_asked_for(self) -> None:
        with Service() as service:
            service.apply()
            service.answer({**service.answers, "aws_ami": {"id": "ami-that-is-newer"}})
            service.tofu("apply", "-auto-approve", "-replace=terraform_data.image")
            self.assertEqual(service.resources("aws_launch_template")[0]["image_id"], "ami-that-is-newer")

    def test_an_upgrade_touches_machines_alone(self) -> None:
        with Service() as service:
            service.apply()
            program(service.arm64, 183, b"newer")
            self.assertEqual(
                changes(service.plan()),
                {"aws_autoscaling_group.members", "aws_launch_template.machine", 'aws_s3_object.machine["program"]'},
            )


class Secrets(unittest.TestCase):
    """That nobody reads them where they should not be."""

    def found(self, service: Service) -> set[str]:
        """Where any secret stands that was given or taken."""
        lines = (service.cloud / "secrets.jsonl").read_text().splitlines()
        secrets = {json.loads(line)["value"] for line in lines}
        self.assertGreaterEqual(len(secrets), 2)
        with zipfile.ZipFile(service.module / "plan") as plan:
            places = {f"plan: {name}": plan.read(name).decode(errors="replace") for name in plan.namelist()}
        places["shown plan"] = service.tofu("show", "-json", "plan")
        places["state"] = (service.module / "terraform.tfstate").read_text()
        places["user data"] = service.user_data()
        return {place for place, text in places.items() if any(secret in text for secret in secrets)}

    def test_they_are_nowhere(self) -> None:
        for module, reader in KINDS:
            with self.subTest(module, reader=reader):
                self.assertEqual(self.found(applied(module, reader)), set())

    def test_the_search_finds_them(self) -> None:
        with Service() as service:
            kind = "aws_secretsmanager_random_password"
            service.change("secrets.tf", f'ephemeral "{kind}"', f'data "{kind}"')
            service.change("secrets.tf", f"ephemeral.{kind}", f"data.{kind}")
            service.change("secrets.tf", "secret_string_wo_version = local.secret_version", "")
            service.change("secrets.tf", "secret_string_wo ", "secret_string ")
            service.change(
                "machines.tf", "options = merge({", f'options = merge({{ x = data.{kind}.all["join"].random_password }}, {{'
            )
            service.apply()
            self.assertLessEqual({"plan: tfplan", "shown plan", "state", "user data"}, self.found(service))

    def test_the_join_secret_is_one(self) -> None:
        for line in (applied().cloud / "secrets.jsonl").read_text().splitlines():
            self.assertRegex(json.loads(line)["value"], "^[0-9a-f]{32,}$")


class Rights(unittest.TestCase):
    """That a machine may do what the server does, and nothing else."""

    def requests(self, service: Service) -> tuple[list[Request], list[Request]]:
        """What the server asks for (server/src/aws, server/src/uploads/store/bucket.rs), and what it must not get."""
        options = tomllib.loads(service.cloud_config()["write_files"][0]["content"])
        secrets = [options["first_account"]["password"]]
        needed = [txt_record("_acme-challenge.example.org"), txt_record("_acme-challenge.xmpp.example.org")]
        needed += [Request("route53:GetChange", "arn:aws:route53:::change/C0123456789")]
        others = [
            txt_record("example.org"),
            txt_record("_acme-challenge.example.org", kind="A"),
            txt_record("_acme-challenge.example.org", zone=ZONE + "0"),
            Request("secretsmanager:GetSecretValue", "arn:aws:secretsmanager:eu-central-1:123456789012:secret:another"),
            Request("iam:PassRole", "arn:aws:iam::123456789012:role/another"),
        ]
        if "cluster" in options:
            secrets += [options["cluster"]["join_secret"], options["storage"]["password"]]
            place = options["uploads"]["bucket"]
            bucket = f"arn:aws:s3:::{place['name']}"
            files = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
            needed += [Request(action, f"{bucket}/{place['prefix']}ab/abcdef") for action in files]
            # A question for a file that is not there needs this right too, and names no prefix.
            needed += [Request("s3:ListBucket", bucket, {"s3:prefix": [place["prefix"]]}), Request("s3:ListBucket", bucket)]
            others += [Request(action, f"{bucket}/machine/program") for action in files]
            others += [Request("s3:PutBucketPolicy", bucket)]
            groups = "arn:aws:autoscaling:eu-central-1:123456789012:autoScalingGroup:0123:autoScalingGroupName/"
            hooks = ["autoscaling:CompleteLifecycleAction", "autoscaling:RecordLifecycleActionHeartbeat"]
            needed += [Request(action, groups + options["cluster"]["machine_group"]) for action in hooks]
            others += [Request(action, groups + "another") for action in hooks]
            others += [Request("autoscaling:SetDesiredCapacity", groups + options["cluster"]["machine_group"])]
        for secret in secrets:
            arn = secret.removeprefix("aws-secret:").partition("#")[0]
            needed.append(Request("secretsmanager:GetSecretValue", arn))
            others.append(Request("secretsmanager:PutSecretValue", arn))
        return needed, others

    def test_machines_may_do_what_the_server_does(self) -> None:
        for module, reader in KINDS:
            with self.subTest(module, reader=reader):
                service = applied(module, reader)
                policy = json.loads(service.resources("aws_iam_role_policy")[0]["policy"])
                needed, others = self.requests(service)
                self.assertEqual(refused(policy, needed), [])
                self.assertEqual(refused(policy, others), others)
                self.assertEqual(unused(policy, needed), [], "rights that nobody needs")


class Machine(unittest.TestCase):
    """What a machine does with its user data."""

    def test_the_server_takes_its_options(self) -> None:
        for module, reader in KINDS:
            service = applied(module, reader)
            with self.subTest(module, reader=reader), tempfile.TemporaryDirectory() as folder, kept_secrets(service) as address:
                file = Path(folder) / "eider.toml"
                file.write_text(service.cloud_config()["write_files"][0]["content"])
                keys = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_EC2_METADATA_DISABLED": "true"}
                ran = subprocess.run(
                    [ROOT / "target/debug/eider", "--config", file, "config", "check"],
                    env={**keys, "AWS_ENDPOINT_URL": address},
                    capture_output=True,
                    text=True,
                    check=False,
                )
                self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)

    def test_a_zone_is_all_that_is_filled_in_there(self) -> None:
        text = applied().user_data()
        self.assertTrue(text.startswith("## template: jinja\n#cloud-config\n"))
        self.assertEqual(text.count("{{"), 1)
        self.assertNotRegex(text, "{[%#]")

    def test_it_is_short_enough(self) -> None:
        with Service() as service:
            service.variables["options"] = json.dumps({"registration.instructions": "x" * 9960})
            service.variables["ssh_key"] = "ssh-rsa " + "A" * 720
            service.apply()
            self.assertLess(len(service.user_data()), 16384)
            service.variables["options"] = json.dumps({"registration.instructions": "x" * 10000})
            self.assertIn("10,000 characters in all", service.tofu("plan", fails=True))

    def test_options_come_before_what_the_module_sets(self) -> None:
        with Service() as service:
            service.variables["options"] = json.dumps(
                {"cluster.leave_seconds": 60, "hosts.registration": True, "hosts.additional_names": ["a.example.org"]}
            )
            service.apply()
            options = tomllib.loads(service.cloud_config()["write_files"][0]["content"])
            self.assertEqual(options["cluster"]["leave_seconds"], 60)
            self.assertEqual(options["hosts"][0]["further_names"], ["a.example.org"])
            self.assertIs(options["hosts"][0]["registration"], True)

    def test_the_program_is_fetched_until_it_is_whole(self) -> None:
        content = b"the program"
        answers = [(404, b""), (200, b""), (200, b"half"), (200, content)]

        class Bucket(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                status, body = answers.pop(0)
                self.send_response(status)
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_: object) -> None:
                pass

        script = next(file for file in applied().cloud_config()["write_files"] if file["path"].endswith("fetch"))
        with tempfile.TemporaryDirectory() as folder, http.server.HTTPServer(("127.0.0.1", 0), Bucket) as bucket:
            threading.Thread(target=bucket.serve_forever, daemon=True).start()
            path = Path(folder) / "eider"
            wanted = hashlib.sha256(content).hexdigest()
            address = f"http://127.0.0.1:{bucket.server_port}/program"
            log = io.StringIO()
            with (
                mock.patch.object(sys, "argv", ["fetch", address, wanted, str(path), "755"]),
                mock.patch.object(time, "sleep") as slept,
                contextlib.redirect_stdout(log),
            ):
                exec(script["content"], {})
            bucket.shutdown()
            self.assertEqual(path.read_bytes(), content)
            self.assertEqual(path.stat().st_mode & 0o777, 0o755)
            self.assertEqual(slept.call_count, 3)
            self.assertRegex(log.getvalue(), r"HTTP Error 404.*\n.*its SHA-256 is .*\n.*its SHA-256 is ")


if __name__ == "__main__":
    if not (TOOLS / "tofu").exists():
        sys.exit("tests/terraform/install has to run first")
    unittest.main(verbosity=2)
