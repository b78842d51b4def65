"""What a machine may ask of AWS: its own data, its group's hooks, secrets and records of the DNS. Secrets and records are moto's,
which knows no hooks. Each request to a service is kept, to be held against what the machine may do."""

import http.server
import json
import re
import sys
import threading
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from typing import Any

import emulator
from emulator import ACCOUNT, REGION
from group import Group
from rights import Request

# The keys of the machines' role. The bucket knows them too.
KEY, SECRET, TOKEN = "AKIAEXAMPLE", "the secret key of the machines' role", "a token of the machine"
LIFETIME = "x-aws-ec2-metadata-token-ttl-seconds"


class Cloud:
    """Runs until the process ends."""

    def __init__(self) -> None:
        self.requests: set[Request] = set()
        self.secrets, self.dns = emulator.client("secretsmanager"), emulator.client("route53")

    def answer(self, at: str, group: Callable[[], Group]) -> dict[str, str]:
        """Begins to answer machines, and returns what programs on them have to be told of it."""
        cloud = self

        class Handler(Answer):
            def do_PUT(self) -> None:
                if self.path == "/latest/api/token" and group().state(self.client_address[0]):
                    return self.say(200, TOKEN, {LIFETIME: self.headers[LIFETIME]})
                return self.say(404)

            def do_GET(self) -> None:
                if not self.path.startswith("/latest/"):
                    return self.ask_service()
                known = group().state(self.client_address[0])
                if known is None or self.headers["x-aws-ec2-metadata-token"] != TOKEN:
                    return self.say(401)
                found = (known | OWN_DATA).get(self.path.removeprefix("/latest/meta-data/").rstrip("/"))
                return self.say(404) if found is None else self.say(200, found)

            def do_POST(self) -> None:
                self.ask_service()

            def ask_service(self) -> None:
                body = self.rfile.read(int(self.headers["content-length"] or 0))
                signed = re.match(rf"AWS4-HMAC-SHA256 Credential={KEY}/\d+/[^/]+/(\w+)/", self.headers["authorization"] or "")
                if not signed:
                    return self.say(403, "not signed by this machine")
                if signed[1] == "autoscaling":
                    form = dict(urllib.parse.parse_qsl(body.decode()))
                    cloud.requests.add(of_hook(form))
                    refusal = group().hook(form)
                    return self.say(400, refusal) if refusal else self.say(200, "<Response/>")
                if signed[1] == "logs":
                    cloud.requests.add(of_logs(self.headers["x-amz-target"], json.loads(body)))
                    return self.forward(emulator.URL, body, {})
                cloud.requests.add(of_service(signed[1], self.path, body))
                # A change reaches all name servers only after a while.
                changes = self.command == "POST" and signed[1] == "route53"
                return self.forward(emulator.URL, body, {b"INSYNC": b"PENDING"} if changes else {})

        server = Server((at, 80), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return {"AWS_EC2_METADATA_SERVICE_ENDPOINT": f"http://{at}", "AWS_ENDPOINT_URL": f"http://{at}"}

    def texts(self, zone: str, name: str) -> list[str] | None:
        """The TXT records of a name, `None` where it has none."""
        for record in self.dns.list_resource_record_sets(HostedZoneId=zone)["ResourceRecordSets"]:
            if record["Type"] == "TXT" and record["Name"].rstrip(".") == name:
                return [one["Value"].strip('"') for one in record["ResourceRecords"]]
        return None


OWN_DATA = {
    "placement/region": REGION,
    "iam/security-credentials": "machine",
    "iam/security-credentials/machine": json.dumps({
        "Code": "Success",
        "Type": "AWS-HMAC",
        "AccessKeyId": KEY,
        "SecretAccessKey": SECRET,
        "Token": "a token of the role",
        "LastUpdated": "2026-01-01T00:00:00Z",
        "Expiration": "2099-01-01T00:00:00Z",
    }),
}  # fmt: skip


class Server(http.server.ThreadingHTTPServer):
    # Machines ask at the same time, and wait for a second at most.
    request_queue_size = 100

    def handle_error(self, request: Any, client_address: tuple[str, int]) -> None:
        """A machine that gives up or is killed gets one line instead of a traceback."""
        if isinstance(sys.exception(), ConnectionError):
            print(f"{client_address[0]} closed its connection to the cloud before the answer", flush=True)
        else:
            super().handle_error(request, client_address)


class Answer(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def say(self, status: int, body: str | bytes = b"", headers: dict[str, str] | None = None) -> None:
        content = body if isinstance(body, bytes) else body.encode()
        self.send_response(status)
        for name, value in {"content-length": str(len(content)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    def forward(self, url: str, body: bytes, instead: dict[bytes, bytes]) -> None:
        kept = {name: value for name, value in self.headers.items() if name.lower() not in ("host", "connection")}
        request = urllib.request.Request(url + self.path, body or None, kept, method=self.command)
        try:
            with urllib.request.urlopen(request, timeout=10) as answer:
                said = answer.read()
                for old, new in instead.items():
                    said = said.replace(old, new)
                self.say(answer.status, said)
        except urllib.error.HTTPError as refusal:
            self.say(refusal.code, refusal.read())

    def log_message(self, *_: object) -> None:
        pass


def of_hook(form: dict[str, str]) -> Request:
    group = f"arn:aws:autoscaling:{REGION}:{ACCOUNT}:autoScalingGroup:0123:autoScalingGroupName/{form['AutoScalingGroupName']}"
    return Request(f"autoscaling:{form['Action']}", group)


def of_logs(target: str, fields: dict[str, Any]) -> Request:
    stream = f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{fields['logGroupName']}:log-stream:{fields['logStreamName']}"
    return Request(f"logs:{target.partition('.')[2]}", stream)


def of_service(service: str, path: str, body: bytes) -> Request:
    """What a request to another service asks for, as policies name it."""
    if service == "secretsmanager":
        return Request("secretsmanager:GetSecretValue", json.loads(body)["SecretId"])
    part = path.split("/")
    if part[2] == "change":
        return Request("route53:GetChange", f"arn:aws:route53:::change/{part[3]}")
    text, action = body.decode(), "route53:ChangeResourceRecordSets"
    about = {
        f"{action}NormalizedRecordNames": [name.rstrip(".") for name in re.findall("<Name>(.*?)</Name>", text)],
        f"{action}RecordTypes": re.findall("<Type>(.*?)</Type>", text),
    }
    return Request(action, f"arn:aws:route53:::hostedzone/{part[3]}", about)
