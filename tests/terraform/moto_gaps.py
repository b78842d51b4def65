"""Behaviour of AWS that moto 5.2.7 lacks, and without which the provider fails or plans the same change again and again."""

import re
import secrets
from collections.abc import Callable
from typing import Any

from moto.autoscaling.models import AutoScalingBackend, FakeScalingPolicy
from moto.autoscaling.responses import AutoScalingResponse
from moto.core.responses import ActionResult
from moto.ec2.exceptions import EC2ClientError
from moto.ec2.models import EC2Backend
from moto.ec2.models.launch_templates import LaunchTemplateVersion
from moto.ec2.models.security_groups import SecurityGroupRule
from moto.ec2.models.subnets import Subnet
from moto.ec2.responses import EC2Response
from moto.ec2.utils import parse_user_data
from moto.iam.access_control import PermissionResult
from moto.rds.models import DBInstance, RDSBackend
from moto.s3.models import FakeBucket
from moto.s3.responses import S3Response
from moto.s3control.models import S3ControlBackend


def around(owner: type) -> Callable[[Callable[..., Any]], None]:
    """Replaces the method with the decorated function's name. The function receives the original first."""

    def install(replacement: Callable[..., Any]) -> None:
        original = getattr(owner, replacement.__name__)
        setattr(owner, replacement.__name__, lambda *args, **kwargs: replacement(original, *args, **kwargs))

    return install


def network() -> None:
    def associations(subnet: Subnet) -> list[dict[str, Any]]:
        state = {"ipv6CidrBlockState": {"state": "associated"}}
        return [association | state for association in subnet.ipv6_cidr_block_associations.values()]

    Subnet.ipv6_cidr_block_association_set = property(associations)

    @around(Subnet)
    def get_filter_value(original, subnet, name, *args):
        if name == "ipv6-cidr-block-association.association-id":
            return [*subnet.ipv6_cidr_block_associations]
        return original(subnet, name, *args)

    SecurityGroupRule.description = property(lambda rule: (rule.source_group | rule.ip_range).get("Description"))


def instance_connect() -> None:
    existing: dict[str, dict[str, Any]] = {}

    def create(response: EC2Response) -> ActionResult:
        request, identifier = response._get_params(), f"eice-{secrets.token_hex(8)}"
        vpc = response.ec2_backend.get_subnet(request["SubnetId"]).vpc_id
        if any(endpoint["VpcId"] == vpc for endpoint in existing.values()):
            raise EC2ClientError("ResourceLimitExceeded", f"{vpc} already has an Instance Connect Endpoint")
        existing[identifier] = {
            "VpcId": vpc,
            **{key: request.get(key) for key in ("SubnetId", "SecurityGroupIds", "PreserveClientIp")},
            "InstanceConnectEndpointId": identifier,
            "IpAddressType": "ipv4",
            "State": "create-complete",
            "Tags": [tag for specification in request.get("TagSpecifications", []) for tag in specification["Tags"]],
        }
        return ActionResult({"InstanceConnectEndpoint": existing[identifier]})

    def describe(response: EC2Response) -> ActionResult:
        wanted = existing.keys() & response._get_params()["InstanceConnectEndpointIds"]
        return ActionResult({"InstanceConnectEndpoints": [existing[identifier] for identifier in wanted]})

    def delete(response: EC2Response) -> ActionResult:
        identifier = response._get_params()["InstanceConnectEndpointId"]
        return ActionResult({"InstanceConnectEndpoint": existing.pop(identifier)})

    EC2Response.create_instance_connect_endpoint = create
    EC2Response.describe_instance_connect_endpoints = describe
    EC2Response.delete_instance_connect_endpoint = delete


def instances() -> None:
    @around(EC2Backend)
    def create_launch_template(original, backend, name, description, data, tags):
        """The tags of the template itself are not reported as part of a version."""
        kept = [tags for tags in data.get("TagSpecifications", []) if tags["ResourceType"] != "launch-template"]
        return original(backend, name, description, data | {"TagSpecifications": kept}, tags)

    def user_data(version: LaunchTemplateVersion) -> Any:
        """moto parses the user data only of a template's first version, and so cannot launch a later one."""
        data = version.data.get("UserData")
        return parse_user_data(data) if isinstance(data, str) else data

    LaunchTemplateVersion.user_data = property(user_data)

    @around(EC2Backend)
    def run_instances(original, backend, *args, **kwargs):
        """An instance reports the security groups of its network interface."""
        for interface in (kwargs.get("nics") or [])[:1]:
            kwargs["security_group_ids"] = kwargs.get("security_group_ids") or interface.get("Groups", [])
        return original(backend, *args, **kwargs)

    @around(EC2Response)
    def _parse_block_device_mapping(original, response):
        """The size of a volume is optional."""
        for mapping in response._get_param("BlockDeviceMappings", []):
            mapping["Ebs"] = {"VolumeSize": 8} | mapping["Ebs"]
        return original(response)


