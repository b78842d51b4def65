"""The acceptance story on docker/single, with the commands of docs/deploy/containers.md."""

import os
import re
import shutil
import subprocess
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

import local_images
import surroundings
from commands import PASSWORD, WORK, blocks, enter, follow, run
from deployment import Deployment, LeftOut, Refused, Settings, toml_file
from postgres import Postgres

PROJECT = Path("/srv/eider")
COMPOSE_FILE, CONFIG, SECRETS = PROJECT / "compose.yaml", PROJECT / "config/eider.toml", PROJECT / "config/secrets"


def edit(file: Path, old: str, new: str) -> None:
    assert old in file.read_text(), f"{file} does not contain {old}"
    file.write_text(file.read_text().replace(old, new))


def add_shell(image: str) -> None:
    """Makes the copy use an image in which hook programs can run."""
    programs = {Path("/bin", name): f"/usr/bin/{name}" for name in ("sh", "setsid", "sleep")}
    local_images.build("docker", "eider-with-shell", [f"FROM {image}", "COPY root /"], programs)
    edit(COMPOSE_FILE, image, "eider-with-shell")


def start_single() -> None:
    """Starts the copy in the working directory with Pebble as its CA, and adds the manual's accounts."""
    edit(CONFIG, "agree_terms = false", "agree_terms = true")
    surroundings.use_pebble(CONFIG)
    follow(blocks("One server with Compose")[1])


def remove_single() -> None:
    run("docker", "compose", "down", "--volumes")
    os.chdir(WORK)
    shutil.rmtree(PROJECT)


class Compose(Deployment):
    administrator, password = "you@example.org", PASSWORD
    logs_in_by_link = True
    xmpp = ("example.org", 5223)
    web_url = "https://example.org"
    services_at = surroundings.ADDRESS
    files_directory = "/etc/eider"

    def __init__(self, image: str, trusted: Path) -> None:
        self.image, self.trusted = image, trusted

    def install(self) -> None:
        follow(blocks("One server with Compose")[0])
        add_shell(self.image)
        start_single()
        self.first_config = CONFIG.read_text()

    def eider(self, *arguments: str, said: str = "") -> str:
        return run("docker", "compose", "exec", "-T", "eider", "eider", *arguments, input=said)

    def admin_url(self) -> AbstractContextManager[str]:
        return nullcontext("http://127.0.0.1:5280")

    def put_secret(self, name: str, value: str) -> None:
        enter("install -d -m 700 -o 65532 config/secrets")
        (SECRETS / name).write_text(value)

    def configure(self, settings: Settings) -> None:
        for name, text in settings.files.items():
            CONFIG.with_name(name).write_text(text)
        for name, value in settings.secrets.items():
            self.put_secret(name, value)
        CONFIG.write_text(toml_file(settings.added_to(self.first_config)))
        try:
            self.eider("reload")
        except AssertionError as error:
            self.eider("status")  # The image's health check must not fail because of the file.
            raise Refused(error) from error

    def prepare_second_domain(self) -> None:
        """The machine's name server has its records from the start."""

    def import_directory(self, directory: Path) -> None:
        shutil.copytree(directory, "/srv/old-data")
        enter("docker compose run --rm --volume /srv/old-data:/old:ro eider import /old")

    def back_up(self) -> None:
        enter("docker compose exec eider eider backup")

    def restore(self) -> None:
        follow(blocks("Restore")[0])

    def rotate_database_password(self) -> None:
        """The example uses SQLite, so it first moves to PostgreSQL through a backup."""
        database = Postgres(Path("/srv/postgres"), surroundings.ADDRESS)
        follow(blocks("Back up")[0])
        assert Path("eider.backup").stat().st_mode & 0o077 == 0
        self.put_secret("storage.password", database.password)
        storage = Settings({"storage": {"engine": "postgres", "dsn": f"{database.dsn}?sslmode=disable"}})
        CONFIG.write_text(toml_file(storage.added_to(CONFIG.read_text())))
        follow(blocks("Restore")[0].replace("--rm", "--rm -T").replace("--latest", "- < eider.backup"))
        database.rotate(lambda password: self.put_secret("storage.password", password))

    def install_last_release(self) -> None:
        released = WORK / "released"
        if not released.exists():
            raise LeftOut("EIDER_OLDER does not name a binary of the last release")
        remove_single()
        shutil.copytree(released / "docker/single", PROJECT)
        [self.released_image] = re.findall(r"(?m)^ +image: (eider:\S+)$", COMPOSE_FILE.read_text())
        files = {released / "eider": "/usr/bin/eider"}
        local_images.build("docker", self.released_image, [f"FROM {self.image}", "COPY root /"], files)
        os.chdir(PROJECT)
        start_single()

    def upgrade(self) -> None:
        edit(COMPOSE_FILE, self.released_image, self.image)
        enter("docker compose run --rm eider config check && docker compose up --wait")

    def explain(self) -> str:
        return subprocess.getoutput("docker compose logs --tail=30")
