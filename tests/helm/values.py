"""The chart without a Kubernetes: what it makes of values, and which it refuses."""

import json
import re
import shutil
import sys
import textwrap
import tomllib
from pathlib import Path

from chart import CHART, LEAST, refused
from deployment import LAST_RELEASE
from installed import released_chart
from steps import ROOT, run, step

# Every kind of value, with what each writing could make of it.
ODD_VALUES = r"""
image: eider:tests
config:
  hosts:
    - {name: example.org, admins: [you@example.org], contact: {abuse: ["mailto:abuse@example.org"]}, anonymous: false}
    - {name: example.net, archive_retention_days: 0}
  web: {headers: {X-Quoted: 'a "quoted" <b> \ text', "X-Empty": ""}, allowed_origins: []}
  logging: {modules: {"eider::stream": debug}}
  limits: {archive_queue_bytes: 134217728}
  login: {plain: false, deadline_seconds: "1 minute"}
  acme: {dns_command: [/bin/true, "ü"]}
"""
INTEGRATIONS = """
administrator: anna
admin: {enabled: true}
secrets: {first_account.password: anna, hooks.crm.secret: crm}
ingress: {enabled: true}
httpRoute: {enabled: true, parentRefs: [{name: public}]}
route: {proxyNetworks: [10.0.0.0/8], extraPaths: [/upload]}
config:
  hosts: [{name: example.org, admins: [bert@example.org], source: {kind: command, command: {program: [extauth]}}}]
  hooks: [{name: crm, events: [account], url: "http://crm/"}]
  listeners: {http: {port: 6280}}
"""


def configuration(*arguments: str | Path) -> str:
    """The server's file that the chart makes."""
    return file_in(run("helm", "template", "eider", CHART, *arguments))


def file_in(rendered: str) -> str:
    return textwrap.dedent(re.findall(r"eider.toml: \|\n((?:    .*\n|\n)+)", rendered)[0])


def dry_run(*arguments: str) -> str:
    """The objects and the notes. `helm template` leaves out the notes."""
    return run("helm", "install", "eider", CHART, "--dry-run=client", *LEAST, *arguments)


def check_access_logs() -> None:
    nginx = "nginx.ingress.kubernetes.io/enable-access-log"
    other = "nginx.ingress.kubernetes.io/proxy-body-size"

    def annotations(given: dict[str, str]) -> dict[str, str]:
        values = {"ingress": {"enabled": True, "annotations": given}, "route": {"proxyNetworks": ["10.0.0.0/8"]}}
        rendered = run("helm", "template", "eider", CHART, *LEAST, "--values=-", said=json.dumps(values))
        return dict(re.findall(r'(\S+\.ingress\.kubernetes\.io/\S+): "(.*)"', rendered))

    assert annotations({other: "0"}) == {nginx: "false", other: "0"}
    assert annotations({nginx: "true"}) == {nginx: "true"}


def check_moved_listeners() -> None:
    def expect(listeners: dict[str, object], moved: dict[int, int], *arguments: str, warned: tuple[str, ...] = ()) -> None:
        """`moved` maps ports of the Service to their new targets."""
        rendered = dry_run(f"--set-json=config.listeners={json.dumps(listeners)}", *arguments)
        targets = {5222: 5222, 5223: 5223, 443: 5443, 5269: 5269, 5270: 5270, 80: 8080} | moved
        service = {int(port): int(target) for port, target in re.findall(r"port: (\d+)\n +targetPort: (\d+)", rendered)}
        assert service == targets, (listeners, service)
        policy = [int(port) for port in re.findall(r"- \{port: (\d+)\}", rendered)]
        assert sorted(policy) == sorted(targets.values()), (listeners, policy)
        assert tuple(re.findall(r"WARNING: .* port (\d+)", rendered)) == warned, rendered

    expect({}, {})
    expect({}, {7777: 7777}, "--set=config.file_proxy.enabled=true")
    expect({}, {5000: 5000}, "--set=config.file_proxy.enabled=true,config.file_proxy.port=5000")
    expect({}, {}, "--set=config.file_proxy.enabled=false")
    both = {"c2s": [{"port": 6223, "tls": "direct"}, {"port": 6222}], "s2s": [{"port": "6269"}, {"port": 6270, "tls": "direct"}]}
    everything = both | {"web": [{"port": 6443}], "plain": {"port": 6080}}
    expect(everything, {5222: 6222, 5223: 6223, 443: 6443, 5269: 6269, 5270: 6270, 80: 6080})
    # A private listener is never exposed.
    private = {"c2s": [{"port": 6222, "address": "127.0.0.1"}], "web": [{"port": 6443, "tls": "none"}], "s2s": []}
    expect(private, {}, warned=("6443",))
    expect({"c2s": [{"port": 6222}, {"max_connections": 5}]}, {}, warned=("6222",))
    # The user's own targets are kept.
    expect({"c2s": [{"port": 6222}]}, {5222: 6222}, "--set=ports.xmpp.targetPort=6222")
    expect({"c2s": [{"port": 6222}]}, {5222: 7222}, "--set=ports.xmpp.targetPort=7222", warned=("6222",))
    expect({"c2s": [{"port": 6222}]}, {}, "--set=pod.sidecars[0].name=proxy,pod.sidecars[0].image=proxy",
           "--set=pod.sidecars[0].ports[0].containerPort=5222", warned=("6222",))


