"""Images that are built from this machine's programs, because the tests cannot pull any."""

import json
import shutil
from pathlib import Path

from commands import CHECKOUT, WORK, run
from libraries import libraries_of

POSTGRESQL = Path("/usr/lib/postgresql/18/bin")


def build(engine: str, tag: str, instructions: list[str], programs: dict[Path, str], data: tuple[str, ...] = ()) -> None:
    """Builds an image from `instructions`, in which the directory `root` has `programs`, their libraries and `data`."""
    context = WORK / "image-context"
    files = dict(programs)
    for program in programs:
        files |= libraries_of(program)
    for source, target in files.items():
        destination = context / "root" / target.lstrip("/")
        destination.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, destination)
    if data:
        run("cp", "--recursive", "--dereference", "--parents", *data, context / "root")
    (context / "Dockerfile").write_text("\n".join(instructions))
    # Podman's default format has no health checks, so the layer would remove the one under test.
    run(engine, "build", *(["--format=docker"] if engine == "podman" else []), "--tag", tag, context)
    shutil.rmtree(context)


def add_dynamic_binary(engine: str, image: str) -> None:
    """If the binary under test is dynamically linked, adds it to the image as another layer."""
    if (WORK / "dynamic").exists():
        build(engine, image, [f"FROM {image}", "COPY root /"], {WORK / "dynamic": "/usr/bin/eider"})


def build_for_cluster() -> None:
    """Builds the other images of the cluster's compose file, with the entry points and users of the official ones."""
    services = json.loads(run("docker", "compose", "config", "--format=json"))["services"]
    start = ["FROM scratch", "COPY root /"]

    haproxy = 'CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]'
    instructions = [*start, "USER 99:99", "STOPSIGNAL SIGUSR1", haproxy]
    build("docker", services["load-balancer"]["image"], instructions, {Path("/usr/sbin/haproxy"): "/usr/sbin/haproxy"})

    instructions = [*start, 'ENTRYPOINT ["versitygw"]']
    build("docker", services["bucket"]["image"], instructions, {WORK / "versitygw": "/usr/bin/versitygw"})

    programs = [POSTGRESQL / name for name in ("postgres", "initdb", "pg_isready")]
    programs += [Path("/bin", name) for name in ("sh", "bash", "install", "locale")]
    instructions = [
        *start,
        "RUN install -d -o postgres /var/lib/postgresql /var/run/postgresql",
        f"ENV PATH=/bin:{POSTGRESQL} PGDATA=/var/lib/postgresql/18/docker",
        "USER postgres",
        "STOPSIGNAL SIGINT",
        'CMD ["start-postgres"]',
    ]
    build(
        "docker",
        services["database"]["image"],
        instructions,
        {path: str(path) for path in programs} | {CHECKOUT / "tests/image/start-postgres": "/bin/start-postgres"},
        ("/usr/lib/postgresql/18/lib", "/usr/share/postgresql/18", "/usr/share/zoneinfo", "/etc/passwd", "/etc/group"),
    )