def auto_scaling() -> None:
    @around(AutoScalingResponse)
    def create_auto_scaling_group(original, response):
        result, request = original(response), response._get_params()
        created = response.autoscaling_backend.autoscaling_groups[request["AutoScalingGroupName"]]
        created.default_instance_warmup = request.get("DefaultInstanceWarmup")
        created.instance_maintenance_policy = request.get("InstanceMaintenancePolicy")
        return result

    @around(AutoScalingResponse)
    def update_auto_scaling_group(original, response):
        result, request = original(response), response._get_params()
        updated = response.autoscaling_backend.autoscaling_groups[request["AutoScalingGroupName"]]
        updated.default_instance_warmup = request.get("DefaultInstanceWarmup", updated.default_instance_warmup)
        return result

    @around(FakeScalingPolicy)
    def __init__(original, policy, *args, **kwargs):
        original(policy, *args, **kwargs)
        policy.enabled = True
        if not policy.predictive_scaling_configuration:
            policy.predictive_scaling_configuration = None

    @around(AutoScalingBackend)
    def put_scaling_policy(original, backend, *args, **kwargs):
        """The name of a policy is unique only within its group."""
        policy = original(backend, *args, **kwargs)
        backend.policies[policy.auto_scaling_group_name, policy.name] = backend.policies.pop(policy.name)
        return policy

    @around(AutoScalingResponse)
    def delete_policy(original, response):
        request = response._get_params()
        response.autoscaling_backend.delete_policy((request["AutoScalingGroupName"], request["PolicyName"]))
        return original(response)

    # The refresh is accepted, and replaces nothing. tests/appliance rehearses the replacement.
    AutoScalingResponse.start_instance_refresh = lambda _: ActionResult({"InstanceRefreshId": secrets.token_hex(8)})


def buckets() -> None:
    initial_tags: dict[str, list[dict[str, str]]] = {}

    @around(S3Response)
    def _bucket_response_put(original, response, request, name, query):
        """CreateBucket can set tags."""
        body = str(response.body)
        if "<CreateBucketConfiguration" in body:
            pairs = re.finditer("<Key>(?P<Key>.*?)</Key><Value>(?P<Value>.*?)</Value>", body)
            initial_tags[f"arn:aws:s3:::{name}"] = [pair.groupdict() for pair in pairs]
        return original(response, request, name, query)

    @around(S3ControlBackend)
    def list_tags_for_resource(original, backend, arn):
        return original(backend, arn) or initial_tags.get(arn, [])

    # moto ignores conditions, so the policy against requests without TLS would deny every request.
    FakeBucket.get_permission = lambda *_: PermissionResult.NEUTRAL


def databases() -> None:
    @around(DBInstance)
    def __init__(original, database, *args, **kwargs):
        """The provider finds an instance by its resource ID, which moto makes the same for all."""
        # AWS's default CA. With another one, the provider waits for a modification after the creation.
        original(database, *args, **{"ca_certificate_identifier": "rds-ca-rsa2048-g1"} | kwargs)
        database.dbi_resource_id = f"db-{secrets.token_hex(13).upper()}"

    @around(DBInstance)
    def set_as_replica(original, database):
        """moto copies the source, including what a replica does not inherit."""
        original(database)
        database.dbi_resource_id = f"db-{secrets.token_hex(13).upper()}"
        database.multi_az = False

    @around(RDSBackend)
    def restore_db_instance_to_point_in_time(original, *args):
        """The restored database is independent. moto reports it as a read replica of the source."""
        database = original(*args)
        database.source_db_instance_identifier = None
        return database


def fill() -> None:
    for part in (network, instance_connect, instances, auto_scaling, buckets, databases):
        part()