def check_stop_limit() -> None:
    cluster = r"--set=replicas=3,secrets.storage\.dsn=database,secrets.cluster\.join_secret=join"
    for delay, limit, arguments in [
        (0, 35, []),
        (120, 195, [cluster]),
        (0, 75, [cluster, "--set=stopDelaySeconds=0"]),
        (0, 75, [cluster, "--kube-version=1.29.0"]),
        (0, 75, [cluster, "--set=maintenance.enabled=true"]),
        (20, 335, [cluster, "--set=stopDelaySeconds=20,config.shutdown.grace_seconds=300"]),
        (0, 3615, ["--set=config.shutdown.grace_seconds=5m"]),
        (15, 90, [cluster, "--set=pod.spec.terminationGracePeriodSeconds=90"]),
        (0, 30, [cluster, "--set=pod.spec.terminationGracePeriodSeconds=30"]),
    ]:
        rendered = run("helm", "template", "eider", CHART, "--show-only=templates/server.yaml", *LEAST, *arguments)
        assert re.findall(r"terminationGracePeriodSeconds: (\d+)", rendered) == [str(limit)], (arguments, rendered)
        assert re.findall(r"sleep: \{seconds: (\d+)", rendered) == ([str(delay)] if delay else []), (arguments, rendered)


def check_integrations(values: Path) -> None:
    values.write_text(INTEGRATIONS)
    rendered = dry_run(f"--values={values}")
    options = tomllib.loads(file_in(rendered))
    [host] = options["hosts"]
    assert host["admins"] == ["bert@example.org", "anna@example.org"] and host["source"]["local_accounts"] == ["anna"], host
    assert options["alerts"]["recipients"] == [options["first_account"]["address"]] == ["anna@example.org"], options
    assert "hooks.crm.secret" in rendered and "secret_file" not in options["hooks"][0], options
    assert options["listeners"]["http"] == {"address": "*", "port": 6280}, options
    policy = '[{port: 6280}]\n      from: [{"podSelector":{}}]'
    for text in (policy, "path: /upload\n", "value: /upload}", "kind: PersistentVolumeClaim", "shareProcessNamespace: true",
                 "helm.sh/hook: pre-upgrade"):
        assert text in rendered, text
    assert "WARNING" not in rendered
    plain = dry_run("--set=pod.sidecars[0].name=gateway,configCheck=none")
    assert "No account receives alerts" in plain and not re.search("eider-admin|port: 5280|shareProcess|kind: Job", plain), plain
    refused([*LEAST, "--set=config.hooks[0].name=crm,config.hooks[0].url=http://crm/"], "add `hooks.crm.secret: ")


def check_declared_secrets() -> None:
    def declared(section: str, secrets: dict[str, str] | None = None, **entry: object) -> list[str]:
        config = json.dumps([{"name": "bot@example.org"} | entry])
        return [*LEAST, f"--set-json=config.{section}={config}", f"--set-json=secrets={json.dumps(secrets or {})}"]

    for section, key in {"accounts": "password", "rooms": "password", "tokens": "secret"}.items():
        option = f"{section}.bot@example.org.{key}"
        assert "hunter2" not in refused(declared(section, **{key: "hunter2"}), f"/config/{section}/0", key)
        refused([*declared(section, **{f"{key}_file": "/etc/eider/bot"}), "--set=files.bot=hunter2"], "ConfigMap", option)
    refused(declared("rooms", settings={"roomsecret": "hunter2"}), "ConfigMap")
    refused(declared("tokens", name="ci"), "add `tokens.ci.secret: ")
    refused(declared("accounts", {"accounts.bot@example.org.password": "bot"}), "NAME_OF_A_SECRET/KEY")
    refused(declared("accounts", {"accounts.but@example.org.password": "bot/password"}), "config.accounts has no entry")


