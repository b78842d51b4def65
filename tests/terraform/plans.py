"""What the real provider plans for new deployments, and what is refused before anything is created."""

import json
import re
import unittest
from typing import Any

import emulator
from server_needs import public_ports
from service import ONE_MACHINE, ROOT, X86_64, Workspace, program

TOPIC = "arn:aws:sns:eu-central-1:123456789012:operators"
EVERYTHING = {"reader": True, "nat": True, "whole_domain": True, "ssh_key": "ssh-ed25519 AAAA you@example.org"}
ONLY_SSH = {"ssh_key": EVERYTHING["ssh_key"], "session_manager": False}

CHOICES = {
    "members_min": 5,
    "join_secrets": {"newest": 3, "oldest": 2},
    "multi_az": False,
    "backup_retention_days": 1,
    "maintenance_window": "sun:03:00-sun:04:00",
    "backup_window": "01:00-02:00",
    "archive_databases": {"one": {}},
}

KEY = "arn:aws:kms:eu-central-1:123456789012:key/01234567-89ab-cdef-0123-456789abcdef"
# S3 allows an object ten.
DEFAULT_TAGS = {f"Default{number}": "x" for number in range(11)}
COMPANY = {"tags": {"CostCenter": "chat", "Name": "other"}, "permissions_boundary": "arn:aws:iam::123456789012:policy/boundary"}


def operations() -> dict[str, Any]:
    """The optional inputs that both layouts have."""
    return {
        "session_manager": True,
        "admin_networks": ["203.0.113.0/24"],
        "additional_domains": {"example.net": emulator.hosted_zone("example.net")},
        "files": {"pager": "/usr/bin/true"},
        "disk_gib": 50,
    }


