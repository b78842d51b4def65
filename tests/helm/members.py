"""The chart in a Kubernetes: members of a cluster."""

import json
import re
import shutil
import subprocess
import textwrap
import urllib.error
import urllib.request
from pathlib import Path

from chat import Chat
from installed import Release, condition
from kubelet import ZONE
from kubernetes import GATEWAY, Kubernetes, Object
from steps import ROOT, run, step, until


def database(directory: Path) -> None:
    """A PostgreSQL that pods reach."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    data = directory / "postgres"
    data.mkdir()
    shutil.chown(data, "postgres")
    directory.chmod(0o755)
    as_postgres = ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"]
    run(*as_postgres, programs / "initdb", "--auth=trust", "--username=eider", "--no-sync", "-D", data)
    with open(data / "pg_hba.conf", "a") as rules:
        rules.write("host all all 10.77.0.0/16 trust\n")
    options = ["-c", f"listen_addresses={GATEWAY}", "-c", f"unix_socket_directories={data}", "-c", "fsync=off"]
    log = open(directory / "postgres.log", "wb")
    subprocess.Popen([*as_postgres, programs / "postgres", "-D", data, *options], stdout=log, stderr=log)


class Cluster(Release):
    """A release whose servers share a PostgreSQL, made as the chart says."""

    def __init__(self, kubernetes: Kubernetes) -> None:
        super().__init__(kubernetes, "members")
        said = self.upgrade("--set=replicas=3", fails=True)
        commands = re.findall("kubectl .*", said)
        assert len(commands) == 2, said
        for command in commands:
            address = f"eider@{GATEWAY}:5432/postgres"
            run("bash", "-c", command.replace("USER@ADDRESS/DATABASE", address))
        secrets = textwrap.dedent(said[said.index("  secrets:") :].split("\n\n")[0])
        self.arguments += [self.values_file("members", secrets), "--set=replicas=3,config.cluster.port=7285"]

    def scale(self, replicas: int, fails: bool = False) -> str:
        return self.upgrade(f"--set=replicas={replicas}", fails=fails)

    def members(self, wanted: int) -> dict[str, str]:
        """Addresses of the members that are up, by their ids, once there are so many; all are of one cluster."""

        def found() -> dict[str, str] | None:
            seen = [json.loads(self.eider(pod, "--json", "cluster", "status")) for pod in range(wanted)]
            up = {member["member"]: member["address"] for member in seen[0]["members"] if member["up"]}
            alike = {status["cluster"] for status in seen} == {seen[0]["cluster"]}
            return up if alike and len(up) == wanted and {status["member"] for status in seen} == set(up) else None

        self.settled()
        return until(f"{wanted} are one cluster", found)

    def steady(self) -> None:
        """Waits until any one of them may end: until then one alone may be the majority."""
        until("they are steady", lambda: self.stateful_set()["status"].get("availableReplicas") == len(self.pods()))


def is_alive(pod: Object) -> bool:
    """Whether the pod answers the request of its liveness probe."""
    try:
        probe = pod["spec"]["containers"][0]["livenessProbe"]["httpGet"]
        urllib.request.urlopen(f"http://{pod['status']['podIP']}:5281{probe['path']}", timeout=5).close()
        return True
    except (KeyError, OSError):
        return False


def is_waiting(pod: Object) -> bool:
    return not condition(pod, "Ready") and not pod["status"]["containerStatuses"][0]["restartCount"]


def events(cluster: Cluster, pod: Object, reason: str) -> list[Object]:
    selector = f"involvedObject.uid={pod['metadata']['uid']},reason={reason}"
    return cluster.kubernetes.list(f"/api/v1/namespaces/{cluster.namespace}/events?fieldSelector={selector}")


def failed_readiness_probes(cluster: Cluster, pod: Object) -> int:
    return sum(event["count"] for event in events(cluster, pod, "Unhealthy") if event["message"].startswith("Readiness"))


def check_found(kubernetes: Kubernetes, directory: Path) -> Cluster:
    """A cluster is founded."""
    with step("more servers want two Secrets: the error has the commands that make them"):
        cluster = Cluster(kubernetes)
    with step("a server that waits for its database is alive and not ready"):
        cluster.scale(3)
        until("all answer", lambda: sum(map(is_alive, cluster.pods())) == 3)
        assert all(map(is_waiting, cluster.pods()))
    with step("three become one cluster on another port, know their zone, and serve a chat"):
        database(directory)
        cluster.members(3)
        status = json.loads(cluster.eider(0, "--json", "cluster", "status"))
        assert {member["zone"] for member in status["members"]} == {ZONE}, status
        assert all(member["address"].endswith(":7285") for member in status["members"]), status
        cluster.add_accounts()
        cluster.chat().send("in a cluster")
    with step("drained nodes take one of them at a time"):
        budget = "/apis/policy/v1/namespaces/members/poddisruptionbudgets/eider"
        until("one may be evicted", lambda: kubernetes.get(budget)["status"]["disruptionsAllowed"])
        cluster.steady()
        cluster.evict(2)
        try:
            cluster.evict(1)
            raise AssertionError("a second one could be evicted")
        except urllib.error.HTTPError as refusal:
            assert refusal.code == 429, refusal
    with step("the evicted pod still serves the clients that a slow load balancer sends it"):
        pod = cluster.pods()[2]
        until("the kubelet stops it", lambda: events(cluster, pod, "Killing"))
        assert Chat(pod["status"]["podIP"], 5223, 5443, cluster.directory / "certificate.pem").archive() == ["in a cluster"]
        assert json.loads(cluster.eider(2, "--json", "status"))["state"] == "ready"
    # Later pods stop at once, which saves minutes.
    cluster.arguments.append("--set=stopDelaySeconds=0")
    return cluster


def check_return(cluster: Cluster) -> None:
    """All of it ends and comes back."""
    with step("all pods end at once"):
        before = cluster.members(3)
        cluster.scale(0)
        until("they have ended", lambda: not cluster.pods(), 300)
    with step("one comes back and cannot catch up: it is not ready, and the kubelet does not restart it"):
        cluster.scale(1)
        [alone] = until("it exists", cluster.pods)
        # The kubelet would restart it after six liveness probes, which take as long as twelve readiness probes.
        until("it has been probed", lambda: failed_readiness_probes(cluster, alone) > 16)
        assert all(map(is_waiting, cluster.pods()))
    with step("all come back with new addresses: the same cluster and messages"):
        cluster.scale(3)
        again = cluster.members(3)
        assert again.keys() == before.keys() and not set(again.values()) & set(before.values())
        assert cluster.chat().archive() == ["in a cluster"]


def check_rotation(cluster: Cluster) -> None:
    """Follows docs/operate/secrets.md. The pods that `check_changes` adds then join with only the new secret."""
    section = (ROOT / "docs/operate/secrets.md").read_text().split("## Helm\n")[1].split("\n## ")[0]
    first, second = re.findall("```sh\n(.*?)```", section, re.DOTALL)
    functions = first[: first.rindex("}\n") + 2]
    in_namespace = f'kubectl() {{ command kubectl --namespace={cluster.namespace} "$@"; }}\n'

    def follow(commands: str) -> list[str]:
        """Returns the secrets afterwards."""
        return run("bash", "-c", f"{in_namespace}{{ {commands}\n}} >&2 && current").split()

    def has_switched() -> bool:
        command = ["kubectl", f"--namespace={cluster.namespace}", "exec", "eider-0", "--", "eider", "--json", "check", "--no-dns"]
        return "join-secret-old-" in subprocess.run(command, capture_output=True, text=True, check=False).stdout

    with step("the join secret is rotated by the manual's commands: the same members and messages"):
        before = cluster.members(3)
        new, _ = follow(first)
        until("the cluster uses the new secret", has_switched)
        assert follow(functions + second) == [new]
        assert cluster.members(3).keys() == before.keys()
        assert cluster.chat().archive() == ["in a cluster"]
        cluster.steady()


def check_changes(cluster: Cluster) -> None:
    """It gets other options, and more and fewer members."""
    with step("another option replaces them one after another, and they stay one cluster"):
        before = cluster.members(3)
        cluster.arguments.append("--set=config.archive.retention_days=365")
        cluster.scale(3)
        assert cluster.members(3).keys() == before.keys()
        cluster.steady()
    with step("5 servers become 3 at once, then 5 again with the volumes they had"):
        cluster.scale(5)
        five = cluster.members(5)
        cluster.steady()
        cluster.scale(3)
        cluster.members(3)
        cluster.scale(5)
        assert cluster.members(5).keys() == five.keys()
