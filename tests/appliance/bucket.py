"""The bucket: versitygw, which speaks like S3 and looks at what is signed."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import boto3
from cloud import KEY, REGION, SECRET
from rights import Request
from steps import ROOT, answers, until

# What rights a request needs.
RIGHTS = {
    "AbortMultipartUpload": ["s3:AbortMultipartUpload"],
    "CompleteMultipartUpload": ["s3:PutObject"],
    "CreateMultipartUpload": ["s3:PutObject"],
    "CopyObject": ["s3:GetObject", "s3:PutObject"],
    "DeleteObject": ["s3:DeleteObject"],
    # Only `eider check` asks, and it accepts a refusal.
    "GetBucketVersioning": [],
    "GetObject": ["s3:GetObject"],
    "HeadObject": ["s3:GetObject"],
    "ListObjectsV2": ["s3:ListBucket"],
    "PutObject": ["s3:PutObject"],
    "UploadPart": ["s3:PutObject"],
}


class Bucket:
    """Answers at `address` by this domain and names below it. `certificate` are the files of one for them, and of its key."""

    def __init__(self, directory: Path, address: str, domain: str, certificate: tuple[Path, Path], trusted: Path) -> None:
        self.directory, self.address = directory / "buckets", address
        self.directory.mkdir()
        self.log = directory / "bucket.log"
        self.requests_log = directory / "bucket.requests"
        self.command: list[str | Path] = [
            ROOT / "target/tools/versitygw", "--port", f"{address}:443", "--cert", certificate[0], "--key", certificate[1],
            "--access", KEY, "--secret", SECRET, "--region", REGION, "--virtual-domain", domain, "--quiet",
            "--access-log", self.requests_log, "posix", self.directory,
        ]  # fmt: skip
        self.start()
        self.client: Any = boto3.client(
            "s3", endpoint_url=f"https://{domain}", region_name=REGION, aws_access_key_id=KEY, aws_secret_access_key=SECRET,
            verify=str(trusted),
        )  # fmt: skip

    def start(self) -> None:
        with open(self.log, "ab") as log:
            self.running = subprocess.Popen(self.command, stdout=log, stderr=log)
        until("the bucket answers", lambda: answers(self.address, 443), 30)

    def stop(self) -> None:
        self.running.kill()
        self.running.wait()

    def make(self, name: str, policy: str) -> None:
        self.name = name
        self.client.create_bucket(Bucket=name, CreateBucketConfiguration={"LocationConstraint": REGION})
        self.client.put_bucket_policy(Bucket=name, Policy=json.dumps(without_conditions(json.loads(policy))))

    def put(self, key: str, file: Path) -> None:
        self.client.upload_file(str(file), self.name, key)

    def has_backup(self) -> bool:
        found = self.client.list_objects_v2(Bucket=self.name, Prefix="backups/").get("Contents", [])
        return any(one["Key"].endswith(".backup") for one in found)

    def read_all(self, name: str) -> list[bytes]:
        """The objects with this name, in any directory."""
        keys = [one["Key"] for one in self.client.list_objects_v2(Bucket=self.name)["Contents"]]
        return [self.client.get_object(Bucket=self.name, Key=key)["Body"].read() for key in keys if key.endswith(f"/{name}")]

    def requests(self) -> set[Request]:
        """What was asked for with the machines' keys, as policies name it; not what the tests have put there."""
        found = set()
        for line in self.requests_log.read_text().splitlines():
            asked = re.search(rf"\] \S+ {KEY} \S+ s3_(\w+) (\S+) ", line)
            if asked and "Boto3" not in line:
                for action in RIGHTS[asked[1]]:
                    place = f"arn:aws:s3:::{self.name}" + ("" if action == "s3:ListBucket" else f"/{asked[2]}")
                    found.add(Request(action, place))
        return found


def without_conditions(policy: dict[str, Any]) -> dict[str, Any]:
    """The gateway knows neither endpoints of a network nor requests without TLS."""
    return policy | {"Statement": [
        {key: value for key, value in statement.items() if key != "Condition"}
        for statement in policy["Statement"] if statement["Effect"] == "Allow"
    ]}  # fmt: skip
