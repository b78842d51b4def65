"""The acceptance story on the chart, as docs/deploy/kubernetes.md describes it: one server on PostgreSQL.

The first domain points to an Ingress, and has a mounted certificate. XMPP clients and the second domain use the load balancer.
"""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import nameserver
import recovery
from authority import Authority
from chart import CHART, LEAST
from deployment import LAST_RELEASE, Deployment, LeftOut, Refused, Settings
from images import load_eider, load_shell
from installed import Release, released_chart
from kubelet import POD_NETWORK
from kubernetes import GATEWAY, Kubernetes
from postgres import Postgres
from steps import answers, run, until

LOAD_BALANCER, INGRESS, CA, NAME_SERVER, DATABASE = (f"192.0.2.{number}" for number in range(1, 6))


class Chart(Deployment):
    administrator, password = "you@example.org", "the password of the administrator"
    logs_in_by_link = True
    xmpp = ("xmpp.example.org", 5223)
    web_url = "https://example.org"
    services_at = GATEWAY
    files_directory = "/etc/eider"

    def __init__(self, kubernetes: Kubernetes) -> None:
        self.kubernetes, self.directory = kubernetes, kubernetes.directory / "surroundings"
        self.directory.mkdir()
        self.trusted = self.directory / "trusted.pem"
        self.records = {self.domain: INGRESS, self.xmpp[0]: LOAD_BALANCER}
        self.start_network()
        self.start_ca()
        self.database = Postgres(self.directory / "postgres", DATABASE)
        self.dsn = self.database.dsn
        self.shell_image = load_shell()

    def start_network(self) -> None:
        def find(name: str, kind: int) -> list[bytes] | None:
            if name not in self.records:
                return None
            return [nameserver.address(self.records[name])] if kind == nameserver.A else []

        run("ip", "route", "add", LOAD_BALANCER, "dev", "pods")
        for address in (INGRESS, CA, NAME_SERVER, DATABASE):
            run("ip", "address", "add", address, "dev", "pods")
        nameserver.NameServer(NAME_SERVER, find)
        (self.directory / "resolv.conf").write_text(f"nameserver {NAME_SERVER}\n")
        run("mount", "--bind", self.directory / "resolv.conf", "/etc/resolv.conf")
        self.kubernetes.keep(
            "traefik",
            "--global.checkNewVersion=false",
            f"--entryPoints.https.address={INGRESS}:443",
            "--entryPoints.https.http.tls=true",
            "--providers.kubernetesIngress=true",
        )

    def start_ca(self) -> None:
        certificate, key = self.directory / "ca.pem", self.directory / "ca.key"
        names = ["-subj", "/CN=Pebble", "-addext", f"subjectAltName=IP:{CA}", "-addext", "basicConstraints=CA:FALSE"]
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *names, "-out", certificate, "-keyout", key)
        self.ca_certificate = certificate.read_text()
        self.ca_root = Authority(self.directory, CA, CA, (certificate, key), NAME_SERVER).public(certificate)

    def begin_release(self, namespace: str) -> None:
        self.release = Release(self.kubernetes, namespace)
        self.trusted.write_text(self.ca_root + (self.release.directory / "certificate.pem").read_text())
        self.release.arguments.remove("--no-hooks")
        ingress = {"ingress": {"enabled": True, "tlsSecret": "certificate"}, "route": {"proxyNetworks": [POD_NETWORK]}}
        self.add_values("ingress", ingress)

    def add_values(self, name: str, values: dict[str, object]) -> None:
        """Adds a file of values to all upgrades, or replaces the one with this name."""
        argument = self.release.values_file(name, json.dumps(values))
        if argument not in self.release.arguments:
            self.release.arguments.append(argument)

    def assign_address(self) -> None:
        """Does what a cloud does for a Service of the type LoadBalancer. kube-proxy then forwards the address."""
        status = {"status": {"loadBalancer": {"ingress": [{"ip": LOAD_BALANCER}]}}}
        self.kubernetes.patch(f"/api/v1/namespaces/{self.release.namespace}/services/eider/status", status)

    def put_secret(self, name: str, content: dict[str, str]) -> None:
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": content}
        self.release.kubectl("apply", "--filename=-", said=json.dumps(secret))

    def put_dsn(self, password: str) -> str:
        dsn = self.dsn.replace("@", f":{password}@")
        self.put_secret("database", {"uri": dsn})
        return dsn

    def apply(self) -> None:
        self.release.upgrade()
        self.release.settled()
        until("the Ingress reaches the server", self.is_routed)

    def is_routed(self) -> bool:
        curl = ["curl", "--silent", "--fail", "--noproxy", "*", "--max-time", "10", "--cacert", self.trusted]
        url = f"{self.web_url}/.well-known/host-meta"
        return subprocess.run([*curl, url], capture_output=True, check=False).returncode == 0

    def install(self) -> None:
        self.begin_release("story")
        self.put_secret("administrator", {"password": self.password})
        self.put_dsn(self.database.password)
        values = {
            "administrator": "you",
            "secrets": {"first_account.password": "administrator/password", "storage.dsn": "database/uri"},
            "files": {"ca.pem": self.ca_certificate},
            "programs": {"image": self.shell_image, "directory": "/usr/bin"},
            "config": {"acme": {"agree_terms": True, "directory_url": f"https://{CA}/dir", "ca_file": "ca.pem"}},
        }
        self.add_values("installation", values)
        self.apply()
        self.assign_address()

    def eider(self, *arguments: str, said: str = "") -> str:
        return self.release.eider(0, *arguments, said=said)

    @contextmanager
    def admin_url(self) -> Iterator[str]:
        command = ["kubectl", f"--namespace={self.release.namespace}", "port-forward", "eider-0", "5280"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as forwarder:
            try:
                until("kubectl listens", lambda: answers("127.0.0.1", 5280))
                yield "http://127.0.0.1:5280"
            finally:
                forwarder.terminate()

    def configure(self, settings: Settings) -> None:
        # The key of a Secret cannot contain an @.
        keys = {option: option.replace("@", "_") for option in settings.secrets}
        self.put_secret("settings", {keys[option]: value for option, value in settings.secrets.items()})
        secrets = {option: f"settings/{key}" for option, key in keys.items()}
        self.add_values("settings", {"config": settings.options, "secrets": secrets, "files": settings.files})
        try:
            self.apply()
        except AssertionError as error:
            raise Refused(error) from error

    def prepare_second_domain(self) -> None:
        self.records |= {f"{label}{self.second_domain}": LOAD_BALANCER for label in ("", "conference.", "pubsub.")}

    def import_directory(self, directory: Path) -> None:
        claims = f"/api/v1/namespaces/{self.release.namespace}/persistentvolumeclaims"
        self.kubernetes.ask("POST", claims, recovery.BACKUP_CLAIM | {"metadata": {"name": "old-data"}})
        volume = until("the claim is bound", lambda: self.kubernetes.get(f"{claims}/old-data")["spec"].get("volumeName"))
        shutil.copytree(directory, self.kubernetes.directory / "volumes" / volume, dirs_exist_ok=True)
        volumes = {"/old": {"persistentVolumeClaim": {"claimName": "old-data"}}}
        self.add_values("import", {"volumes": volumes, "route": {"extraPaths": ["/file_share"]}})
        self.apply()
        self.eider("import", "/old")

    def back_up(self) -> None:
        self.backup = recovery.fetch_backup(self.release, "--uploads")

    def restore(self) -> None:
        self.database.sql("CREATE DATABASE restored OWNER eider")
        self.dsn = self.dsn.removesuffix("eider") + "restored"
        self.put_dsn(self.database.password)
        recovery.enter_maintenance(self.release)
        recovery.restore(self.release, self.backup)
        recovery.leave_maintenance(self.release)

    def rotate_database_password(self) -> None:
        def deliver(password: str) -> None:
            dsn = self.put_dsn(password)
            show = ["exec", "eider-0", "--", "sh", "-c", 'read -r dsn </run/eider/secrets/storage.dsn; echo "$dsn"']
            until("the kubelet has updated the file", lambda: dsn in self.release.kubectl(*show))

        before = self.release.pods()[0]
        self.database.rotate(deliver)
        until("the server is connected again", lambda: self.database.sql("SELECT 1 FROM pg_stat_activity WHERE usename = 'eider'"))
        assert self.release.pods()[0]["status"]["containerStatuses"] == before["status"]["containerStatuses"], "it was restarted"

    def install_last_release(self) -> None:
        if "EIDER_OLDER" not in os.environ:
            raise LeftOut("EIDER_OLDER does not name a binary of the last release")
        image = f"localhost/eider:{LAST_RELEASE}"
        load_eider(image, Path(os.environ["EIDER_OLDER"]))
        self.release.helm("uninstall")
        self.begin_release("story-upgrade")
        self.release.upgrade(f"--set=image={image}", chart=released_chart(self.release.directory))
        self.release.settled()
        self.assign_address()
        until("the Ingress reaches the server", self.is_routed)
        self.eider("user", "add", self.administrator, said=self.password)

    def upgrade(self) -> None:
        self.release.helm("upgrade", CHART, "--reuse-values", *LEAST)
        self.release.settled()

    def explain(self) -> str:
        kubectl = f"kubectl --namespace={self.release.namespace}"
        return subprocess.getoutput(f"{kubectl} get pods; {kubectl} logs eider-0 --tail=30")
