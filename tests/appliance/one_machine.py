"""The one-machine example of terraform/aws: its instance boots with the planned user data, and a loop device is its volume."""

import os
import stat
from pathlib import Path
from typing import Any

import emulator
import firewall
import nameserver
from machine import Machine
from stage import Stage, with_test_names
from steps import run, until

VOLUME_BYTES = 512 << 20


class OneMachine(Stage):
    MODULE = "terraform/aws/examples/one-machine"

    def __init__(self, *arguments: Any) -> None:
        self.machine: Machine | None = None
        self.instance_id = ""
        super().__init__(*arguments)

    def inputs(self) -> dict[str, Any]:
        inputs = super().inputs()
        del inputs["database_ca_file"], inputs["auto_recover"]
        options = inputs["options"]
        return inputs | {"options": {name: value for name, value in options.items() if name.startswith(("acme.", "backup."))}}

    def apply(self, eider: Path) -> None:
        """The instance boots on this machine's architecture, so the copy of the module must accept a binary for it."""
        main = self.service.root / "main.tf"
        main.write_text(main.read_text().replace('module.binary.architecture == "arm64"', "module.binary.architecture != null"))
        super().apply(eider)

    def place_services(self) -> list[str]:
        self.instance_at = str(self.network[10])
        return []

    def find(self, name: str, kind: int) -> list[bytes] | None:
        """The Elastic IP address leads to the instance."""
        addresses = [one["records"] for one in self.records if (one["name"], one["type"], kind) == (name, "A", nameserver.A)]
        if addresses:
            assert addresses == [[self.planned("aws_eip")["public_ip"]]], addresses
            return [nameserver.address(self.instance_at)]
        return super().find(name, kind)

    def begin(self) -> None:
        self.prepare_machines(lambda: self)
        self.follow_state()

    def state(self, address: str) -> dict[str, str] | None:
        """The instance's metadata."""
        return {"instance-id": self.machine.name} if self.machine and address == self.instance_at else None

    def follow_state(self) -> None:
        """Replaces the machine if Terraform has replaced the instance."""
        instance = self.planned("aws_instance")
        if instance["id"] == self.instance_id:
            return
        self.store()
        if self.machine:
            self.machine.press_button()
            until("the old instance has stopped", lambda: not self.machine.runs)
            self.machine.remove()
        run("ip", "neighbour", "flush", "to", self.instance_at)
        self.instance_id, self.machines = instance["id"], self.machines + 1
        user_data = with_test_names(self.service.user_data())
        self.machine = Machine(self.place, self.machines, self.instance_at, instance["availability_zone"], user_data)
        [group] = instance["vpc_security_group_ids"]
        firewall.enforce(self.ingress_rules(group), {}, self.instance_at, self.machine.name)
        self.attach(self.planned("aws_ebs_volume"))

    def attach(self, volume: dict[str, Any]) -> None:
        image = self.directory / volume["id"]
        if volume["snapshot_id"] and not image.exists():
            (self.directory / volume["snapshot_id"]).rename(image)
        elif not image.exists():
            # The machines' tree has no mkfs.ext4. tests/terraform runs the user data's command that formats a new volume.
            run("mkfs.ext4", "-q", "-b", "4096", image, str(VOLUME_BYTES // 4096))
        device = run("losetup", "--find", "--show", image).strip()
        # A loop device that is detached while this process has it open disappears when the test ends, even by a signal.
        os.open(device, os.O_RDONLY)
        run("losetup", "--detach", device)
        links = Path(f"/proc/{self.machine.first_process}/root/dev/disk/by-id")
        links.mkdir(parents=True)
        name = f"nvme-Amazon_Elastic_Block_Store_{volume['id'].replace('-', '')}"
        os.mknod(links / name, stat.S_IFBLK | 0o600, os.stat(device).st_rdev)

    def snapshot_volume(self) -> str:
        """moto keeps the record of the snapshot, and the frozen file system is copied."""
        volume = self.service.output("data_volume")
        snapshot = emulator.client("ec2").create_snapshot(VolumeId=volume)["SnapshotId"]
        self.machine.shell("fsfreeze", "--freeze", "/var/lib/eider")
        try:
            run("cp", "--sparse=always", self.directory / volume, self.directory / snapshot)
        finally:
            self.machine.shell("fsfreeze", "--unfreeze", "/var/lib/eider")
        return snapshot

    def close(self) -> None:
        self.machine.remove()
        self.place.cgroups.rmdir()
