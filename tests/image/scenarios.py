"""Follows docs/deploy/containers.md on the machine that `machine` starts: `scenarios.py [PART...]`, with the names in PARTS."""

import json
import os
import platform
import re
import signal
import ssl
import subprocess
import sys
import tarfile
import tomllib
import urllib.request
from functools import cache
from pathlib import Path

import local_images
import surroundings
import user
from calls import check_relay
from chat import Chat
from commands import CHECKOUT, PASSWORD, WORK, blocks, commands, enter, follow, run, succeeds, until
from compose_story import COMPOSE_FILE, CONFIG, Compose, add_shell, edit, remove_single, start_single
from story import tell

IMAGE = "eider:" + tomllib.loads((CHECKOUT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
NATIVE = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
FILES = ["etc/ssl/certs/ca-bundle.crt", "usr/bin/eider", "usr/share/eider/LICENSES.txt", "usr/share/eider/crates.cdx.json"]
# The server kills a finished command's process group, so the orphan needs another.
ORPHAN_COMMAND = """[[commands]]
name = "orphan"
description = "Leaves a process behind"
command = ["setsid", "--fork", "--wait", "sh", "-c", "sleep 600 >/dev/null 2>&1 &"]
"""

pebble_root = cache(surroundings.start_pebble)


def ok(what: str) -> None:
    print(f"ok      {what}")


def inspect(engine: str, name: str, kind: str = "image") -> dict:
    return json.loads(run(engine, kind, "inspect", name))[0]


def load(engine: str) -> None:
    os.chdir(CHECKOUT)
    follow(blocks("Load an archive")[0].replace("docker", engine))
    local_images.add_dynamic_binary(engine, IMAGE)


def wait_for_server(engine: str) -> None:
    def answers() -> bool:
        assert inspect(engine, "eider", "container")["State"]["Running"], "the container has exited"
        return succeeds(engine, "exec", "eider", "eider", "status")

    until("the server answers", answers)


def wait_for_certificates(*exec_eider: str) -> None:
    until("Pebble has issued", lambda: run(*exec_eider, "eider", "certificate", "list").count("ACME CA") == 3)


def stop_and_remove(engine: str) -> None:
    run(engine, "stop", "eider")
    assert inspect(engine, "eider", "container")["State"]["ExitCode"] == 0
    run(engine, "rm", "eider")
    run(engine, "volume", "rm", "eider")


def check_both_architectures(engine: str, chooses: bool = True) -> None:
    run(engine, "load", "--input", WORK / "both.tar")
    if not chooses:
        assert inspect(engine, IMAGE)["Architecture"] == "amd64"
        assert inspect(engine, f"{IMAGE}-arm64")["Architecture"] == "arm64"
        run(engine, "tag", f"{IMAGE}-{NATIVE}", IMAGE)
    # The binary in this archive is tini.
    assert run(engine, "run", "--rm", "--pull=never", IMAGE, "--version").startswith("tini")
    run(engine, "rmi", IMAGE)
    ok(f"{engine} loads the archive with two architectures, and runs the right one")


def check_first_run(engine: str) -> None:
    """The section "Try it", as the image's user and as one that it does not know."""
    start, *rest = commands(blocks("Try it")[0].replace("docker", engine))
    for option in ("", "--user 1234:1234"):
        enter(start.replace("--detach", f"--detach {option}"))
        wait_for_server(engine)
        enter(*rest)
        Chat("anna@localhost", "bert@localhost", Path("ca.pem").resolve()).check()
        if engine == "docker":
            until("it is healthy", lambda: inspect(engine, "eider", "container")["State"]["Health"]["Status"] == "healthy")
        else:
            run(engine, "healthcheck", "run", "eider")
        stop_and_remove(engine)
        ok(f"{engine} run {option}: a chat, a passing health check and a clean stop")
    check = json.loads((CHECKOUT / "nix/image.json").read_text())["Healthcheck"]["Test"][1:]
    assert not succeeds(engine, "run", "--rm", f"--entrypoint={check[0]}", IMAGE, *check[1:]), "healthy without a server"


def files_of(image: str) -> dict[str, tuple[int, int, int]]:
    """The owner, group and mode of each path in an image with one layer."""
    run("docker", "save", "--output", WORK / "saved.tar", image)
    with tarfile.open(WORK / "saved.tar") as saved:
        [layer] = json.load(saved.extractfile("manifest.json"))[0]["Layers"]
        with tarfile.open(fileobj=saved.extractfile(layer)) as files:
            assert [entry.name for entry in files if not entry.isdir()] == FILES
            return {entry.name: (entry.uid, entry.gid, entry.mode & 0o7777) for entry in files}


def dockerfile() -> None:
    """The second stage gives the image that pack-image does. The first stage is replaced by its result."""
    with surroundings.docker():
        os.chdir(CHECKOUT)
        follow(blocks("Load an archive")[0])
        config, files = inspect("docker", IMAGE)["Config"], files_of(IMAGE)
        assert files["eider-data"] == (65532, 65532, 0o1777)
        run("docker", "build", "--tag=first-stage", "-", input=f"FROM scratch\nCOPY --from={IMAGE} / /image")
        run("docker", "rmi", IMAGE)
        enter(blocks("Containers")[0].strip() + " --build-context build=docker-image://first-stage")
        assert inspect("docker", IMAGE)["Config"] == config, "the Dockerfile differs from nix/image.json"
        assert files_of(IMAGE) == files
        ok("the Dockerfile gives the same settings and files as pack-image")

        private = ["target/file", "eider-data/file", "server/eider-data/file", "docker/cluster/.env"]
        for name in private:
            Path(name).parent.mkdir(exist_ok=True)
            Path(name).touch()
        run("docker", "build", f"--output={WORK}/context", "--file=-", ".", input="FROM scratch\nCOPY . /")
        for name in private:
            assert not (WORK / "context" / name).exists(), f"{name} is in the build context"
            Path(name).unlink()
        ok("the build context has no build output, data or secrets")


def docker() -> None:
    with surroundings.docker(containerd_store=True):
        check_both_architectures("docker")
        follow(f"cd {CHECKOUT}\n{blocks('Load an archive')[0]}")
        run("docker", "run", "--rm", "--pull=never", IMAGE, "--version")
        ok("both archives work with the containerd image store")
    with surroundings.docker():
        check_both_architectures("docker", chooses=False)
        load("docker")
        check_first_run("docker")


def processes(name: str, *conditions: str) -> list[int]:
    found = subprocess.run(["pgrep", "--exact", name, *conditions], capture_output=True, text=True, check=False)
    return [int(process) for process in found.stdout.split()]


def check_orphan_is_reaped(by: str) -> None:
    first = inspect("docker", run("docker", "compose", "ps", "--quiet"), "container")["State"]["Pid"]
    assert first in processes(by), f"process 1 is not {by}"
    run("docker", "compose", "exec", "eider", "eider", "run", "orphan")
    until("process 1 has adopted the orphan", lambda: processes("sleep", f"--parent={first}"))
    [orphan] = processes("sleep", f"--parent={first}")
    os.kill(orphan, signal.SIGKILL)
    until("the orphan is reaped", lambda: not Path(f"/proc/{orphan}").exists())
    ok(f"{by} reaps an orphan as process 1")


def check_published_console() -> None:
    edit(CONFIG, "[acme]", blocks("The web console", "toml")[0] + "[acme]")
    edit(COMPOSE_FILE, "    ports:\n", '    ports:\n      - "127.0.0.1:5280:5280"\n')
    follow(blocks("The web console")[0])
    context = ssl.create_default_context(cafile=pebble_root())
    context.check_hostname = False
    with urllib.request.urlopen("https://127.0.0.1:5280/console/login", context=context, timeout=60):
        ok("the console answers on a published port")


def single() -> None:
    chat = Chat("you@example.org", "friend@example.org", pebble_root())

    def check_service(network: str) -> int:
        """Returns the number of Docker's proxy processes."""
        wait_for_certificates("docker", "compose", "exec", "eider")
        assert chat.check().startswith("https://example.org/")
        with user.Chat("example.org", 5223, chat.sender, PASSWORD, chat.ca) as caller:
            check_relay(caller)
        proxies = len(processes("docker-proxy"))
        ok(f"Compose with {network}: a chat with a certificate from Pebble, relayed packets, {proxies} proxy processes")
        return proxies

    with surroundings.docker():
        load("docker")
        follow(blocks("One server with Compose")[0])
        add_shell(IMAGE)
        edit(CONFIG, "[acme]", ORPHAN_COMMAND + "[acme]")
        start_single()
        assert check_service("the host's network") == 0
        check_orphan_is_reaped(by="docker-init")

        edit(COMPOSE_FILE, "init: true", "init: false")
        follow(blocks("Published ports")[0])
        assert check_service("published ports") >= 100
        check_orphan_is_reaped(by="eider")
        check_published_console()
        remove_single()


def story() -> None:
    trusted = pebble_root()
    with surroundings.docker():
        load("docker")
        tell(Compose(IMAGE, trusted))
        remove_single()


def rotate_join_secret() -> None:
    add_secret, restart = commands(blocks("Compose", page="operate/secrets.md")[0])
    enter(add_secret, restart)
    check = "docker compose exec -T eider1 eider --json check --no-dns"
    until("the cluster uses the new secret", lambda: "join-secret-old-" in subprocess.getoutput(check))
    enter("sed -i '/^JOIN_SECRET=/s/ .*//' .env", restart)


def cluster() -> None:
    def wait_for(pattern: str) -> None:
        status = ("docker", "compose", "exec", "eider3", "eider", "cluster", "status")
        until(f"the status shows {pattern}", lambda: succeeds(*status) and re.search(pattern, run(*status)))

    with surroundings.docker():
        load("docker")
        start, kill = blocks("A cluster with Compose")
        change_directory, prepare, *rest = commands(start)
        enter(change_directory, prepare)
        local_images.build_for_cluster()
        enter(*rest)
        chat = Chat("anna@localhost", "bert@localhost", Path("private/certificates/ca.pem").resolve())
        wait_for("tolerates +1 failure")
        assert chat.check().startswith("https://s3.localhost:7070/")
        ok("a cluster with Compose: a chat through the load balancer, and a file through the bucket")

        follow(kill)
        wait_for("tolerates +(0|no)")
        chat.check()
        ok("a chat after a member was killed")

        run("docker", "compose", "up", "--wait")
        wait_for("tolerates +1 failure")
        rotate_join_secret()
        wait_for("tolerates +1 failure")
        chat.check()
        ok("a chat after the join secret was rotated")

        message, file = chat.send(), chat.upload()
        run("docker", "compose", "down")
        enter(prepare)
        run("docker", "compose", "up", "--wait")
        wait_for("tolerates +1 failure")
        with chat.listening():
            chat.receives(message)
            chat.downloads(file)
        ok("the cluster keeps its data when all containers and the certificate are replaced")
        run("docker", "compose", "down", "--volumes")


def podman() -> None:
    with surroundings.podman():
        check_both_architectures("podman")
        load("podman")
        # The name that earlier releases had.
        run("podman", "image", "exists", f"localhost/{IMAGE}")
        check_first_run("podman")

        chat = Chat("you@example.org", "friend@example.org", pebble_root())
        config = Path("/etc/eider/eider.toml")
        config.parent.mkdir()
        config.write_text(blocks("Without Compose", "toml")[0])
        surroundings.use_pebble(config)
        start, add_user = commands(blocks("Without Compose")[0])
        enter(start)
        wait_for_server("podman")
        enter(add_user, add_user.replace("you@", "friend@"))
        wait_for_certificates("podman", "exec", "eider")
        assert chat.check().startswith("https://example.org/")
        stop_and_remove("podman")
        ok("podman without Compose: a chat with a certificate from Pebble")


PARTS = {part.__name__: part for part in (dockerfile, docker, single, story, cluster, podman)}


def main(names: list[str]) -> None:
    if unknown := set(names) - set(PARTS):
        sys.exit(f"unknown parts {sorted(unknown)}; there are: {', '.join(PARTS)}")
    print(run("dpkg-query", "--show", "docker.io", "docker-compose", "podman"))
    surroundings.start_network()
    for name in names or PARTS:
        PARTS[name]()


main(sys.argv[1:])
