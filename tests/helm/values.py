"""The chart without a Kubernetes: what it makes of values, and which it refuses."""

import re
import shutil
import sys
import textwrap
import tomllib
from pathlib import Path

from chart import CHART, LEAST, refused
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


def configuration(*arguments: str | Path) -> str:
    """The server's file that the chart makes."""
    rendered = run("helm", "template", "eider", CHART, "--show-only=templates/server.yaml", *arguments)
    return textwrap.dedent(rendered.split("eider.toml: |\n")[1].split("\n---")[0])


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


def check_manual(eider: Path, directory: Path) -> None:
    pages = "".join(page.read_text() for page in (ROOT / "docs").glob("kubernetes*.md"))
    examples = re.findall("```yaml\n(.*?)```", pages, re.DOTALL)
    assert examples
    for number, example in enumerate(examples):
        credentials = directory / str(number)
        credentials.mkdir(parents=True)
        (directory / "values.yaml").write_text(example)
        rendered = run("helm", "template", "eider", CHART, *LEAST, f"--values={directory}/values.yaml")
        for name in re.findall('key: ".*", path: "(.*)"', rendered):
            (credentials / name).touch()
        (directory / "eider.toml").write_text(configuration(*LEAST, f"--values={directory}/values.yaml"))
        run("env", f"CREDENTIALS_DIRECTORY={credentials}", eider, f"--config={directory}/eider.toml", "config", "check", "--no-files")


def check(eider: Path, directory: Path) -> None:
    with step("the chart is well-formed, and its schema knows every option"):
        run("helm", "lint", "--strict", CHART, *LEAST)
        run(sys.executable, ROOT / "tests/helm/schema.py", "check")
    with step("rendered twice it is the same"):
        secrets = "--set=replicas=3,secrets.storage\\.dsn=database,secrets.cluster\\.join_secret=join"
        first, second = (run("helm", "template", "eider", CHART, *LEAST, secrets) for _ in range(2))
        assert first == second and "kind: Secret" not in first
    with step("values that cannot work are refused, with what to do"):
        refused(["--set=domain=example.org"], "--set image=")
        refused(["--set=image=eider"], "--set domain=")
        refused([*LEAST, "--set=replicas=2"], "take 1 or 3")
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
        refused([*LEAST, "--set=maintenance.enabled=true,maintenance.pod=1"], "less than 1")
        refused([*LEAST, r"--set=pod.labels.app\.kubernetes\.io/name=chat"], "pod.labels cannot change")
        refused([*LEAST, "--set=volume.size=10GB"], "/volume/size")
    with step("the pods' ports, which probes and policy name, and the members' Service follow the options"):
        rendered = run("helm", "template", "eider", CHART, *LEAST, "--set=config.cluster.port=7000,config.listeners.health.port=7001")
        assert "members, containerPort: 7000" in rendered and "health, containerPort: 7001" in rendered
        assert "5281" not in rendered and "5285" not in rendered
    with step("it can be a subchart, twice, and be switched off"):
        check_subchart(directory / "parent")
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