def check_backup_uploads() -> None:
    def has_uploads(*values: str) -> bool:
        job = "--set=backup.schedule=@daily,backup.volume.persistentVolumeClaim.claimName=backups"
        return "- --uploads" in run("helm", "template", "eider", CHART, *LEAST, job, *(f"--set={one}" for one in values))

    cluster = r"replicas=3,secrets.storage\.dsn=database,secrets.cluster\.join_secret=join"
    directory, bucket = "config.uploads.directory=/files/eider", "config.uploads.bucket.name=files"
    assert has_uploads()
    assert has_uploads(cluster, directory, "volumes./files.persistentVolumeClaim.claimName=files")
    assert not has_uploads("backup.uploads=false")
    assert not has_uploads(bucket)
    assert not has_uploads(cluster)
    assert not has_uploads(cluster, bucket)
    assert not has_uploads(directory, "volumes./files.emptyDir.medium=Memory")


def check_backup_threshold(eider: Path, file: Path) -> None:
    def threshold(schedule: str, *arguments: str) -> int:
        """The one that the server takes from its file and its environment."""
        backup = json.dumps({"schedule": schedule, "volume": {"emptyDir": {}}})
        other = "--set=config.alerts.thresholds.commits-slow=4321"
        rendered = run("helm", "template", "eider", CHART, *LEAST, f"--set-json=backup={backup}", other, *arguments)
        file.write_text(file_in(rendered))
        variables = [f"{name}={value}" for name, value in re.findall(r'name: (EIDER_ALERTS\S+), value: "(.*)"', rendered)]
        rules = run("env", *variables, eider, f"--config={file}", "config", "prometheus-rules")
        assert "4321" in rules, rules
        return int(re.findall(r"eider_backup_age_seconds.* > (\d+)", rules)[0])

    schedules_by_hours = {
        36: ["0 3 * * *", "*/30  * ? * *", "@daily"],
        8 * 24: ["0 3 * * 0", "0 3 * * MON-FRI", "0 3 31 * */2", "@weekly"],
        32 * 24: ["0 3 1,15 * *", "0 3 */2 * *", "@monthly"],
        367 * 24: ["0 3 31 * *", "0 3 * 1-6 *", "0 3 * 6 1", "@yearly"],
    }
    for hours, schedules in schedules_by_hours.items():
        for schedule in schedules:
            assert threshold(schedule) == hours * 3600, schedule
    assert threshold("@weekly", "--set=config.alerts.thresholds.backup-overdue=60") == 60
    assert "BACKUP-OVERDUE" not in dry_run()
    assert threshold("@weekly", "--set=image=eider:latest") == 8 * 24 * 3600


def check_subchart(parent: Path) -> None:
    shutil.copytree(CHART, parent / "charts/eider")
    uses = (f"{{name: eider, version: '*', alias: {alias}, condition: {alias}.enabled}}" for alias in ("staff", "guests"))
    (parent / "Chart.yaml").write_text(f"{{apiVersion: v2, name: parent, version: 1.0.0, dependencies: [{', '.join(uses)}]}}")
    (parent / "values.yaml").write_text("""
        global: {team: chat}
        staff: {enabled: true, image: eider, domain: example.org}
        guests: {enabled: true, image: eider, domain: example.net, nameOverride: guests}
    """)
    stateful_sets = "kind: StatefulSet\nmetadata:\n  name: (.*)\n.*\n.*/name: (.*)"
    both = re.findall(stateful_sets, run("helm", "template", "site", parent))
    assert sorted(both) == [("site-eider", '"eider"'), ("site-guests", '"guests"')], both
    assert "guests" not in run("helm", "template", "site", parent, "--set=guests.enabled=false")


def check_reused_values(chart: Path) -> None:
    """With --reuse-values, the defaults of the installed chart replace those of the new one."""
    shutil.copytree(CHART, chart)
    cluster = r"--set=replicas=3,secrets.storage\.dsn=database,secrets.cluster\.join_secret=join"
    (chart / "values.yaml").write_text(run("git", "-C", ROOT, "show", f"{LAST_RELEASE}:helm/values.yaml"))
    for more in ([], [cluster]):
        rendered = run("helm", "template", "eider", chart, *LEAST, *more)
        assert tomllib.loads(file_in(rendered)) == tomllib.loads(configuration(*LEAST, *more)), rendered
        assert ("preStop" in rendered) == bool(more), rendered


