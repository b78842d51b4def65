"""Backups, restores and cluster recovery, with the commands of docs/deploy/kubernetes-backups.md."""

import json
import re
import secrets
import subprocess
from pathlib import Path

from installed import Release
from kubernetes import GATEWAY, Kubernetes
from members import Cluster, is_alive
from steps import run, step, until

BACKUP_VALUES = """
backup: {schedule: "@yearly", keep: 2, volume: {persistentVolumeClaim: {claimName: eider-backups}}}
"""
BACKUP_CLAIM = {
    "metadata": {"name": "eider-backups"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
}
BACKUP_NAME = r"[0-9-]+T[0-9]+Z\.backup"


def fetch_backup(release: Release, *arguments: str) -> Path:
    file = release.directory / "eider.backup"
    command = ["kubectl", f"--namespace={release.namespace}", "exec", "eider-0", "--", "eider", "backup", *arguments]
    with open(file, "wb") as output:
        subprocess.run([*command, "-"], stdout=output, stderr=subprocess.DEVNULL, check=True)
    return file


def restore(release: Release, file: Path) -> None:
    command = f'kubectl --namespace={release.namespace} exec -i eider-0 -- eider restore --adopt - < "$0"'
    run("sh", "-c", command, file)


def delete_everything(release: Release) -> None:
    release.helm("uninstall")
    release.kubectl("delete", "persistentvolumeclaims", "--selector=app.kubernetes.io/name=eider", "--timeout=180s")
    left = release.kubectl("get", "pods,persistentvolumeclaims", "--output=name").split()
    assert set(left) <= {"persistentvolumeclaim/eider-backups"}, left


def enter_maintenance(release: Release, pod: int = 0) -> None:
    release.upgrade(f"--set=maintenance.enabled=true,maintenance.pod={pod}", "--force-conflicts", "--wait")
    assert [one["metadata"]["name"] for one in release.pods()] == [f"eider-{pod}"]


def leave_maintenance(release: Release, pod: int = 0) -> None:
    release.upgrade()
    release.kubectl("delete", "pod", f"eider-{pod}", "--ignore-not-found")
    release.settled()


def check_restore(release: Release) -> None:
    with step("a backup with uploads leaves the running pod through kubectl exec"):
        release.chat().send("before the backup")
        messages, url = release.chat().archive(), release.chat().upload(b"a file")
        backup = fetch_backup(release, "--uploads")
    with step("everything is deleted and installed again in maintenance mode: the volume is empty"):
        delete_everything(release)
        enter_maintenance(release)
        assert "exit code 3" in release.eider(0, "user", "list", fails=True)
    with step("the backup is restored: the messages and the file are back"):
        restore(release, backup)
        leave_maintenance(release)
        assert release.chat().archive() == messages and "before the backup" in messages
        assert release.chat().request("GET", url) == (200, b"a file")


def check_default_backup(release: Release) -> None:
    with step("the server's own backup on its volume is restored: only the later message is gone"):
        messages = release.chat().archive()
        release.eider(0, "backup")
        release.chat().send("after the server's own backup")
        enter_maintenance(release)
        release.eider(0, "restore", "--adopt", "--replace", "--latest")
        leave_maintenance(release)
        assert release.chat().archive() == messages


def add_backup_volume(release: Release) -> None:
    release.kubernetes.ask("POST", f"/api/v1/namespaces/{release.namespace}/persistentvolumeclaims", BACKUP_CLAIM)
    release.arguments.append(release.values_file("backup", BACKUP_VALUES))


def run_backup_job(release: Release, name: str) -> str:
    """Runs the CronJob at once, and returns the name of its backup."""
    release.kubectl("create", "job", name, "--from=cronjob/eider-backup")
    release.kubectl("wait", "--for=condition=Complete", "--timeout=180s", f"job/{name}")
    return re.findall(BACKUP_NAME, release.kubectl("logs", f"job/{name}"))[0]


def check_scheduled_backup(release: Release) -> None:
    with step("the CronJob backs up the running server on its schedule"):
        add_backup_volume(release)
        # With a fixed threshold, a new schedule replaces no pod.
        release.arguments.append("--set=config.alerts.thresholds.backup-overdue=129600")
        release.upgrade()
        release.settled()
        before = release.ids()
        release.upgrade("--set=backup.schedule=* * * * *")
        cron_job = f"/apis/batch/v1/namespaces/{release.namespace}/cronjobs/eider-backup"
        until("a job has succeeded", lambda: release.kubernetes.get(cron_job)["status"].get("lastSuccessfulTime"))
        release.upgrade()
        until("no job runs", lambda: not release.kubernetes.get(cron_job)["status"].get("active"))
        assert release.ids() == before
    with step("only the newest backups are kept, and maintenance mode lists them"):
        first = run_backup_job(release, "first")
        release.chat().send("before the scheduled backup")
        messages, url = release.chat().archive(), release.chat().upload(b"another file")
        second = run_backup_job(release, "second")
        release.chat().send("after the scheduled backup")
        enter_maintenance(release)
        assert not release.has(cron_job)
        assert re.findall(BACKUP_NAME, release.eider(0, "restore", "/backups", fails=True)) == [first, second]
    with step("one is restored beside the old data: only the later message is gone"):
        release.eider(0, "restore", "--adopt", "--replace", f"/backups/{second}")
        leave_maintenance(release)
        assert release.chat().archive() == messages
        assert release.chat().request("GET", url) == (200, b"another file")


def cluster_id(cluster: Release) -> str:
    return json.loads(cluster.eider(0, "--json", "cluster", "status"))["cluster"]


def check_lost_majority(cluster: Cluster) -> None:
    with step("the CronJob backs up a cluster"):
        add_backup_volume(cluster)
        cluster.upgrade()
        cluster.settled()
        run_backup_job(cluster, "first")
    with step("two volumes of three are lost: `cluster recover` on the survivor makes a new cluster"):
        cluster.steady()
        before = cluster_id(cluster)
        enter_maintenance(cluster, 1)
        cluster.kubectl("delete", "persistentvolumeclaims", "data-eider-0", "data-eider-2", "--timeout=180s")
        cluster.eider(1, "cluster", "recover")
        leave_maintenance(cluster, 1)
        cluster.members(3)
        assert cluster_id(cluster) != before
        assert cluster.chat().archive() == ["in a cluster"]


def check_lost_volumes(cluster: Cluster) -> None:
    with step("all volumes are lost: `cluster recover` in a waiting pod makes a new cluster"):
        before = cluster_id(cluster)
        delete_everything(cluster)
        cluster.upgrade()
        until("all wait", lambda: sum(map(is_alive, cluster.pods())) == 3)
        until("the server takes commands", lambda: "cluster recover" in cluster.kubectl("logs", "eider-0"))
        cluster.eider(0, "cluster", "recover")
        cluster.members(3)
        assert cluster_id(cluster) != before
        assert cluster.chat().archive() == ["in a cluster"]


def use_new_database(release: Release, name: str) -> None:
    run("createdb", f"--host={GATEWAY}", "--username=eider", name)
    dsn = f"--from-literal=storage.dsn=postgres://eider@{GATEWAY}/{name}"
    release.kubectl("create", "secret", "generic", name, dsn)
    release.arguments.append(rf"--set=secrets.storage\.dsn={name}")


def check_cluster_restore(cluster: Cluster) -> None:
    with step("a cluster is backed up, deleted and restored into an empty database"):
        backup = fetch_backup(cluster)
        delete_everything(cluster)
        use_new_database(cluster, "restored")
        enter_maintenance(cluster)
        restore(cluster, backup)
        leave_maintenance(cluster)
        cluster.members(3)
        assert cluster.chat().archive() == ["in a cluster"]
        cluster.steady()


def check_move_to_cluster(kubernetes: Kubernetes) -> None:
    with step("a single server moves from SQLite to a cluster with its messages"):
        release = Release(kubernetes, "moved")
        release.upgrade()
        release.settled()
        release.add_accounts()
        release.chat().send("on SQLite")
        enter_maintenance(release)
        backup = fetch_backup(release)
        use_new_database(release, "moved")
        release.kubectl("create", "secret", "generic", "join", f"--from-literal=secret={secrets.token_hex()}")
        release.arguments.append(r"--set=replicas=3,stopDelaySeconds=0,secrets.cluster\.join_secret=join/secret")
        enter_maintenance(release)
        restore(release, backup)
        leave_maintenance(release)
        assert json.loads(release.eider(2, "--json", "cluster", "status"))["cluster"] == cluster_id(release)
        assert release.chat().archive() == ["on SQLite"]
