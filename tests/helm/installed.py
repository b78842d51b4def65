"""The chart in a Kubernetes: one server through upgrades."""

import json
import re
import shutil
import subprocess
import urllib.error
from pathlib import Path

from chart import CHART, LEAST
from chat import Chat
from deployment import LAST_RELEASE
from kubernetes import GATEWAY, Kubernetes, Object
from steps import ROOT, run, step, until

# Options of which each was, with somebody's chart, one that no upgrade could change.
OTHER_OPTIONS = """
imagePullPolicy: Never
config: {listeners: {health: {port: 9281}}}
ports: {https-alt: {port: 8443, targetPort: 5443}}
service: {annotations: {example.org/balancer: internal}, spec: {type: ClusterIP}}
networkPolicy: false
serviceMonitor: true
serviceMonitorLabels: {release: prometheus}
pod:
  labels: {example.org/team: chat}
  annotations: {example.org/team: chat}
  spec: {terminationGracePeriodSeconds: 90}
  container:
    resources: {limits: {memory: 1Gi}}
    env: [{name: RUST_BACKTRACE, value: '1'}]
    envFrom: [{configMapRef: {name: environment}}]
"""
CERTIFICATE_VALUES = """
volumes: {/certificates/example.org: {secret: {secretName: certificate}}}
config: {tls: {certificate_directory: /certificates}}
"""
# What the Prometheus operator would bring.
SERVICE_MONITORS = {
    "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
    "spec": {
        "group": "monitoring.coreos.com",
        "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
        "scope": "Namespaced",
        "versions": [{
            "name": "v1", "served": True, "storage": True,
            "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
        }],
    },
}  # fmt: skip