def check_file_of_released_pods(directory: Path) -> None:
    """An upgrade changes the ConfigMap first. An old pod that restarts then reads the new file, and refuses unknown keys."""
    directory.mkdir()
    released = released_chart(directory)
    cluster = r"--set=replicas=3,secrets.storage\.dsn=database,secrets.cluster\.join_secret=join"
    backups = "--set=backup.schedule=@daily,backup.volume.persistentVolumeClaim.claimName=backups,backup.uploads=true"
    for more in ([], [cluster, backups]):
        before = tomllib.loads(file_in(run("helm", "template", "eider", released, *LEAST, *more)))
        assert tomllib.loads(configuration(*LEAST, *more)) == before, more


def check_manual(eider: Path, directory: Path) -> None:
    pages = "".join(page.read_text() for page in (ROOT / "docs/deploy").glob("kubernetes*.md"))
    examples = re.findall("```yaml\n(.*?)```", pages, re.DOTALL)
    assert examples
    for number, example in enumerate(examples):
        credentials = directory / str(number)
        credentials.mkdir(parents=True)
        (directory / "values.yaml").write_text(example)
        rendered = run("helm", "template", "eider", CHART, *LEAST, f"--values={directory}/values.yaml")
        for name in re.findall('key: ".*", path: "(.*)"', rendered):
            (credentials / name).touch()
        (directory / "eider.toml").write_text(file_in(rendered))
        run("env", f"CREDENTIALS_DIRECTORY={credentials}", eider, f"--config={directory}/eider.toml", "config", "check", "--no-files")


