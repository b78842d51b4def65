"""Runs the tests of calls. tests/calls/run starts it, with the binary, an empty directory and the form."""

import sys
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pages
import refusals
import relaying
import setups
import speed
from network import Internet
from uclient import start_echo_peer

Test = Callable[[Path, Internet], None]

SHORT = [relaying.test, refusals.test_peers, refusals.test_credentials, setups.test_nat, setups.test_external_server]
LOG_LINES = 20


def groups(form: str) -> list[list[Test]]:
    """The tests of a group run at the same time, because they mostly wait. Each has its own machines."""
    if form == "short":
        print("left out: Firefox, most disturbances, and calls in a cluster; `tests/run calls` has them", flush=True)
        return [SHORT, [pages.test_short]]
    if form == "pages":
        return [[pages.test_long]]
    if form == "firefox":
        return [[pages.test_firefox]]
    if form == "speed":
        return [[speed.measure]]
    assert form in ("long", "members"), f"unknown form {form}"
    # This import needs PostgreSQL.
    import browsers
    import members

    if form == "members":
        return [[members.test]]
    return [SHORT, [browsers.test], [pages.test_long], [pages.test_firefox], [members.test]]


def main(binary: Path, directory: Path, form: str) -> int:
    internet, failed = Internet(directory), []
    start_echo_peer()
    for group in groups(form):
        with ThreadPoolExecutor(len(group)) as threads:
            running = {f"{test.__module__}.{test.__name__}": threads.submit(test, binary, internet) for test in group}
        for name, future in running.items():
            if error := future.exception():
                print(f"FAILED: {name}\n{''.join(traceback.format_exception(error))}", flush=True)
                failed.append(name)
    if not failed:
        return 0
    for log in sorted([*directory.glob("*.log"), *directory.glob("*/*.log")]):
        lines = log.read_text(errors="replace").splitlines()[-LOG_LINES:]
        print(f"---- {log.relative_to(directory)}", *lines, sep="\n")
    print("failed:", *failed)
    return 1


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]))
