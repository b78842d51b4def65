"""A cluster with `auto_recover` loses all pods and volumes while clients chat, and comes back with its ACME certificate."""

import secrets
import time

from chart import LEAST
from chart_story import CA, LOAD_BALANCER, Chart
from client import Client
from clients import talking
from installed import Release
from postgres import Postgres
from recovery import cluster_id, delete_everything
from steps import run, step, until

DATABASE = "192.0.2.6"
SERVERS = "--selector=app.kubernetes.io/name=eider"


def install(chart: Chart, dsn: str) -> Release:
    release = chart.release = Release(chart.kubernetes, "recovering")
    # Without the mounted certificate, which would survive anyway.
    release.arguments = [*LEAST, "--no-hooks"]
    chart.trusted.write_text(chart.ca_root)
    content = {"first_account.password": chart.password, "storage.dsn": dsn, "cluster.join_secret": secrets.token_hex()}
    chart.put_secret("cluster", content)
    acme = {"agree_terms": True, "directory_url": f"https://{CA}/dir", "ca_file": "ca.pem"}
    values: dict[str, object] = {
        "replicas": 3,
        "stopDelaySeconds": 0,
        "administrator": "you",
        "secrets": dict.fromkeys(content, "cluster"),
        "files": {"ca.pem": chart.ca_certificate},
        "config": {"cluster": {"auto_recover": True}, "federation": {"enabled": False}, "acme": acme},
    }
    chart.add_values("cluster", values)
    release.upgrade()
    chart.assign_address()
    release.settled()
    # The first order can fail, because the Service forwards only to ready pods.
    release.eider(0, "certificate", "renew")
    return release


def certificate(chart: Chart) -> bytes | None:
    """The certificate that a client gets, if it trusts it and can log in."""
    try:
        with Client(LOAD_BALANCER, 5223, chart.administrator, chart.password, chart.trusted) as client:
            return client.connection.getpeercert(binary_form=True)
    except OSError:
        return None


def check(chart: Chart) -> None:
    records = chart.records
    chart.records = {chart.domain: LOAD_BALANCER}
    with step("three pods with auto_recover get a certificate from the CA"):
        run("ip", "address", "add", DATABASE, "dev", "pods")
        database = Postgres(chart.directory / "recovering", DATABASE)
        dsn = database.dsn.replace("@", f":{database.password}@")
        release = install(chart, dsn)
        until("a client trusts the service", lambda: certificate(chart))
        until("recovery is armed", lambda: "automatic recovery is armed" in release.kubectl("logs", "eider-0"))
    with talking(LOAD_BALANCER, chart.domain, chart.administrator, chart.password, chart.trusted, dsn):
        # Messages that are acknowledged in this time must survive the loss.
        time.sleep(10)
        original, before = certificate(chart), cluster_id(release)
        with step("all pods are deleted with their volumes, and the service returns with the same certificate"):
            release.kubectl("delete", "persistentvolumeclaims", SERVERS, "--wait=false")
            release.kubectl("delete", "pods", SERVERS, "--now")
            assert until("a client logs in", lambda: certificate(chart), 300) == original
            release.settled()
        assert cluster_id(release) != before
        until("an alert reports it", lambda: "cluster-recovered" in release.eider(0, "alert", "list"))
    delete_everything(release)
    chart.records = records