def check(eider: Path, directory: Path) -> None:
    with step("the chart is well-formed, and its schema knows every option"):
        run("helm", "lint", "--strict", CHART, *LEAST)
        run(sys.executable, ROOT / "tests/helm/schema.py", "check")
    with step("rendered twice it is the same"):
        secrets = "--set=replicas=3,secrets.storage\\.dsn=database,secrets.cluster\\.join_secret=join"
        first, second = (run("helm", "template", "eider", CHART, *LEAST, secrets) for _ in range(2))
        assert first == second and "kind: Secret" not in first
    with step("only members delay their stop, and a pod may take as long as the delay and its server's drain"):
        check_stop_limit()
    with step("the autoscaler keeps at least three members"):
        scaled = run("helm", "template", "eider", CHART, *LEAST, secrets, "--set=autoscaling.maxReplicas=7")
        assert "minReplicas: 3\n  maxReplicas: 7" in scaled and " replicas: 3" in scaled and "minReplicas" not in first
        refused([*LEAST, "--set=autoscaling.maxReplicas=7"], "at least 3")
        refused([*LEAST, "--set=autoscaling.memory=2GB"], "/autoscaling/memory")
    with step("values that cannot work are refused, with what to do"):
        refused(["--set=domain=example.org"], "--set image=")
        refused(["--set=image=eider"], "--set domain=")
        refused([*LEAST, "--set=replicas=2"], "to 1, or to 3 or more")
        refused([*LEAST, "--set=replicas=3"], "create secret generic eider-database", "create secret generic eider-join")
        refused([*LEAST, "--set=config.storage.engin=sqlite"], "/config/storage", "engin")
        refused([*LEAST, "--set=config.storage.dsn=postgres://"], "/config/storage", "dsn")
        refused([*LEAST, "--set=secrets.storage\\.dns=database"], "storage.dns", "storage.dsn")
        refused([*LEAST, "--set=replica=3"], "replica")
        refused([*LEAST, "--set=pod.spec.enableServiceLinks=true"], "enableServiceLinks")
    with step("secrets and newer values that cannot work are refused too"):
        component = "--set=config.components[0].name=irc.example.org"
        credential = r"--set=secrets.components\.irc\.example\.org\.secret=irc"
        refused([*LEAST, component, credential, "--set=config.components[0].secret=open"], "/config/components/0", "secret")
        refused([*LEAST, component], "components.irc.example.org.secret")
        refused([*LEAST, credential], "config.components has no entry")
        refused([*LEAST, "--set=config.listeners.health.enabled=false"], "probes")
        refused([*LEAST, "--set=ingress.enabled=true"], "route.proxyNetworks")
        refused([*LEAST, "--set=httpRoute.enabled=true,route.proxyNetworks={10.0.0.0/8}"], "httpRoute.parentRefs")
        refused([*LEAST, "--set=backup.schedule=@daily"], "backup.volume")
        backups = "--set=backup.schedule=@daily,backup.volume.persistentVolumeClaim.claimName=backups,backup.uploads=true"
        assert "- --uploads" in run("helm", "template", "eider", CHART, *LEAST, backups)
        refused([*LEAST, backups, "--set=config.uploads.bucket.name=files"], "set backup.uploads to false")
        refused([*LEAST, "--set=maintenance.enabled=true,maintenance.pod=1"], "less than 1")
        refused([*LEAST, r"--set=pod.labels.app\.kubernetes\.io/name=chat"], "pod.labels cannot change")
        refused([*LEAST, "--set=volume.size=10GB"], "/volume/size")
    with step("the Ingress turns off access logs, unless the operator overrides that"):
        check_access_logs()
    with step("no declared password or token reaches the ConfigMap"):
        check_declared_secrets()
    with step("backups are not scheduled twice, and the notes warn if PostgreSQL has none"):
        bucket = "--set=config.backup.bucket.name=backups"
        refused([*LEAST, backups, bucket], "remove backup.schedule")
        cures = (bucket, backups, "--set=config.backup.by_provider=true")
        assert "no backups" in dry_run(secrets) and not any("no backups" in dry_run(secrets, cure) for cure in cures)
    with step("jobs do not request the server's resources again, and have a deadline"):
        rendered = run("helm", "template", "eider", CHART, *LEAST, backups, "--set=pod.container.resources.requests.memory=7Gi")
        jobs = [one for one in rendered.split("\n---\n") if re.search("(?m)^kind: (Cron)?Job$", one)]
        assert len(jobs) == 2 and "7Gi" in rendered, rendered
        assert all("7Gi" not in job and "activeDeadlineSeconds" in job for job in jobs), jobs
    with step("the CronJob includes the uploads that it can reach"):
        check_backup_uploads()
    with step("the threshold of backup-overdue follows the schedule, unless it is set"):
        check_backup_threshold(eider, directory / "thresholds.toml")
    with step("the pods' ports, which probes and policy name, and the members' Service follow the options"):
        rendered = run("helm", "template", "eider", CHART, *LEAST, "--set=config.cluster.port=7000,config.listeners.health.port=7001")
        assert "members, containerPort: 7000" in rendered and "health, containerPort: 7001" in rendered
        assert "5281" not in rendered and "5285" not in rendered
    with step("the Service and the policy follow moved listeners, and the notes warn about unreachable ones"):
        check_moved_listeners()
    with step("a cluster has the file transfer proxy only on the nodes' network"):
        proxy = "--set=replicas=3,config.file_proxy.enabled=true"
        refused([*LEAST, secrets, proxy], "must reach the same member")
        assert "file-proxy" not in dry_run(secrets, proxy, "--set=pod.spec.hostNetwork=true")
    with step("the notes of maintenance mode say which pod to delete afterwards"):
        assert "delete pod eider-2 " in dry_run(secrets, "--set=maintenance.enabled=true,maintenance.pod=2")
    with step("the administrator, the API's Service, a hook's secret and old upload URLs are configured only on request"):
        check_integrations(directory / "integrations.yaml")
    with step("it can be a subchart, twice, and be switched off"):
        check_subchart(directory / "parent")
    with step("the values of the last release give the same configuration"):
        check_reused_values(directory / "reused")
    with step("a pod of the last release finds no new key in its file"):
        check_file_of_released_pods(directory / "released")
    with step("the chart and the server accept the values in the manual"):
        check_manual(eider, directory / "manual")
    with step("the server takes its file, whatever is in the values"):
        values = directory / "values.yaml"
        values.write_text(ODD_VALUES)
        text = configuration(f"--values={values}")
        options = tomllib.loads(text)
        assert options["web"]["headers"]["X-Quoted"] == 'a "quoted" <b> \\ text', text
        assert options["limits"]["archive_queue_bytes"] == 134217728 and options["login"]["plain"] is False, text
        file = directory / "eider.toml"
        file.write_text(text)
        run(eider, f"--config={file}", "config", "check")
