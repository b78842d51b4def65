"""Runs OpenTofu with the real AWS provider on a copy of terraform/. The provider talks to emulator.py."""

import base64
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any, Self

import emulator

ROOT = Path(__file__).resolve().parents[2]
TOOLS = ROOT / "target/tools/terraform"
CLUSTER, ONE_MACHINE = "../terraform/aws", "../terraform/aws/examples/one-machine"
X86_64, ARM64 = 62, 183
PROVIDER = {
    "s3_use_path_style": True,
    "skip_metadata_api_check": True,
    "max_retries": 2,
    "endpoints": [{"s3control": f"http://localhost:{emulator.PORT}"}],
}


def program(path: Path, processor: int, content: bytes = b"") -> str:
    """Writes a file that begins like a static Linux binary."""
    header = b"\x7fELF\x02\x01\x01" + bytes(9) + b"\x03\x00" + processor.to_bytes(2, "little") + b"\x01"
    path.write_bytes(header.ljust(64, b"\0") + content)
    return str(path)


class Workspace:
    """A temporary directory with a copy of terraform/. OpenTofu runs in its subdirectory `root`."""

    def __init__(self, root: str = "root") -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="eider-terraform-"))
        self.root = self.folder / root
        self.copy_modules()
        self.root.mkdir(exist_ok=True)
        # `tofu init` would make each later command compute the checksum of the provider's 1.3 GB.
        [provider] = TOOLS.glob("provider/plugins/*/hashicorp/aws/*/*")
        overrides = f'dev_overrides {{ "hashicorp/aws" = "{provider}" }}'
        (self.folder / "tofu.rc").write_text(f"provider_installation {{\n{overrides}\n}}\n")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        shutil.rmtree(self.folder)

    def copy_modules(self) -> None:
        shutil.rmtree(self.folder / "terraform", ignore_errors=True)
        ignore = shutil.ignore_patterns(".terraform*", "*.tfstate*", "*.tfvars*", "provider.tf", "backend.tf")
        shutil.copytree(ROOT / "terraform", self.folder / "terraform", ignore=ignore)
        (self.folder / "server").mkdir(exist_ok=True)
        shutil.copy(ROOT / "server/options.schema.json", self.folder / "server")

    def edit(self, path: str, old: str, new: str) -> None:
        """Replaces text in a file of the copy. The path is relative to `root`."""
        text = (self.root / path).read_text()
        assert old in text, f"{path} does not contain {old}"
        (self.root / path).write_text(text.replace(old, new))

    def configure(self, configuration: dict[str, Any]) -> None:
        """Writes a file of the root module, in the language's JSON syntax."""
        (self.root / "test.tf.json").write_text(json.dumps(configuration))
        self.tofu("get")

    def set_variables(self, variables: dict[str, Any]) -> None:
        (self.root / "terraform.tfvars.json").write_text(json.dumps(variables))

    def deploy(self, deployments: dict[str, dict[str, Any]], **provider: Any) -> None:
        """Calls a module for each name, as NAME.example.org. They share one run, because the provider starts slowly.

        All tests share one hosted zone, so no two may apply the same name: the provider would wait forever for its records.
        """
        common = {"source": CLUSTER, "zone_id": emulator.hosted_zone(), "agree_terms": True}
        common["binary"] = program(self.folder / "arm64", ARM64)
        modules = {name: common | {"domain": f"{name}.example.org"} | more for name, more in deployments.items()}
        outputs = {name: {"value": f"${{module.{name}}}"} for name in modules}
        self.configure({"provider": {"aws": PROVIDER | provider}, "module": modules, "output": outputs})

    def tofu(self, *arguments: str, fails: bool = False) -> str:
        """Returns the standard output."""
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "TF_CLI_CONFIG_FILE": str(self.folder / "tofu.rc"),
            "TF_CLI_ARGS": "-no-color",
            "TF_INPUT": "0",
            "AWS_ACCESS_KEY_ID": emulator.KEY,
            "AWS_SECRET_ACCESS_KEY": emulator.KEY,
            "AWS_REGION": emulator.REGION,
            "AWS_ENDPOINT_URL": emulator.URL,
            "AWS_EC2_METADATA_DISABLED": "true",
            # The provider spends much of its start collecting garbage.
            "GOGC": "400",
            # The provider's switch for replayed tests. It still polls, but without pauses, which last over a minute for RDS.
            # The released provider records and replays nothing, so the path is not used.
            "VCR_MODE": "REPLAY_ONLY",
            "VCR_PATH": str(self.folder),
        }
        command = [TOOLS / "tofu", *arguments]
        ran = subprocess.run(
            command, cwd=self.root, env=environment, capture_output=True, text=True, timeout=1800, check=False
        )
        if (ran.returncode != 0) != fails:
            last = "\n".join(ran.stdout.splitlines()[-20:])
            raise AssertionError(f"tofu {' '.join(arguments)} exited with {ran.returncode}:\n{last}\n{ran.stderr}")
        return ran.stdout

    def diagnostics(self, *arguments: str, fails: bool = True) -> list[str]:
        """The errors of a command, or the warnings of one that succeeds."""
        events = [json.loads(line) for line in self.tofu(*arguments, "-json", fails=fails).splitlines()]
        found = [event["diagnostic"] for event in events if event["type"] == "diagnostic"]
        return [
            " ".join(f"{one['summary']}: {one['detail']}".split())
            for one in found
            if one["severity"] == ("error" if fails else "warning") and "development overrides" not in one["summary"]
        ]

    def plan(self, *arguments: str) -> dict[str, Any]:
        """Saves a plan as `plan`, and returns it."""
        self.tofu("plan", "-out=plan", *arguments)
        return self.saved_plan()

    def saved_plan(self) -> dict[str, Any]:
        return json.loads(self.tofu("show", "-json", "plan"))

    def apply(self, *arguments: str) -> None:
        # The provider still sleeps after some requests, so many run at once.
        self.tofu("apply", "-auto-approve", "-parallelism=100", *arguments)

    def state(self) -> dict[str, Any]:
        return json.loads((self.root / "terraform.tfstate").read_text())

    def output(self, name: str) -> Any:
        return self.state()["outputs"][name]["value"]

    def resources(self, kind: str, deployment: str | None = None) -> dict[str, dict[str, Any]]:
        """The attributes of the resources of a type, by their keys or names."""
        wanted = ("managed", kind, deployment and f"module.{deployment}")
        return {
            key if isinstance(key := instance.get("index_key"), str) else resource["name"]: instance["attributes"]
            for resource in self.state()["resources"]
            if (resource["mode"], resource["type"], resource.get("module")) == wanted
            for instance in resource["instances"]
        }

    def user_data(self, deployment: str | None = None) -> str:
        if templates := self.resources("aws_launch_template", deployment):
            return base64.b64decode(templates["machine"]["user_data"]).decode()
        return self.resources("aws_instance", deployment)["main"]["user_data"]
