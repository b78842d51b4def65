"""The public authority that certifies the service: pebble."""

import json
import os
import ssl
import subprocess
import urllib.request
from pathlib import Path

from steps import ROOT, answers, until

MANAGEMENT = 15000


class Authority:
    """Answers at `address` by this name. `certificate` are the files of one for that, and of its key; `names_at` is the name
    server where it looks for proofs."""

    def __init__(self, directory: Path, address: str, name: str, certificate: tuple[Path, Path], names_at: str) -> None:
        self.directory, self.name = directory, name
        settings = {
            "listenAddress": f"{address}:443",
            "managementListenAddress": f"{address}:{MANAGEMENT}",
            "certificate": str(certificate[0]),
            "privateKey": str(certificate[1]),
            "httpPort": 80,
            "tlsPort": 443,
            "keyAlgorithm": "ecdsa",
            "retryAfter": {"authz": 1, "order": 1},
        }
        config = directory / "authority.json"
        config.write_text(json.dumps({"pebble": settings}))
        command: list[str | Path] = [ROOT / "target/tools/pebble", "-config", config, "-dnsserver", f"{names_at}:53"]
        # It would wait before it looks, and refuse nonces: neither is what these tests are about.
        environment = os.environ | {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0"}
        with open(directory / "authority.log", "wb") as log:
            subprocess.Popen(command, env=environment, stdout=log, stderr=log)
        # Pebble opens its ports in any order.
        until("the authority answers", lambda: answers(address, 443) and answers(address, MANAGEMENT), 30)

    def public(self, trusted: Path) -> str:
        """The certificate that vouches for those it gives. `trusted` has the one that vouches for its own address."""
        context = ssl.create_default_context(cafile=str(trusted))
        with urllib.request.urlopen(f"https://{self.name}:{MANAGEMENT}/roots/0", context=context) as answer:
            return str(answer.read().decode())
