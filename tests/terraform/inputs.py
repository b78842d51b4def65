"""The parts of the module that need no provider: the checks of its inputs, and the user data."""

import contextlib
import functools
import hashlib
import http.server
import io
import random
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

import jinja2
import yaml
from server_needs import SECRETS, nested
from service import ARM64, CLUSTER, ROOT, X86_64, Workspace, program

EIDER = ROOT / "target/debug/eider"
REQUIRED = {"domain": "example.org", "zone_id": "Z0123456789", "binary": "/usr/bin/true", "agree_terms": True}
ARN = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:gateway"
PUBLIC_ADDRESS = "198.51.100.7"


def cloud_config(user_data: str) -> dict[str, Any]:
    """Reads user data the way cloud-init does: as a Jinja template, and then as YAML."""
    marker, _, template = user_data.partition("\n")
    assert marker == "## template: jinja"
    instance = {"v1": {"availability_zone": "the zone"}, "ds": {"meta_data": {"public_ipv4": PUBLIC_ADDRESS}}}
    rendered = jinja2.Template(template, undefined=jinja2.StrictUndefined).render(instance)
    return yaml.safe_load(rendered)


def server_options(user_data: str) -> str:
    return cloud_config(user_data)["write_files"][0]["content"]


def fetch_script(user_data: str) -> str:
    [script] = [file["content"] for file in cloud_config(user_data)["write_files"] if file["path"].endswith("fetch")]
    return script


def check_configuration(text: str, *arguments: str, environment: dict[str, str] | None = None) -> None:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "eider.toml").write_text(text)
        command = [EIDER, "--config", "eider.toml", "config", "check", *arguments]
        variables = {"AWS_EC2_METADATA_DISABLED": "true"} | (environment or {})
        ran = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)
        assert ran.returncode == 0, ran.stdout + ran.stderr