class Plans(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.workspace = cls.enterClassContext(Workspace())
        cls.vpc = emulator.create_vpc()
        cls.image = emulator.own_image("amd64", 10)
        # As AWS publishes the bundle: without text between the certificates.
        bundle = cls.workspace.folder / "bundle.pem"
        bundle.write_text(re.sub("(?m)^Amazon RDS .*\n", "", (ROOT / "terraform/aws/authority.pem").read_text()))
        cls.workspace.deploy(
            {
                "default": {"calls": True, "file_proxy": True, "options": {"calls.first_relay_port": 60000}} | COMPANY,
                "everything": EVERYTHING
                | operations()
                | COMPANY
                | {"alarm_actions": [TOPIC], "restore_snapshot": "before", "postgres_version": "18.3", "apply_immediately": True},
                "existing": {
                    "vpc": cls.vpc,
                    "nat": True,
                    "log_retention_days": None,
                    "postgres_version": "18.3",
                    "apply_immediately": True,
                    "kms_key": {"arn": KEY},
                    "ami_id": cls.image,
                    "database_max_gib": 2000,
                    "binary": "https://downloads.example.org/eider-linux-amd64",
                    "binary_sha256": "0" * 64,
                    "database_ca_file": str(bundle),
                    "deletion_protection": False,
                    "restore_point_in_time": {"source": "eider-1"},
                }
                | CHOICES
                | COMPANY,
                "one": {"source": ONE_MACHINE, "calls": True, "file_proxy": True} | operations() | ONLY_SSH | COMPANY,
            },
            default_tags=[{"tags": DEFAULT_TAGS}],
        )
        # A plan begins with the checks of `tofu validate`, and reports their warnings.
        cls.warnings = cls.workspace.diagnostics("plan", "-out=plan", fails=False)
        cls.plan = cls.workspace.saved_plan()

    def planned(self, deployment: str, kind: str) -> dict[str, dict[str, Any]]:
        """The known attributes of the resources of a type, by their keys or names."""
        return {
            one["index"] if isinstance(one.get("index"), str) else one["name"]: one["change"]["after"]
            for one in self.plan["resource_changes"]
            if (one.get("module_address"), one["type"], one["mode"]) == (f"module.{deployment}", kind, "managed")
        }

    def records(self, deployment: str, kind: str) -> dict[str, Any]:
        records = self.planned(deployment, "aws_route53_record").values()
        return {record["name"]: record.get("records") for record in records if record["type"] == kind}

    def test_the_modules_are_formatted_and_valid(self) -> None:
        self.workspace.tofu("fmt", "-check", "-recursive", str(ROOT / "terraform"))
        self.assertEqual(self.warnings, [])

    def test_machines(self) -> None:
        group = self.planned("default", "aws_autoscaling_group")["members"]
        self.assertEqual((group["min_size"], group["max_size"], group["health_check_type"]), (3, 6, "EC2"))
        for policy in group["instance_maintenance_policy"] + group["instance_refresh"][0]["preferences"]:
            self.assertEqual(policy["min_healthy_percentage"], 100)
            self.assertGreater(policy["max_healthy_percentage"], 100)
        hooks = {hook["name"]: hook for hook in group["initial_lifecycle_hook"]}
        results = {name: hook["default_result"] for name, hook in hooks.items()}
        self.assertEqual(results, {"begins": "ABANDON", "ends": "CONTINUE"})
        # A start can wait five minutes for the backup destination, and the boot needs time too.
        self.assertGreaterEqual(hooks["begins"]["heartbeat_timeout"], 2 * 300)
        # A member may extend its hook for as long as the hook lasts, and then fail to answer it.
        self.assertGreater(int(group["timeouts"]["delete"].removesuffix("m")) * 60, 2 * hooks["ends"]["heartbeat_timeout"])
        for deployment, size, public in [("default", "t4g.small", "true"), ("existing", "t3.small", "false")]:
            template = self.planned(deployment, "aws_launch_template")["machine"]
            self.assertEqual(template["instance_type"], size)
            self.assertEqual(template["network_interfaces"][0]["associate_public_ip_address"], public)
            self.assertEqual(template["metadata_options"][0]["http_tokens"], "required")

    def test_a_failed_launch_cannot_taint_the_group(self) -> None:
        self.assertEqual(self.planned("default", "aws_autoscaling_group")["members"]["wait_for_capacity_timeout"], "0")

    def test_the_minimum_size_is_an_input(self) -> None:
        self.assertEqual(self.planned("existing", "aws_autoscaling_group")["members"]["min_size"], 5)

    def test_old_join_secrets_are_kept(self) -> None:
        for deployment, expected in [("default", []), ("existing", ["join-2", "join-3", "join-3-pair"])]:
            keys = self.planned(deployment, "aws_secretsmanager_secret")
            self.assertCountEqual([key for key in keys if "join" in key], ["join", *expected])

    def test_the_group_scales_by_memory_if_it_sends_logs(self) -> None:
        [tracking] = self.planned("default", "aws_autoscaling_policy")["memory"]["target_tracking_configuration"]
        # Two members must be able to hold the sessions of three.
        self.assertLess(tracking["target_value"] * 3 / 2, 100)
        [dimension] = tracking["customized_metric_specification"][0]["metric_dimension"]
        self.assertEqual(dimension["value"], self.planned("default", "aws_autoscaling_group")["members"]["name"])
        # A policy without data would keep the group from shrinking.
        self.assertEqual(self.planned("existing", "aws_autoscaling_policy").keys(), {"busy"})

    def test_load_balancer(self) -> None:
        listeners = self.planned("default", "aws_lb_listener").values()
        self.assertEqual({listener["port"] for listener in listeners}, {80, 443, 5222, 5223, 5269, 5270})
        # The server probes a silent client after 300 seconds, and waits 60 more.
        self.assertGreater(min(listener["tcp_idle_timeout_seconds"] for listener in listeners), 360)
        for name, group in self.planned("default", "aws_lb_target_group").items():
            self.assertEqual(group["proxy_protocol_v2"], name != "plain")
            self.assertEqual(group["preserve_client_ip"], "false")
            self.assertGreaterEqual(int(group["deregistration_delay"]), 120)
            self.assertFalse(group["connection_termination"])
            self.assertFalse(group["target_health_state"][0]["enable_unhealthy_connection_termination"])
            self.assertEqual(group["target_health_state"][0]["unhealthy_draining_interval"], 360000)

    def test_administration_is_opened_only_on_request(self) -> None:
        for deployment, is_open in [("default", False), ("everything", True), ("one", True)]:
            rules = self.planned(deployment, "aws_vpc_security_group_ingress_rule").values()
            networks = {one["cidr_ipv4"] or one["cidr_ipv6"] for one in rules if one["to_port"] == 5280} - {None}
            self.assertEqual(networks, {"203.0.113.0/24"} if is_open else set())
            commands = self.plan["output_changes"][deployment]["after"]["commands"]
            expected = {"everything": ["login", "shell", "tunnel", "ssh", "console"], "one": ["ssh", "console"]}
            self.assertCountEqual(commands, ["logs", *expected.get(deployment, [])])
        self.assertEqual(self.planned("everything", "aws_lb_listener")["admin"]["port"], 5280)
        self.assertGreaterEqual(int(self.planned("everything", "aws_lb_target_group")["admin"]["deregistration_delay"]), 120)

    def test_logs(self) -> None:
        for deployment, days in [("default", [30]), ("one", [30]), ("existing", [])]:
            groups = self.planned(f"{deployment}.module.operations", "aws_cloudwatch_log_group").values()
            self.assertEqual([group["retention_in_days"] for group in groups], days)

    def test_additional_domains_and_files(self) -> None:
        for deployment in ("everything", "one"):
            records = self.records(f"{deployment}.module.operations", "SRV")
            self.assertEqual(records["_xmpp-client._tcp.example.net"], [f"5 0 5222 xmpp.{deployment}.example.org."])
            self.assertIn("/usr/bin/true", [one["source"] for one in self.planned(deployment, "aws_s3_object").values()])

    def test_sizes_and_version(self) -> None:
        database = self.planned("existing", "aws_db_instance")["main"]
        self.assertEqual((database["engine_version"], database["max_allocated_storage"]), ("18.3", 2000))
        [disk] = self.planned("everything", "aws_launch_template")["machine"]["block_device_mappings"]
        self.assertEqual((disk["ebs"][0]["volume_size"], self.planned("one", "aws_ebs_volume")["data"]["size"]), (50, 50))

    def test_database(self) -> None:
        [database] = self.planned("default", "aws_db_instance").values()
        for setting in ("multi_az", "deletion_protection", "storage_encrypted", "manage_master_user_password"):
            self.assertTrue(database[setting], setting)
        self.assertGreaterEqual(database["backup_retention_period"], 7)
        self.assertFalse(self.planned("existing", "aws_db_instance")["main"]["deletion_protection"])

    def test_standby_backups_and_windows_are_inputs_for_all_databases(self) -> None:
        keys = ("multi_az", "backup_retention_period", "maintenance_window", "backup_window")
        found = [[database[key] for key in keys] for database in self.planned("existing", "aws_db_instance").values()]
        self.assertEqual(found, [[False, 1, "sun:03:00-sun:04:00", "01:00-02:00"]] * 2)

    def test_a_minor_version_is_pinned_and_changes_can_be_immediate(self) -> None:
        for deployment, expected in [("default", [(True, False)]), ("everything", [(False, True)] * 2), ("existing", [(False, True)] * 2)]:
            databases = self.planned(deployment, "aws_db_instance").values()
            self.assertEqual([(one["auto_minor_version_upgrade"], one["apply_immediately"]) for one in databases], expected)

    def test_everything_is_tagged(self) -> None:
        wanted = {"CostCenter", *DEFAULT_TAGS}
        for one in self.plan["resource_changes"]:
            after = one["change"]["after"]
            if one["type"] == "aws_s3_object":
                self.assertFalse(after.get("tags_all"))
            elif one["mode"] == "managed" and "tags" in after:
                self.assertLessEqual(wanted, set(after["tags_all"]), one["address"])
        self.assertLessEqual(wanted, {tag["key"] for tag in self.planned("default", "aws_autoscaling_group")["members"]["tag"]})
        launched = self.planned("default", "aws_launch_template")["machine"]["tag_specifications"]
        # The printed commands find instances by their name.
        tags = DEFAULT_TAGS | {"CostCenter": "chat", "Name": "eider-default.example.org"}
        self.assertEqual(launched, [{"resource_type": kind, "tags": tags} for kind in ("instance", "volume", "network-interface")])

    def test_every_role_has_the_permissions_boundary(self) -> None:
        roles = [one["change"]["after"] for one in self.plan["resource_changes"] if one["type"] == "aws_iam_role"]
        self.assertEqual({role["permissions_boundary"] for role in roles}, {COMPANY["permissions_boundary"]})

    def test_own_image_and_key(self) -> None:
        self.assertEqual(self.planned("existing", "terraform_data")["image"]["input"], self.image)
        [disk] = self.planned("existing", "aws_launch_template")["machine"]["block_device_mappings"]
        self.assertEqual((disk["device_name"], disk["ebs"][0]["kms_key_id"]), ("/dev/sda1", KEY))
        for kind in ("db_instance", "secretsmanager_secret"):
            self.assertEqual({one["kms_key_id"] for one in self.planned("existing", f"aws_{kind}").values()}, {KEY})
        self.assertEqual(self.planned("existing", "aws_db_instance")["main"]["master_user_secret_kms_key_id"], KEY)
        self.assertEqual({one["server_side_encryption"] for one in self.planned("existing", "aws_s3_object").values()}, {"AES256"})

    def test_reader(self) -> None:
        databases = self.planned("everything", "aws_db_instance")
        self.assertIsNone(databases["main"]["manage_master_user_password"])
        self.assertEqual(databases["reader"]["max_allocated_storage"], databases["main"]["max_allocated_storage"])

    def test_restores(self) -> None:
        self.assertEqual(self.planned("everything", "aws_db_instance")["main"]["snapshot_identifier"], "before")
        [point] = self.planned("existing", "aws_db_instance")["main"]["restore_to_point_in_time"]
        self.assertEqual((point["source_db_instance_identifier"], point["use_latest_restorable_time"]), ("eider-1", True))

    def test_one_machine_stays_in_the_zone_of_earlier_releases(self) -> None:
        self.assertEqual(self.planned("one", "aws_ebs_volume")["data"]["availability_zone"], f"{emulator.REGION}a")

    def test_alarms(self) -> None:
        alarms = self.planned("everything", "aws_cloudwatch_metric_alarm")
        self.assertEqual(alarms.keys(), {"database", "reader", "unhealthy", "too-few"})
        self.assertEqual([alarm["alarm_actions"] for alarm in alarms.values()], [[TOPIC]] * 4)

    def test_names(self) -> None:
        for deployment in ("default", "one"):
            domain = f"{deployment}.example.org"
            self.assertEqual(
                {name: set(records) for name, records in self.records(deployment, "SRV").items()},
                {
                    f"_xmpp-client._tcp.{domain}": {f"5 0 5222 xmpp.{domain}."},
                    f"_xmpps-client._tcp.{domain}": {f"5 0 5223 xmpp.{domain}.", f"10 0 443 xmpp.{domain}."},
                    f"_xmpp-server._tcp.{domain}": {f"5 0 5269 xmpp.{domain}."},
                    f"_xmpps-server._tcp.{domain}": {f"5 0 5270 xmpp.{domain}."},
                },
            )
            for label in ("xmpp", "conference", "pubsub"):
                self.assertIn(f"{label}.{domain}", self.records(deployment, "A"))
            self.assertNotIn(domain, self.records(deployment, "A"))
        for kind in ("A", "AAAA"):
            self.assertIn("everything.example.org", self.records("everything", kind))

    def test_host_meta(self) -> None:
        outputs = self.plan["output_changes"]
        served = json.loads(outputs["default"]["after"]["host_meta"]["/.well-known/host-meta.json"])
        self.assertEqual(served["links"][0]["href"], "wss://xmpp.default.example.org/ws")
        self.assertIsNone(outputs["everything"]["after"]["host_meta"])

    def test_private_machines(self) -> None:
        self.assertEqual(len(self.planned("everything", "aws_nat_gateway")), 3)
        associations = self.planned("everything", "aws_route_table_association")
        self.assertEqual(len(associations), 6)
        self.assertEqual([name for name in associations if name.startswith("machines-")], [])

    def test_ssh_is_not_open_to_the_internet(self) -> None:
        for deployment, count in [("default", 0), ("everything", 1), ("one", 1)]:
            self.assertEqual(len(self.planned(deployment, "aws_ec2_instance_connect_endpoint")), count)
        endpoints = [one for one in self.plan["resource_changes"] if one["type"] == "aws_ec2_instance_connect_endpoint"]
        self.assertEqual({one["change"]["after"].get("ip_address_type") for one in endpoints}, {"ipv4"})
        rules = [one["change"]["after"] for one in self.plan["resource_changes"] if one["type"].endswith("_ingress_rule")]
        self.assertEqual([(one["cidr_ipv4"], one["cidr_ipv6"]) for one in rules if one["to_port"] == 22], [(None, None)] * 2)

    def test_printed_commands_need_no_region_from_the_shell(self) -> None:
        files = [*ROOT.glob("terraform/**/*.tf"), *ROOT.glob("docs/deploy/aws*.md")]
        text = "".join(file.read_text() for file in files).replace("\\\n", "")
        # IAM and Route 53 are global.
        commands = re.findall(r"(?m)(?:^|[\"'(`])aws (?!iam|route53)\w.*", text)
        self.assertTrue(commands)
        self.assertEqual([command for command in commands if "--region" not in command], [])

    def test_the_public_ports_are_those_of_the_server(self) -> None:
        """Both layouts forward TCP, and so all routes."""
        https = {"listeners.web[].port": 443}
        for deployment, changed in [
            # Members have no DNS names, which TURN over TLS needs.
            ("default", https | {"calls.first_relay_port": 60000, "calls.tls_port": None}),
            # Its certificates use DNS challenges.
            ("one", https | {"listeners.plain.port": None}),
        ]:
            changes = [one for one in self.plan["resource_changes"] if one.get("module_address") == f"module.{deployment}"]
            rules = [one["change"]["after"] for one in changes if one["type"] == "aws_vpc_security_group_ingress_rule"]
            public = {(one["from_port"], one["to_port"], one["ip_protocol"]) for one in rules if one["cidr_ipv4"] == "0.0.0.0/0"}
            opened = {f"{first}/{kind}" if first == last else f"{first}-{last}/{kind}" for first, last, kind in public}
            self.assertEqual(opened, public_ports(changed), deployment)

    def test_calls_open_their_ports_only_on_request(self) -> None:
        turn = {("tcp", 3478, 3478), ("udp", 3478, 3478)}
        for deployment, expected in [
            ("default", turn | {("udp", 60000, 65535)}),
            ("one", turn | {("tcp", 5349, 5349), ("udp", 49152, 65535)}),
            ("everything", set()),
        ]:
            changes = [one for one in self.plan["resource_changes"] if one.get("module_address") == f"module.{deployment}"]
            rules = [one["change"]["after"] for one in changes if one["name"] == "calls"]
            self.assertEqual({(rule["ip_protocol"], rule["from_port"], rule["to_port"]) for rule in rules}, expected)

    def test_the_file_proxy_opens_its_port_only_on_request(self) -> None:
        for deployment, expected in [("default", [7777]), ("one", [7777]), ("everything", [])]:
            rules = self.planned(deployment, "aws_vpc_security_group_ingress_rule")
            self.assertEqual([rule["to_port"] for name, rule in rules.items() if name == "file_proxy"], expected)

    def test_an_existing_vpc_is_used_and_not_changed(self) -> None:
        for kind in ("vpc", "subnet", "route_table", "internet_gateway", "nat_gateway", "vpc_endpoint"):
            self.assertEqual(self.planned("existing", f"aws_{kind}"), {})
        self.assertEqual(self.planned("existing", "aws_default_security_group"), {})
        balancer = self.planned("existing", "aws_lb")["main"]
        self.assertCountEqual(balancer["subnets"], self.vpc["load_balancer_subnet_ids"])
        self.assertEqual((balancer["ip_address_type"], self.records("existing", "AAAA")), ("ipv4", {}))
        group = self.planned("existing", "aws_autoscaling_group")["members"]
        self.assertCountEqual(group["vpc_zone_identifier"], self.vpc["instance_subnet_ids"])


class SharedVpc(unittest.TestCase):
    def test_deployments_share_one_instance_connect_endpoint(self) -> None:
        workspace, vpc = self.enterContext(Workspace()), emulator.create_vpc()
        # The plan does not know this ID.
        endpoint = {"security_group_id": "${module.first.security_groups.instance_connect_endpoint}"}
        shared = {"vpc": vpc | {"instance_connect_endpoint": endpoint}}
        unchanged = {"vpc": vpc | {"instance_connect_endpoint": endpoint | {"add_egress_rule": False}}}
        workspace.deploy(
            {"first": ONLY_SSH | {"vpc": vpc}, "second": ONLY_SSH | shared, "no-egress": ONLY_SSH | unchanged, "no-key": shared}
        )
        plan = workspace.plan()
        ingress, egress = "aws_vpc_security_group_ingress_rule", "aws_vpc_security_group_egress_rule"
        for name, expected in [
            ("first", ["aws_ec2_instance_connect_endpoint", "aws_security_group", ingress, egress]),
            ("second", [ingress, egress]),
            ("no-egress", [ingress]),
            ("no-key", []),
        ]:
            changes = [one for one in plan["resource_changes"] if one.get("module_address") == f"module.{name}"]
            self.assertCountEqual([one["type"] for one in changes if one["mode"] == "managed" and "ssh" in one["name"]], expected)
            self.assertEqual("ssh" in plan["output_changes"][name]["after"]["commands"], bool(expected), name)


class Refusals(unittest.TestCase):
    def test_each_is_refused_for_its_own_reason(self) -> None:
        workspace = self.enterContext(Workspace())
        vpc, other = emulator.create_vpc(), emulator.create_vpc()
        bundle = workspace.folder / "other-regions.pem"
        certificates = (ROOT / "terraform/aws/authority.pem").read_text()
        bundle.write_text(re.sub(f"(?s)Amazon RDS {emulator.REGION} Root CA RSA2048.*?END.*?\n", "", certificates))
        cases = {
            "which example.net does not belong to": {"domain": "example.net"},
            "which myexample.org does not belong to": {"domain": "myexample.org"},
            'lacks the certificate "Amazon RDS eu-central-1 Root CA RSA2048 G1"': {"database_ca_file": str(bundle)},
            "is built for x86-64": {"source": ONE_MACHINE, "binary": program(workspace.folder / "x86-64", X86_64)},
            # The function hides the value from the validation, which would end the plan before the other cases.
            "not the whole internet": {"source": ONE_MACHINE, "admin_networks": ["0.0.0.0/0${substr(plantimestamp(), 0, 0)}"]},
            "can only name zones of this region": {"availability_zones": ["eu-central-1a", "eu-central-1b", "us-east-1a"]},
            "but the binary is for arm64": {"ami_id": emulator.own_image("amd64", 10)},
            "must cover three": {"vpc": vpc | {"instance_subnet_ids": vpc["instance_subnet_ids"][:2]}},
            "a subnet in each zone": {"vpc": vpc | {"load_balancer_subnet_ids": vpc["load_balancer_subnet_ids"][:2]}},
            f"belongs to {other['id']}": {"vpc": vpc | {"database_subnet_ids": other["database_subnet_ids"][:1]}},
            "is not an S3 endpoint of": {"vpc": vpc | {"s3_endpoint_id": other["s3_endpoint_id"]}},
            f"of vpc.instance_connect_endpoint is in {other['id']}": ONLY_SSH
            | {"vpc": vpc | {"instance_connect_endpoint": {"security_group_id": emulator.create_instance_connect_endpoint(other)}}},
        }
        workspace.deploy({f"case{number}": inputs for number, inputs in enumerate(cases.values())})
        errors = workspace.diagnostics("plan")
        self.assertCountEqual([next((case for case in cases if case in error), error) for error in errors], cases.keys())