class Release:
    """An installed chart, in a namespace that takes no pod with more rights than it needs."""

    def __init__(self, kubernetes: Kubernetes, namespace: str) -> None:
        self.kubernetes, self.namespace = kubernetes, namespace
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        kubernetes.ask("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/default"
        until("the namespace has its account", lambda: self.has(path))
        self.directory = kubernetes.directory / namespace
        self.directory.mkdir()
        certificate_secret(self, self.directory)
        # The arguments of every upgrade. The configuration check takes seconds, so only some steps run it.
        self.arguments = [*LEAST, "--no-hooks", self.values_file("certificate", CERTIFICATE_VALUES)]

    def values_file(self, name: str, text: str) -> str:
        """Writes values to a file, and returns Helm's argument for it."""
        file = self.directory / f"{name}.yaml"
        file.write_text(text)
        return f"--values={file}"

    def kubectl(self, *arguments: str | Path, said: str | None = None, fails: bool = False) -> str:
        return run("kubectl", f"--namespace={self.namespace}", *arguments, said=said, fails=fails)

    def chat(self) -> Chat:
        """Clients that connect through the Service, and so through kube-proxy."""
        service = self.kubernetes.get(f"/api/v1/namespaces/{self.namespace}/services/eider")
        return Chat(service["spec"]["clusterIP"], 5223, 443, self.directory / "certificate.pem")

    def add_accounts(self) -> None:
        for account in Chat.ACCOUNTS:
            self.eider(0, "user", "add", account, said=f"{Chat.PASSWORD}\n")

    def has(self, path: str) -> bool:
        try:
            return bool(self.kubernetes.get(path))
        except urllib.error.HTTPError:
            return False

    def helm(self, *arguments: str | Path, fails: bool = False) -> str:
        command, *rest = arguments
        return run("helm", command, f"--namespace={self.namespace}", "eider", *rest, fails=fails)

    def upgrade(self, *arguments: str | Path, chart: Path = CHART, fails: bool = False) -> str:
        return self.helm("upgrade", chart, "--install", *self.arguments, *arguments, fails=fails)

    def stateful_set(self) -> Object:
        return self.kubernetes.get(f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/eider")

    def pods(self) -> list[Object]:
        return self.kubernetes.list(f"/api/v1/namespaces/{self.namespace}/pods?labelSelector=app.kubernetes.io/name=eider")

    def ids(self) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.pods()}

    def settled(self) -> None:
        """Waits until all pods are those of the newest specification, and ready."""

        def is_settled() -> bool:
            now = self.stateful_set()
            status, wanted = now["status"], now["spec"]["replicas"]
            current = status.get("observedGeneration") == now["metadata"]["generation"]
            updated = status.get("updateRevision") == status.get("currentRevision")
            counts = [status.get(kind, 0) for kind in ("replicas", "readyReplicas")]
            ready = [condition(pod, "Ready") and "deletionTimestamp" not in pod["metadata"] for pod in self.pods()]
            return current and updated and counts == [wanted] * 2 and ready == [True] * wanted

        until(f"the pods of {self.namespace} are ready", is_settled, 300)

    def evict(self, pod: int) -> None:
        """What the drain of a node does."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": f"eider-{pod}"}}
        self.kubernetes.ask("POST", f"/api/v1/namespaces/{self.namespace}/pods/eider-{pod}/eviction", eviction)

    def eider(self, pod: int, *arguments: str, said: str = "", fails: bool = False) -> str:
        """A command typed in a pod."""
        return self.kubectl("exec", "--stdin", f"eider-{pod}", "--", "eider", *arguments, said=said, fails=fails)


def condition(pod: Object, kind: str) -> bool:
    return any(one["type"] == kind and one["status"] == "True" for one in pod["status"].get("conditions", []))


def released_chart(directory: Path) -> Path:
    archive = subprocess.run(["git", "-C", ROOT, "archive", LAST_RELEASE, "helm"], check=True, capture_output=True)
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
    return directory / "helm"


def certificate_secret(release: Release, directory: Path) -> None:
    """Makes a certificate as cert-manager leaves it."""
    files = [directory / "certificate.pem", directory / "key.pem"]
    request = ["-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "30"]
    names = ["-subj", "/CN=example.org", "-addext", "subjectAltName=DNS:example.org"]
    run("openssl", "req", *request, *names, "-out", files[0], "-keyout", files[1])
    create = ["kubectl", f"--namespace={release.namespace}", "create", "secret", "tls", "certificate"]
    run(*create, f"--cert={files[0]}", f"--key={files[1]}")


def check_upgrade(kubernetes: Kubernetes, released_image: str) -> Release:
    """One server with SQLite, installed by the last release's chart and then upgraded."""
    release = Release(kubernetes, "one")
    release.arguments.append("--set=volume.size=1.5Gi")
    with step(f"the chart of {LAST_RELEASE} installs {released_image}, and two accounts chat through the Service"):
        release.upgrade(f"--set=image={released_image}", chart=released_chart(release.directory))
        release.settled()
        release.add_accounts()
        release.chat().send("before the upgrade")
    with step("upgraded to this chart with --reuse-values and a volume of 1.5Gi: the message is kept"):
        before = release.ids()
        release.helm("upgrade", CHART, "--reuse-values", *LEAST)
        release.settled()
        [pod] = release.pods()
        assert pod["metadata"]["uid"] not in before and pod["status"]["qosClass"] == "Burstable", pod
        assert release.chat().archive() == ["before the upgrade"]
    with step("a later version of the chart as Flux names it, with a node port: clients connect there"):
        later = release.directory / "later"
        shutil.copytree(CHART, later)
        described = (later / "Chart.yaml").read_text()
        (later / "Chart.yaml").write_text(re.sub("(?m)^(version|appVersion): .*", r"\1: 99.0.0+0123456789ab", described))
        release.upgrade("--set=service.spec.type=NodePort,ports.xmpps.nodePort=30223,ports.https.nodePort=30443", chart=later)
        assert Chat(GATEWAY, 30223, 30443, release.directory / "certificate.pem").archive() == ["before the upgrade"]
    with step("upgraded to other options: ClusterIP, another health port, labels and variables from a ConfigMap"):
        kubernetes.ask("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", SERVICE_MONITORS)
        until("service monitors are known", lambda: release.has("/apis/monitoring.coreos.com/v1/servicemonitors"))
        release.kubectl("create", "configmap", "environment", "--from-literal=EIDER_ARCHIVE__RETENTION_DAYS=365")
        release.upgrade(release.values_file("other", OTHER_OPTIONS))
        release.settled()
        assert "archive.retention_days" in release.eider(0, "config", "check")
        assert release.kubectl("get", "pods", "--selector=example.org/team=chat", "--output=name") == "pod/eider-0\n"
        assert release.kubectl("get", "servicemonitors", "--selector=release=prometheus", "--output=name")
    with step("another class of volumes, or a smaller size, is refused"):
        assert "keep the class" in release.upgrade("--set=volume.class=other", fails=True)
        assert "cannot shrink" in release.upgrade("--set=volume.size=1.5G", fails=True)
    return release


def check_operations(release: Release) -> None:
    """The server of `check_upgrade` is rolled back, evicted and given a larger volume."""
    with step("rolled back to the last release's chart, and upgraded again"):
        release.helm("rollback", "1")
        release.settled()
        release.upgrade()
        release.settled()
    with step("its node can be drained, and the new pod has the same messages"):
        before = release.ids()
        release.evict(0)
        until("it has ended", lambda: before.isdisjoint(release.ids()))
        release.settled()
        assert release.chat().archive() == ["before the upgrade"]
    with step("its volume grows by the commands that the chart names, and no server stops"):
        before = release.ids()
        release.arguments.append("--set=volume.size=20Gi")
        for command in re.findall("kubectl .*", release.upgrade(fails=True)):
            run("bash", "-c", command)
        release.upgrade()
        release.settled()
        [claim] = release.kubernetes.list("/api/v1/namespaces/one/persistentvolumeclaims")
        assert claim["spec"]["resources"]["requests"]["storage"] == "20Gi"
        assert release.ids() == before


def check_failed_upgrades(release: Release) -> None:
    """Follows "If an upgrade fails" in docs/deploy/kubernetes.md."""
    good = str(json.loads(release.helm("history", "--output=json"))[-1]["revision"])
    before, messages = release.ids(), release.chat().archive()
    with step("an upgrade is refused twice: the server keeps running"):
        for _ in range(2):
            assert "config-check" in release.upgrade("--no-hooks=false", "--set=config.login.deadline_seconds=soon", fails=True)
        assert release.ids() == before
    with step("an upgrade to a missing image is rolled back: a new pod has the messages"):
        release.upgrade("--set=image=localhost/eider:missing,imagePullPolicy=Never")
        until("the new pod cannot start", lambda: "ErrImageNeverPull" in str(release.pods()))
        release.helm("rollback", good)
        release.settled()
        assert release.chat().archive() == messages
    with step("the refused upgrade is corrected and repeated"):
        release.upgrade("--no-hooks=false", "--set=config.login.deadline_seconds=90")
        release.settled()
        assert release.chat().archive() == messages
