"""All that is tested of the chart. `run` starts this with the server's program, in namespaces that end with it."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import auto_recovery
import autoscaling
import drift
import extras
import installed
import integrations
import members
import recovery
import story
import values
import zones
from chart import IMAGE
from chart_story import Chart
from images import load_eider
from kubelet import start_node
from kubernetes import GATEWAY, Kubernetes
from steps import run, step

CONTAINER_LOGS = Path("/var/log/containers")


def main() -> None:
    eider, directory = Path(sys.argv[1]).resolve(), Path(tempfile.gettempdir())
    is_short, is_story = sys.argv[2:] == ["short"], sys.argv[2:] == ["story"]
    is_recovery = sys.argv[2:] == ["recovery"]
    if not is_story and not is_recovery:
        drift.check(eider, directory)
        values.check(eider, directory)
    # The bridge has an address of its own: else it has that of some pod, and another one once that ends.
    for line in (
        "ip link set lo up",
        "ip link add pods address 02:00:00:00:00:01 type bridge",
        f"ip address add {GATEWAY}/16 dev pods",
        "ip link set pods up",
        "ip route add 10.78.0.0/16 dev pods",
    ):
        run(*line.split())
    try:
        with step("the control plane, containerd, the kubelet, kube-proxy and CoreDNS run"):
            kubernetes = Kubernetes(directory)
            start_node(kubernetes)
            load_eider(IMAGE, eider)
        if not is_story and not is_recovery:
            check_releases(kubernetes, eider, directory, is_short)
        if not is_short:
            chart = Chart(kubernetes)
            if not is_story:
                auto_recovery.check(chart)
            if not is_recovery:
                story.tell(chart)
    except BaseException:
        explain(directory)
        raise


def check_releases(kubernetes: Kubernetes, eider: Path, directory: Path, is_short: bool) -> None:
    # Even with the same binary, the image has its own name: an upgrade that changes only the chart's version replaces no pod.
    released_image = "localhost/eider:older"
    load_eider(released_image, Path(os.environ.get("EIDER_OLDER") or eider))
    zones.check_spread(kubernetes)
    autoscaling.check(kubernetes)
    one = installed.check_upgrade(kubernetes, released_image)
    if not is_short:
        installed.check_operations(one)
        installed.check_failed_upgrades(one)
    recovery.check_restore(one)
    if not is_short:
        recovery.check_default_backup(one)
        recovery.check_scheduled_backup(one)
        extras.check_ingress(one)
        extras.check_sidecar(one)
        integrations.check(one)
    one.helm("uninstall")
    cluster = members.check_found(kubernetes, directory)
    if is_short:
        print("left out: scheduled backups, Ingress, sidecars, scaling, cluster recovery and the story; `tests/run helm` has them")
    else:
        members.check_return(cluster)
        recovery.check_lost_majority(cluster)
        recovery.check_lost_volumes(cluster)
        recovery.check_cluster_restore(cluster)
        members.check_rotation(cluster)
        members.check_changes(cluster)
        cluster.helm("uninstall")
        recovery.check_move_to_cluster(kubernetes)
        run("helm", "uninstall", "--namespace=moved", "eider")


def explain(directory: Path) -> None:
    """What is worth knowing when a step failed, whatever still answers."""

    def tell(*command: str | Path) -> None:
        print(f"{command[0]} {command[-1]}:", flush=True)
        subprocess.run(command, stderr=subprocess.STDOUT, check=False)

    for log in directory.glob("*.log"):
        tell("tail", "--lines=5", log)
    tell("kubectl", "get", "--all-namespaces", "pods,events")
    for log in CONTAINER_LOGS.glob("*.log"):
        tell("tail", "--lines=15", log)
    report_failed_containers()


def report_failed_containers() -> None:
    """Prints why containers have exited, in the form that the summary of `tests/run` repeats."""
    command = ["kubectl", "get", "--all-namespaces", "pods", "--output=json"]
    listed = subprocess.run(command, capture_output=True, check=False)
    for pod in json.loads(listed.stdout)["items"] if listed.returncode == 0 else []:
        for container in pod["status"].get("containerStatuses", []):
            ended = container["state"].get("terminated") or container["lastState"].get("terminated")
            if not ended or ended["exitCode"] == 0:
                continue
            name = f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
            print(f"error: {name} exited with {ended['exitCode']} at {ended['finishedAt']}")
            container_id = ended.get("containerID", "").removeprefix("containerd://")
            for log in CONTAINER_LOGS.glob(f"*-{container_id}.log"):
                print(*log.read_text().splitlines()[-4:], sep="\n", flush=True)


if __name__ == "__main__":
    main()
