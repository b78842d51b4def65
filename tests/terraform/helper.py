"""The instances' script eider-aws. tests/appliance runs it under systemd."""

import json
import os
import runpy
import subprocess
import unittest
from unittest import mock

import emulator
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from service import ROOT

KEYS = {"AccessKeyId": "a", "SecretAccessKey": "b", "Token": "c"}


class Helper(unittest.TestCase):
    def setUp(self) -> None:
        self.script = runpy.run_path(str(ROOT / "terraform/aws/modules/operations/eider-aws"))["main"].__globals__
        self.script["metadata"] = lambda _: json.dumps(KEYS)
        self.script["request"] = self.request = mock.Mock(wraps=self.script["request"])
        self.enterContext(mock.patch.dict(os.environ, AWS_ENDPOINT_URL=emulator.URL))

    def test_a_request_is_signed(self) -> None:
        emulator.start()
        action = {"content-type": "application/x-amz-json-1.1", "x-amz-target": "Logs_20140328.DescribeLogGroups"}
        self.assertIn(b"logGroups", self.script["Service"]("logs", "us-east-1", "unused.invalid").call("/", action, b"{}"))

        # moto accepts any signature, so botocore computes it again.
        signer = SigV4Auth(Credentials(*KEYS.values()), "logs", "us-east-1")
        self.assertEqual(self.request.call_count, 1)
        for (method, url, headers, body), _ in self.request.call_args_list:
            signature = headers.pop("authorization").rpartition("=")[2]
            request = AWSRequest(method, url, headers, body)
            request.context["timestamp"] = headers["x-amz-date"]
            signed = signer.string_to_sign(request, signer.canonical_request(request))
            self.assertEqual(signature, signer.signature(signed, request))

    def test_a_checkout_on_windows_keeps_its_line_endings(self) -> None:
        command = ["git", "-c", "core.autocrlf=true", "cat-file", "--filters", "HEAD:terraform/aws/modules/operations/eider-aws"]
        self.assertEqual(subprocess.check_output(command, cwd=ROOT).count(b"\r"), 0)

    def test_batches_stay_within_the_limits_of_cloudwatch(self) -> None:
        def batches(*entries: tuple[int, object]) -> list[list[str]]:
            journal = [{"__REALTIME_TIMESTAMP": str(hour * 3600_000_000), "MESSAGE": text} for hour, text in entries]
            return [[event["message"] for event in batch] for batch in self.script["batches"](journal)]

        self.assertEqual(batches((2, "b"), (1, [97, 255]), (3, ""), (4, None), (26, "c")), [["a", "b"], ["c"]])
        [largest] = batches(*[(1, "€" * 20_000)] * self.script["BATCH_EVENTS"])
        self.assertLessEqual(sum(len(text.encode()) + 26 for text in largest), 1 << 20)
