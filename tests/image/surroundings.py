"""The machine's network, its container engines, and the ACME CA."""

import json
import os
import shutil
import socket
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from commands import WORK, run, start, succeeds, until

# The addresses of the machine and of its neighbour. They exist only in their network namespaces. The relay would refuse the ranges
# that are reserved for documentation.
ADDRESS, OUTSIDE_ADDRESS = "11.0.0.1", "11.0.0.2"
# Runs a command on the neighbour.
OUTSIDE = ("nsenter", "--net=/run/netns/outside")
PEBBLE = f"https://{ADDRESS}:14000"
PEBBLE_CERTIFICATE = WORK / "pebble.pem"


def start_network() -> None:
    """The machine is example.org and example.net, with all their subdomains."""
    run("ip", "link", "set", "lo", "up")
    run("ip", "netns", "add", "outside")
    run("ip", "link", "add", "public", "up", "type", "veth", "peer", "eth0", "netns", "outside")
    run(*OUTSIDE, "ip", "link", "set", "eth0", "up")
    run(*OUTSIDE, "ip", "address", "add", f"{OUTSIDE_ADDRESS}/24", "dev", "eth0")
    run("ip", "address", "add", f"{ADDRESS}/24", "dev", "public")
    Path("/etc/hosts").write_text("127.0.0.1 localhost s3.localhost\n")
    Path("/etc/resolv.conf").write_text(f"nameserver {ADDRESS}\n")
    options = ["--keep-in-foreground", "--no-resolv", "--no-hosts", "--bind-interfaces", "--local=/#/"]
    start("dnsmasq", *options, f"--listen-address={ADDRESS}", f"--address=/example.org/example.net/{ADDRESS}")
    until("example.org resolves", lambda: succeeds("getent", "hosts", "example.org"))


@contextmanager
def docker(containerd_store: bool = False) -> Iterator[None]:
    settings = {
        "data-root": f"/engines/docker-{'containerd' if containerd_store else 'classic'}",
        "features": {"containerd-snapshotter": containerd_store},
    }
    (WORK / "daemon.json").write_text(json.dumps(settings))
    daemon = start("dockerd", "--config-file", WORK / "daemon.json")
    until("Docker answers", lambda: daemon.poll() is not None or succeeds("docker", "version"))
    assert daemon.poll() is None, (WORK / "dockerd.log").read_text()[-4000:]
    with logs_on_failure("docker"):
        yield
    daemon.terminate()
    daemon.wait()
    # Docker's rules would drop Podman's packets.
    run("nft", "flush", "ruleset")


@contextmanager
def podman() -> Iterator[None]:
    Path("/etc/containers/storage.conf").write_text(
        '[storage]\ndriver = "overlay"\ngraphroot = "/engines/podman"\nrunroot = "/run/containers"\n'
    )
    # The machine has no systemd, and its cgroup may have no controllers.
    Path("/etc/containers/containers.conf").write_text(
        '[containers]\ndefault_ulimits = []\npids_limit = 0\n[engine]\ncgroup_manager = "cgroupfs"\n'
    )
    with logs_on_failure("podman"):
        yield


@contextmanager
def logs_on_failure(engine: str) -> Iterator[None]:
    try:
        yield
    except Exception:
        for name in run(engine, "ps", "--all", "--format={{.Names}}").split():
            print(f"---- log of {name}")
            subprocess.run([engine, "logs", "--tail=25", name], stderr=subprocess.STDOUT, check=False)
        raise


def answers(port: int) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex((ADDRESS, port)) == 0


def start_pebble() -> Path:
    """Starts the ACME CA, which validates on port 80. Returns its root certificate."""
    key = WORK / "pebble.key"
    request = ["-subj", "/CN=Pebble", "-addext", f"subjectAltName=IP:{ADDRESS}", "-addext", "basicConstraints=CA:FALSE"]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", *request, "-keyout", key, "-out", PEBBLE_CERTIFICATE)
    settings = {
        "listenAddress": f"{ADDRESS}:14000",
        "managementListenAddress": f"{ADDRESS}:15000",
        "certificate": str(PEBBLE_CERTIFICATE),
        "privateKey": str(key),
        "httpPort": 80,
        "tlsPort": 443,
        "keyAlgorithm": "ecdsa",
        "retryAfter": {"authz": 1, "order": 1},
    }
    (WORK / "pebble.json").write_text(json.dumps({"pebble": settings}))
    environment = os.environ | {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0"}
    start("pebble", "-config", WORK / "pebble.json", "-dnsserver", f"{ADDRESS}:53", env=environment)
    # Pebble opens its ports in any order.
    until("Pebble answers", lambda: answers(14000) and answers(15000))
    root = WORK / "pebble-root.pem"
    context = ssl.create_default_context(cafile=PEBBLE_CERTIFICATE)
    with urllib.request.urlopen(f"https://{ADDRESS}:15000/roots/0", context=context, timeout=60) as response:
        root.write_bytes(response.read())
    return root


def use_pebble(config: Path) -> None:
    """Points a configuration file, whose last section is [acme], to Pebble."""
    shutil.copy(PEBBLE_CERTIFICATE, config.parent)
    config.write_text(f'{config.read_text()}directory_url = "{PEBBLE}/dir"\nca_file = "{PEBBLE_CERTIFICATE.name}"\n')