class Inputs(unittest.TestCase):
    maxDiff = None

    def setUp(self) -> None:
        self.workspace = self.enterContext(Workspace("terraform/inputs"))
        for name in ("variables.tf", "services.tf", "options.tf", "user-data.yaml.tftpl"):
            shutil.copy(ROOT / "terraform/aws" / name, self.workspace.root)
        options = "merge(local.name_options, var.options, local.source_options)"
        arguments = f"options = {options}, ssh_key = var.ssh_key, services = {{}}, proxy_networks = [], files = {{}}"
        arguments += ', binary_is_url = strcontains(var.binary, "://")'
        value = f'${{templatefile("../inputs/user-data.yaml.tftpl", {{ {arguments}, disk = null }})}}'
        module = {name: f"${{var.{name}}}" for name in ("options", "binary", "binary_sha256", "local_binary")}
        module |= {"source": "../aws/modules/options", "user_data": value}
        self.workspace.configure({"module": {"options": module}, "output": {"user_data": {"value": value}}})

    def user_data(self, **variables: Any) -> str:
        self.workspace.set_variables(REQUIRED | variables)
        self.workspace.apply()
        return self.workspace.output("user_data")

    def test_bad_inputs_are_refused(self) -> None:
        subnets = {f"{kind}_subnet_ids": [] for kind in ("load_balancer", "instance", "database")}
        vpc = {"id": "vpc-1", "s3_endpoint_id": "vpce-1"} | subnets
        cases = [
            ({"domain": "https://example.org"}, "must be in lower case"),
            ({"agree_terms": False}, "read the terms"),
            ({"binary": "no-such-file"}, "no such file"),
            ({"database_ca_file": "no-such-file"}, "no such file"),
            ({"postgres_version": "14"}, "15 or newer"),
            ({"kms_key": {"arn": "alias/eider"}}, "the ARN of a key"),
            ({"vpc": vpc | {"instance_connect_endpoint": {"security_group_id": "eice-1"}}}, "starts with sg-"),
            ({"database_gib": 950}, "10% above"),
            ({"archive_databases": {"one_more": {}}}, "1 to 63 lower-case"),
            ({"archive_databases": {"one": {"gib": 950}}}, "a max_gib that is"),
            ({"options": {"archive.retention_days": "long"}}, 'cannot be "long"'),
            ({"options": {"calls.port": 70000}}, "cannot be 70000"),
            ({"options": {"calls.enabled": 1}}, "cannot be 1."),
            ({"options": {"rooms": [{"name": "a@b"}, {"name": "c@b", "settings": {"roomsecret": "x"}}]}}, "roomsecret would be"),
            ({"join_secrets": {"newest": 3}}, "one or two generations"),
            ({"members_min": 2}, "at least three instances"),
            ({"members_max": 2}, "at least members_min, which is 3"),
            ({"members_min": 7}, "at least members_min, which is 7"),
            ({"backup_retention_days": 0}, "1 to 35 days"),
            ({"availability_zones": ["eu-central-1a", "eu-central-1b", "eu-central-1a"]}, "three different"),
            ({"calls": True, "nat": True}, "in the options calls.external_server and calls.secret"),
            ({"calls": True, "options": {"calls.external_server": "turn.example.org"}}, "replaces the built-in relay"),
            ({"file_proxy": True, "nat": True}, "cannot reach their proxy"),
            ({"secret_arns": [f"{ARN}#key"]}, "the ARN of a secret"),
            ({"restore_snapshot": "a", "restore_point_in_time": {"source": "b"}}, "not both"),
            ({"restore_point_in_time": {"source": "b", "time": "yesterday"}}, "in UTC"),
            ({"options": {"archive.retention_day": 1}}, "no option archive.retention_day."),
            ({"options": {"hosts.further_names": []}}, "no option hosts[].further_names."),
            ({"options": {"hosts.rooms.defaults.secret": True}}, "no option hosts[].rooms.defaults.secret."),
            ({"options": {"federation.rules": [{"alow": True}]}}, "no option federation.rules[].alow."),
            ({"options": {"federation.rules.allow": True}}, "no option federation.rules.allow."),
            ({"options": {"hosts.archive": "sometimes"}}, 'one of ["always","roster","never"], not "sometimes"'),
            ({"options": {"federation.rules": [{"allow": None}]}}, "contains null"),
            ({"options": {"web.headers.{{ x }}": "a"}}, "dotted TOML key"),
            ({"options": {"web.headers": {"a": "b"}}}, "each key of a table"),
            ({"options": {"listeners.c2s": [{"port": 1}]}}, "cannot be replaced"),
            ({"options": {"registration.instructions": "ü" * 5000}}, "10,000 bytes"),
            ({"options": {"registration.instructions": "{" * 2000}}, "10,000 bytes"),
        ]
        # One plan for all. Its validation would stop at the first kind of error, so the inputs come from a variable.
        modules = {
            f"case{number}": {"source": "../inputs"} | REQUIRED | {name: f"${{var.cases[{number}].{name}}}" for name in inputs}
            for number, (inputs, _) in enumerate(cases)
        }
        self.workspace.root = self.workspace.root.with_name("cases")
        self.workspace.root.mkdir()
        self.workspace.set_variables({"cases": [inputs for inputs, _ in cases]})
        self.workspace.configure({"variable": {"cases": {}}, "module": modules})
        expected = [message for _, message in cases]
        errors = self.workspace.diagnostics("plan")
        self.assertCountEqual([next((one for one in expected if one in error), error) for error in errors], expected)

    def test_the_server_checks_the_configuration(self) -> None:
        options = {"hosts.name": "example.org", "hosts.source.kind": "ldap", "hosts.source.local_accounts": ["bot"]}
        options |= {"first_account.address": "anna@example.org", "first_account.password": f"aws-secret:{ARN}"}
        self.workspace.set_variables(REQUIRED | {"options": options, "local_binary": str(EIDER)})
        [error] = self.workspace.diagnostics("apply", "-auto-approve", "-target=module.options.terraform_data.check")
        self.assertIn("source.ldap", error)

        options |= {"hosts.source.ldap.urls": ["ldaps://127.0.0.1"], "hosts.source.ldap.base": "dc=example,dc=org"}
        options["hosts.source.ldap.ca_file"] = "/etc/eider/files/ca.pem"
        options["hooks"] = [{"name": "pager", "events": ["alert"], "command": ["/etc/eider/files/pager"]}]
        read = tomllib.loads(server_options(self.user_data(options=options, binary=str(EIDER))))
        self.assertEqual(read["hosts"][0]["source"]["local_accounts"], ["bot", "anna"])
        self.assertEqual(read["public_name"], "xmpp.example.org")

    def test_a_binary_from_a_url_is_verified_and_checks_the_configuration(self) -> None:
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        # A wrapper, because the debug binary is large.
        content = f'#!/bin/sh\nexec "{EIDER}" "$@"\n'.encode()
        (self.workspace.folder / "eider-amd64").write_bytes(content)
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=self.workspace.folder)
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)

        base, digest = f"http://127.0.0.1:{server.server_port}", hashlib.sha256(content).hexdigest()
        good = {"binary": f"{base}/eider-amd64", "binary_sha256": digest, "options": {"hosts.name": "example.org"}}
        for mistake, message in [
            ({"binary": f"{base}/missing-amd64"}, "error: 404"),
            ({"binary_sha256": "0" * 64}, f"is {digest}, which differs"),
            ({"options": good["options"] | {"hosts.source.kind": "ldap"}}, "source.ldap"),
        ]:
            self.workspace.set_variables(REQUIRED | good | mistake)
            [error] = self.workspace.diagnostics("apply", "-auto-approve")
            self.assertIn(message, error)
        self.user_data(**good)

    def test_a_cdn_gets_the_same_requests_from_the_check_and_from_instances(self) -> None:
        content, requests = b"the binary", []

        class Cdn(http.server.BaseHTTPRequestHandler):
            """Refuses Python's User-Agent, and redirects to the file."""

            def do_GET(self) -> None:
                requests.append((self.path, self.headers["User-Agent"], self.headers["Accept"]))
                is_refused = self.headers["User-Agent"].startswith("Python")
                self.send_response_only(403 if is_refused else 200 if self.path == "/file" else 302)
                self.send_header("Location", "/file")
                self.end_headers()
                self.wfile.write(content)

        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Cdn))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        url, digest = f"http://127.0.0.1:{server.server_port}/eider-amd64", hashlib.sha256(content).hexdigest()
        script = fetch_script(self.user_data(binary=url, binary_sha256=digest))
        checked = requests.copy()
        requests.clear()

        path = self.workspace.folder / "fetched"
        subprocess.run([sys.executable, "-c", script, url, digest, path, "755"], check=True, timeout=60)
        self.assertEqual(path.read_bytes(), content)
        self.assertEqual(requests, checked)

    def test_secrets_in_options_are_refused(self) -> None:
        options = {
            "calls.secret": "plain",
            "components": [{"name": "irc.example.org", "secret": "plain"}],
            "storage.dsn": "postgres://eider@db/eider?password=plain",
            "storage.reader_dsn": "postgres://eider@db:5432/eider",
            "uploads.bucket.secret_key": f"aws-secret:{ARN}",
        }
        self.workspace.set_variables(REQUIRED | {"options": options})
        [error] = self.workspace.diagnostics("plan")
        self.assertIn("The secret in calls.secret, components[].secret, storage.dsn would be stored", error)

    def test_every_secret_can_be_a_reference(self) -> None:
        def options(value: str) -> dict[str, Any]:
            found: dict[str, Any] = {}
            for key in SECRETS:
                name, _, field = key.replace("hosts[]", "hosts").partition("[].")
                found[name] = [found.get(name, [{}])[0] | {field: value}] if field else value
            return found

        self.workspace.set_variables(REQUIRED | {"options": options("password=plain")})
        [error] = self.workspace.diagnostics("plan")
        self.assertCountEqual(error.partition("The secret in ")[2].partition(" would be")[0].split(", "), SECRETS)
        read = tomllib.loads(server_options(self.user_data(options=options(f"aws-secret:{ARN}"))))
        del read["public_name"]
        self.assertEqual(read, nested(dict.fromkeys(SECRETS, f"aws-secret:{ARN}")))

    def test_declarations_arrive_with_references_to_their_secrets(self) -> None:
        bot, settings = "机器人@example.org", {"roomname": "{{ 警报 }}", "moderatedroom": True, "maxusers": 50}
        declared = {
            "accounts": [{"name": bot, "password": f"aws-secret:{ARN}#bot"}, {"name": "anna@example.org", "display_name": "Anna"}],
            "groups": [{"name": "Ops@example.org", "members": [bot]}],
            "rooms": [{"name": "alerts@conference.example.org", "owners": [bot], "settings": settings}],
            "tokens": [{"name": "ci", "secret": f"aws-secret:{ARN}#ci", "scopes": ["messages:write"]}],
        }
        user_data = self.user_data(options=declared | {"hosts.name": "example.org"}, binary=str(EIDER))
        read = tomllib.loads(server_options(user_data))
        self.assertEqual({key: read[key] for key in declared}, declared)

    def test_a_copy_without_the_schema_works(self) -> None:
        (self.workspace.folder / "server/options.schema.json").unlink()
        self.assertIn("archive.retention_days = 1\n", self.user_data(options={"archive.retention_days": 1}))

    def test_options_arrive_unchanged(self) -> None:
        text = '{{ 1 + 1 }} {{{ {% raw %} {# ${x} "a": null, \\u0026 & <ü> 🦆\n\\'
        rules = [{"allow": False, "ban_lists": ["pubsub.example.net/bans"]}, {"allow": True}]
        options = {
            "hosts.name": "example.org",
            "hosts.additional_names": ["old-name.example.org"],
            "hosts.rooms.defaults.public_log": True,
            "registration.instructions": text,
            "federation.rules": rules,
            "components": [{"name": "irc.example.org", "secret": f"aws-secret:{ARN}", "privileges": {"roster": "get"}}],
            'logging.modules."eider::stream"': "debug",
            "web.headers.X-Robots-Tag": "{{ v1.availability_zone }}",
            "cluster.zone": "{{ v1.availability_zone }}",
            "calls.public_addresses": ["{{ ds.meta_data.public_ipv4 }}"],
            "file_proxy.name": "{{ ds.meta_data.public_ipv4 }}",
        }
        user_data = self.user_data(options=options, ssh_key="ssh-ed25519 AAAA {{ me }}")
        read = tomllib.loads(server_options(user_data))
        self.assertEqual(read["registration"]["instructions"], text)
        self.assertEqual(read["federation"]["rules"], rules)
        self.assertEqual(read["components"], options["components"])
        self.assertEqual(read["web"]["headers"], {"X-Robots-Tag": "{{ v1.availability_zone }}"})
        self.assertEqual(read["cluster"]["zone"], "the zone")
        self.assertEqual(read["calls"]["public_addresses"], [PUBLIC_ADDRESS])
        self.assertEqual(read["file_proxy"]["name"], PUBLIC_ADDRESS)
        self.assertEqual(cloud_config(user_data)["ssh_authorized_keys"], ["ssh-ed25519 AAAA {{ me }}"])
        check_configuration(server_options(user_data), "--no-files")

    def test_only_a_new_volume_is_formatted(self) -> None:
        disk = self.workspace.folder / "disk"
        arguments = f'options = {{}}, ssh_key = null, services = {{}}, proxy_networks = [], files = {{}}, disk = "{disk}"'
        arguments += ", binary_is_url = false"
        self.workspace.configure({"output": {"user_data": {"value": f'${{templatefile("user-data.yaml.tftpl", {{ {arguments} }})}}'}}})
        [command] = [line for line in cloud_config(self.user_data())["runcmd"] if "mkfs" in line]

        def is_formatted_after(beginning: bytes) -> bool:
            """Overwrites the beginning of the disk, and runs the command."""
            with disk.open("r+b") as file:
                file.write(beginning)
                file.truncate(256 << 20)
                file.seek(0)
                before = file.read(4096)
            subprocess.run(["sh", "-c", command], capture_output=True, check=False)
            with disk.open("rb") as file:
                return file.read(4096) != before

        # AWS documents both zeros and pseudorandom data for a new volume.
        for content in (bytes(2 << 20), random.Random(0).randbytes(2 << 20)):
            disk.write_bytes(b"")
            self.assertTrue(is_formatted_after(content))
            self.assertFalse(is_formatted_after(b""), "a file system was overwritten")
            self.assertFalse(is_formatted_after(content), "a damaged file system was overwritten")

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

        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        script = fetch_script(self.user_data())
        with tempfile.TemporaryDirectory() as folder, http.server.HTTPServer(("127.0.0.1", 0), Bucket) as bucket:
            threading.Thread(target=bucket.serve_forever, daemon=True).start()
            path = Path(folder) / "new/eider"
            wanted = hashlib.sha256(content).hexdigest()
            address = f"http://127.0.0.1:{bucket.server_port}/program"
            log = io.StringIO()
            with (
                mock.patch.object(sys, "argv", ["fetch", address, wanted, str(path), "755"]),
                mock.patch.object(time, "sleep") as slept,
                contextlib.redirect_stdout(log),
            ):
                exec(script, {})  # noqa: S102 (the script under test)
            bucket.shutdown()
            self.assertEqual(path.read_bytes(), content)
            self.assertEqual(path.stat().st_mode & 0o777, 0o755)
            self.assertEqual(slept.call_count, 3)
            self.assertRegex(log.getvalue(), r"HTTP Error 404.*\n.*its SHA-256 is .*\n.*its SHA-256 is ")


