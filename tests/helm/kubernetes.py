"""A Kubernetes for the chart: the real etcd, API server, controllers and scheduler. Its node is in kubelet.py."""

import json
import os
import ssl
import subprocess
import threading
import time
import urllib.error
import urllib.request
from http.client import HTTPResponse
from pathlib import Path
from typing import Any

from steps import until

Object = dict[str, Any]

# Where pods reach this machine: the database, the name server.
GATEWAY = "10.77.0.1"
TOKEN = "tests"
SERVER = "https://127.0.0.1:6443"
CONTROLLERS = [
    "cronjob-controller",
    "disruption-controller",
    "endpointslice-controller",
    "garbage-collector-controller",
    "job-controller",
    "persistentvolume-binder-controller",
    "persistentvolumeclaim-protection-controller",
    "pod-garbage-collector-controller",
    "serviceaccount-controller",
    "statefulset-controller",
]


class Kubernetes:
    """Runs until the namespaces of this process end."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.kubeconfig = directory / "kubeconfig"
        self.context = ssl._create_unverified_context()
        self.configure()
        self.keep("etcd", "--data-dir=etcd", "--unsafe-no-fsync", "--log-level=error")
        self.keep(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--advertise-address={GATEWAY}",
            "--cert-dir=certificates",
            "--token-auth-file=tokens",
            "--authorization-mode=AlwaysAllow",
            "--service-cluster-ip-range=10.78.0.0/16",
            "--service-account-issuer=tests",
            "--service-account-key-file=accounts.pem",
            "--service-account-signing-key-file=accounts.pem",
            "--kubelet-preferred-address-types=InternalIP",
            # The controller that would remove the taint does not run: it evicts pods if a busy kubelet reports late.
            "--disable-admission-plugins=TaintNodesByCondition",
            # On by default from 1.35 on: a pod is told its zone.
            "--feature-gates=PodTopologyLabelsAdmission=true",
        )
        until("the API server is ready", self.answers)
        own = f"--kubeconfig={self.kubeconfig}"
        controllers = f"--controllers={','.join(CONTROLLERS)}"
        self.keep("kube-controller-manager", own, controllers, "--leader-elect=false")
        # A pod whose volume is bound just while the scheduler looks at it would wait five minutes for the next look.
        self.keep("kube-scheduler", own, "--leader-elect=false", "--pod-max-in-unschedulable-pods-duration=5s")

    def configure(self) -> None:
        (self.directory / "tokens").write_text(f"{TOKEN},tests,tests,system:masters\n")
        key = ["openssl", "genrsa", "-out", "accounts.pem", "2048"]
        subprocess.run(key, cwd=self.directory, check=True, capture_output=True)
        cluster = {"server": SERVER, "insecure-skip-tls-verify": True}
        config = {
            "clusters": [{"name": "tests", "cluster": cluster}],
            "users": [{"name": "tests", "user": {"token": TOKEN}}],
            "contexts": [{"name": "tests", "context": {"cluster": "tests", "user": "tests"}}],
            "current-context": "tests",
        }
        self.kubeconfig.write_text(json.dumps(config))
        os.environ["KUBECONFIG"] = str(self.kubeconfig)

    def keep(self, program: str, *arguments: str) -> None:
        """Runs a program as a node does, which starts it again: the API server ends where etcd or it itself is late."""

        def run() -> None:
            with open(self.directory / f"{program}.log", "ab") as log:
                while True:
                    subprocess.run([program, *arguments], cwd=self.directory, stdout=log, stderr=log, check=False)
                    time.sleep(1)

        threading.Thread(target=run, daemon=True).start()

    def answers(self) -> bool:
        """Whether the API server has done all that it begins with."""
        try:
            self.open("GET", "/readyz").close()
        except OSError:
            return False
        return True

    def open(self, method: str, path: str, data: bytes | None = None, kind: str = "application/json") -> HTTPResponse:
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
        request = urllib.request.Request(SERVER + path, data, headers, method=method)
        return urllib.request.urlopen(request, context=self.context, timeout=30)

    def ask(self, method: str, path: str, body: Object | None = None, kind: str = "application/json") -> Object:
        """One request to the API server."""
        data = None if body is None else json.dumps(body).encode()
        try:
            with self.open(method, path, data, kind) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            error.msg = f"{method} {path}: {error.read().decode()}"
            raise

    def get(self, path: str) -> Object:
        return self.ask("GET", path)

    def list(self, path: str) -> list[Object]:
        return self.get(path)["items"]

    def patch(self, path: str, body: Object) -> Object:
        return self.ask("PATCH", path, body, "application/merge-patch+json")
