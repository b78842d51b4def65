"""Takes the place of `ssh -L` and similar tunnels to a machine's internal listener."""

import contextlib
import os
import select
import socket
import socketserver
import threading
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def tunnel(network: Path) -> Iterator[str]:
    """Forwards 127.0.0.1:5280 to the same address in a network namespace, and returns its URL."""
    address = ("127.0.0.1", 5280)

    class Forwarder(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            # This moves only the connection's own thread.
            with open(network) as namespace:
                os.setns(namespace, os.CLONE_NEWNET)
            with socket.create_connection(address) as remote, contextlib.suppress(ConnectionError):
                peers = {remote: self.request, self.request: remote}
                while data := (source := select.select(list(peers), [], [])[0][0]).recv(65536):
                    peers[source].sendall(data)

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True

    with Server(address, Forwarder) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield "http://{}:{}".format(*address)
        finally:
            server.shutdown()