class Binary(unittest.TestCase):
    def setUp(self) -> None:
        self.workspace = self.enterContext(Workspace())
        self.file = self.workspace.folder / "binary"
        module = {"source": f"{CLUSTER}/modules/binary", "path": str(self.file)}
        output = {"value": "${module.binary.architecture}"}
        self.workspace.configure({"module": {"binary": module}, "output": {"architecture": output}})
        self.dynamic = Path("/usr/bin/true").read_bytes()

    def refusal(self, content: bytes) -> str:
        self.file.write_bytes(content)
        [error] = self.workspace.diagnostics("plan")
        return error

    def test_the_architecture_is_found(self) -> None:
        for processor, name in [(X86_64, "x86-64"), (ARM64, "arm64")]:
            program(self.file, processor)
            self.workspace.apply()
            self.assertEqual(self.workspace.output("architecture"), name)

    def test_bad_urls_and_checksums_are_refused(self) -> None:
        for path, sha256, message in [
            ("https://example.org/eider-amd64", None, "needs binary_sha256"),
            ("https://example.org/eider_amd64.deb", "0" * 64, "end in amd64 or arm64"),
            ("https://example.org/eider?token=1&for=amd64", "0" * 64, "no password or query"),
            ("/usr/bin/true", "0" * 64, "differs from binary_sha256"),
        ]:
            self.workspace.configure({"module": {"binary": {"source": f"{CLUSTER}/modules/binary", "path": path, "sha256": sha256}}})
            [error] = self.workspace.diagnostics("plan")
            self.assertIn(message, error)

    def test_a_binary_of_debian_is_accepted(self) -> None:
        self.file.write_bytes(self.dynamic)
        self.workspace.tofu("plan")

    def test_other_files_are_refused(self) -> None:
        riscv = self.dynamic[:18] + b"\xf3" + self.dynamic[19:]
        freebsd = self.dynamic[:7] + b"\x09" + self.dynamic[8:]
        for content in (b"", b"#!/bin/sh\n", b"\xcf\xfa\xed\xfe" * 1000, riscv, freebsd):
            self.assertIn("is not a Linux binary for x86-64 or arm64", self.refusal(content))

    def test_a_binary_of_nix_is_refused(self) -> None:
        loader = f"/nix/store/{'a' * 32}-glibc-2.40-66/lib/ld-linux-aarch64.so.1"
        header = next(at for at in range(64, 1024, 56) if self.dynamic[at : at + 4] == b"\x03\0\0\0")
        for shift in range(3):
            # As patchelf does it, the path is moved to the end of the file.
            content = bytearray(self.dynamic + bytes(shift))
            content[header + 8 : header + 16] = len(content).to_bytes(8, "little")
            self.assertIn(f"needs the dynamic loader {loader}, ", self.refusal(content + loader.encode() + b"\0"))

    def test_a_newer_glibc_is_refused(self) -> None:
        for shift in range(3):
            content = self.dynamic + bytes(shift) + b"GLIBC_2.41\0GLIBC_2.4\0GLIBC_2.42\0more"
            self.assertIn("needs glibc 2.42, ", self.refusal(content))
