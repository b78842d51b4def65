"""The chart with other programs: Traefik as the Ingress controller, and biboumi as a sidecar."""

import shutil
import ssl
from dataclasses import replace
from pathlib import Path

from images import load
from installed import Release
from kubelet import POD_NETWORK
from kubernetes import GATEWAY
from steps import answers, step, until

INGRESS_PORT = 8443
INGRESS_VALUES = f"""
ingress: {{enabled: true, tlsSecret: certificate}}
route: {{proxyNetworks: [{POD_NETWORK}]}}
"""
SIDECAR_VALUES = """
secrets: {components.irc.example.org.secret: irc/secret}
config: {components: [{name: irc.example.org}]}
pod:
  sidecars:
    - name: biboumi
      image: localhost/biboumi:tests
      args: [/etc/biboumi/biboumi.cfg]
      env: [{name: BIBOUMI_PASSWORD, valueFrom: {secretKeyRef: {name: irc, key: secret}}}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts:
        - {name: biboumi, mountPath: /etc/biboumi}
        - {name: data, mountPath: /var/lib/biboumi, subPath: biboumi}
  volumes: [{name: biboumi, configMap: {name: biboumi}}]
"""
BIBOUMI_CONFIGURATION = "hostname=irc.example.org\ndb_name=/var/lib/biboumi/biboumi.sqlite\nidentd_port=0\n"


def check_ingress(release: Release) -> None:
    with step("Traefik serves the Ingress: discovery, WebSocket and uploads reach Eider, other paths do not"):
        release.upgrade(release.values_file("ingress", INGRESS_VALUES))
        release.settled()
        release.kubernetes.keep(
            "traefik",
            "--global.checkNewVersion=false",
            f"--entryPoints.https.address={GATEWAY}:{INGRESS_PORT}",
            "--entryPoints.https.http.tls=true",
            "--providers.kubernetesIngress=true",
        )
        until("Traefik listens", lambda: answers(GATEWAY, INGRESS_PORT))
        browser = replace(release.chat(), address=GATEWAY, https_port=INGRESS_PORT)

        def is_routed() -> bool:
            try:
                return b"wss://example.org/ws" in browser.request("GET", "https://example.org/.well-known/host-meta")[1]
            except ssl.SSLError:
                # Traefik has no certificate for the name until it has read the Ingress.
                return False

        until("Traefik has the route", is_routed)
        assert browser.request("GET", "https://example.org/ws")[0] == 426
        assert browser.request("GET", release.chat().upload(b"by the Ingress")) == (200, b"by the Ingress")
        assert browser.request("GET", "https://example.org/") == (404, b"404 page not found\n")


def check_sidecar(release: Release) -> None:
    with step("biboumi runs as a sidecar, and logs in with the component's secret from a Secret"):
        load("localhost/biboumi:tests", Path(shutil.which("biboumi")), {"Entrypoint": ["/usr/bin/biboumi"]})
        release.kubectl("create", "secret", "generic", "irc", "--from-literal=secret=a-secret-for-tests")
        release.kubectl("create", "configmap", "biboumi", f"--from-literal=biboumi.cfg={BIBOUMI_CONFIGURATION}")
        release.upgrade(release.values_file("sidecar", SIDECAR_VALUES))
        release.settled()
        until("biboumi has logged in", lambda: "Authenticated" in release.kubectl("logs", "eider-0", "-c", "biboumi"))
        query = "<query xmlns='http://jabber.org/protocol/disco#info'/>"
        chat = release.chat()
        with chat.log_in(chat.ACCOUNTS[0]) as client:
            client.ask(f"<iq type='get' id='info' to='irc.example.org'>{query}</iq>", "Biboumi")
