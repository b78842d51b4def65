"""What the story needs from a deployment. Each method does what that deployment's guide tells its user to do."""

import copy
import json
import tomllib
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Options = dict[str, Any]

# The commit that the story upgrades from. Shell scripts read the same file.
LAST_RELEASE = Path(__file__).with_name("last-release").read_text().strip()


def toml(value: object) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{json.dumps(key)} = {toml(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(toml, value)) + "]"
    return json.dumps(value)


def toml_file(options: Options) -> str:
    return "".join(f"{key} = {toml(value)}\n" for key, value in options.items())


class LeftOut(Exception):
    """The deployment cannot run a step here. The argument says why."""


class Refused(Exception):
    """The deployment refused a configuration. The argument is what its user sees."""


@dataclass
class Settings:
    """What the story adds to the configuration of a new installation."""

    # Nested like the configuration file. `hosts` has at most one entry, which extends the first host and has its name.
    options: Options = field(default_factory=dict)
    # The value of each secret, by the name of its credential, for example `hooks.crm.secret`.
    secrets: dict[str, str] = field(default_factory=dict)
    # The text of each file in `Deployment.files_directory`. None has to be executable.
    files: dict[str, str] = field(default_factory=dict)

    def with_secrets(self, reference: Callable[[str], str], suffix: str = "") -> Options:
        """The options, with `reference(credential)` as the value of each secret, whose key gets the suffix."""
        options = copy.deepcopy(self.options)
        for credential in self.secrets:
            section, rest = options, credential
            while "." in rest:
                if isinstance(section, list):
                    [section] = [entry for entry in section if rest.startswith(f"{entry['name']}.")]
                    rest = rest.removeprefix(f"{section['name']}.")
                else:
                    key, _, rest = rest.partition(".")
                    section = section.setdefault(key, {})
            section[rest + suffix] = reference(credential)
        return options

    def added_to(self, config_file: str) -> Options:
        """The options of a configuration file, extended by these."""
        config = tomllib.loads(config_file)
        for key, value in self.options.items():
            if key == "hosts":
                config[key][0] |= value[0]
            else:
                config[key] = config[key] | value if key in config else value
        return config


class Deployment(ABC):
    """The story's process is outside the deployment, and its resolver knows the deployment's DNS names.

    The attributes must be set when `install` returns. Any other method may raise `LeftOut`.
    """

    domain = "example.org"
    second_domain = "example.net"
    # The first administrator's address and password.
    administrator: str
    password: str
    # Whether the guide's way into the console is a link from `eider console`, instead of that password.
    logs_in_by_link = False
    # The name and port for clients with direct TLS.
    xmpp: tuple[str, int]
    # The public web address, without a final slash.
    web_url: str
    # The CAs that clients trust, as PEM.
    trusted: Path
    # An address of the story's process that the server can reach. The story listens there on ports 8099 and 6360.
    services_at: str
    # Where the server finds `Settings.files`.
    files_directory: str

    @abstractmethod
    def install(self) -> None:
        """Sets up a new service with its first administrator, its DNS records and an ACME CA."""

    @abstractmethod
    def eider(self, *arguments: str, said: str = "") -> str:
        """Runs a command with `said` as its input, and returns its output. Raises `AssertionError` if it fails."""

    @abstractmethod
    def admin_url(self) -> AbstractContextManager[str]:
        """Gives access to the console and the API, for example through a tunnel. The URL has no path."""

    @abstractmethod
    def configure(self, settings: Settings) -> None:
        """Replaces the previous settings, and returns when all members use the new ones. May raise `Refused`."""

    @abstractmethod
    def prepare_second_domain(self) -> None:
        """Does what must precede `eider host add`, such as adding DNS records."""

    @abstractmethod
    def import_directory(self, directory: Path) -> None:
        """Brings an old server's data directory to the server, and runs `eider import` on it."""

    @abstractmethod
    def back_up(self) -> None:
        """Makes a backup, which must cover uploads unless they survive `restore` by themselves."""

    @abstractmethod
    def restore(self) -> None:
        """Replaces the data with that backup, and starts the service again."""

    @abstractmethod
    def rotate_database_password(self) -> None:
        """Changes the password, gives it to the deployment, and has the database close all connections."""

    @abstractmethod
    def install_last_release(self) -> None:
        """Replaces the service with an empty one of the last release, and updates the attributes."""

    @abstractmethod
    def upgrade(self) -> None:
        """Upgrades that service, and returns when all members run the binary under test."""

    @abstractmethod
    def explain(self) -> str:
        """The logs that help when a step has failed."""
