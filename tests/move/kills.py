"""Kills an import while it writes. Eider's database shows how far it is."""

import contextlib
import random
import shutil
import signal
import sqlite3
import subprocess
import time
from pathlib import Path

from servers import Eider

KILLS_PER_IMPORT = 10
# The kills are spread over this share of the rows. The rest is left for the last one.
SPREAD = 0.85
LONGEST_DELAY = 0.05
POLL_INTERVAL = 0.001
TIMEOUT = 300
# The rows of contacts and of all that was imported, and the last run of the command that has stored something.
PROGRESS = """SELECT (SELECT count(*) FROM roster) + (SELECT count(*) FROM imported_id) + count(*), coalesce(max(pass), 0)
    FROM imported_mark"""
# Each run of the command or the server can add to these.
BOOKKEEPING = {"audit_entry", "meta", "metric_history", "sqlite_stat1", "sqlite_stat4"}


def select(eider: Eider, query: str) -> list[tuple]:
    with contextlib.closing(sqlite3.connect(f"file:{eider.database}?mode=ro", uri=True, timeout=TIMEOUT)) as database:
        return database.execute(query).fetchall()


def progress(eider: Eider) -> tuple[int, int]:
    if not eider.database.exists() or not select(eider, "SELECT 1 FROM sqlite_schema WHERE name = 'imported_mark'"):
        return 0, 0
    return select(eider, PROGRESS)[0]


def sizes(eider: Eider) -> dict[str, int]:
    """The number of rows in each table."""
    tables = {name for (name,) in select(eider, "SELECT name FROM pragma_table_list WHERE type = 'table'")}
    return {name: select(eider, f"SELECT count(*) FROM {name}")[0][0] for name in tables - BOOKKEEPING}


def import_undisturbed(eider: Eider, arguments: list[str | Path]) -> Eider:
    """Imports into a copy of a stopped Eider."""
    copy = Eider(eider.directory / "undisturbed", eider.domain, Path(eider.command[0]))
    if eider.database.exists():
        shutil.copytree(eider.database.parent, copy.database.parent)
    copy.run("import", *arguments)
    return copy


def wait_for_rows(eider: Eider, command: subprocess.Popen[bytes], earlier_run: int, goal: float, delay: float) -> int:
    """Returns `delay` after this run has added rows and reached `goal`, or at its next commit. Returns its first count."""
    began, first, reached = time.monotonic(), None, None
    while True:
        assert command.poll() is None, f"the import has ended before its kill:\n{eider.import_log.read_text()}"
        assert time.monotonic() < began + TIMEOUT, "the import makes no progress"
        rows, run = progress(eider)
        # Until then, a server may still be storing the last batch of the run before.
        if first is None and run != earlier_run:
            first = rows
        if first is not None and reached is None and rows > first and rows >= goal:
            reached = rows, time.monotonic()
        if first is not None and reached and (rows > reached[0] or time.monotonic() > reached[1] + delay):
            return first
        time.sleep(POLL_INTERVAL)


def kill_once(eider: Eider, arguments: list[str | Path], goal: float, delay: float, kills_server: bool) -> int:
    """Returns the number of rows when the run was first seen."""
    _, earlier_run = progress(eider)
    with open(eider.import_log, "wb") as log:
        command = subprocess.Popen([*eider.command, "import", *arguments], stdout=log, stderr=log)
    first = wait_for_rows(eider, command, earlier_run, goal, delay)
    victim = eider.process if kills_server else command
    victim.kill()
    assert victim.wait() == -signal.SIGKILL, "it had ended before its kill"
    if kills_server:
        code, said = command.wait(TIMEOUT), eider.import_log.read_text()
        assert code not in (0, 8) and "run the same command again" in said, f"the command ended with {code}:\n{said}"
        eider.start()
    return first


def import_with_kills(eider: Eider, arguments: list[str | Path], chance: random.Random, running: bool) -> None:
    """Each kill must hit a run that has stored rows and has more to store. If `running`, every second one hits the server."""
    undisturbed = import_undisturbed(eider, arguments)
    (start, _), (total, _), expected = progress(eider), progress(undisturbed), sizes(undisturbed)
    shutil.rmtree(undisturbed.directory)
    if running:
        eider.start()
    for number in range(KILLS_PER_IMPORT):
        goal = start + (total - start) * SPREAD * (number + chance.random()) / KILLS_PER_IMPORT
        kills_server = running and number % 2 == 1
        # Short delays are more likely, because they hit between the commits of one batch.
        first = kill_once(eider, arguments, goal, LONGEST_DELAY * chance.random() ** 3, kills_server)
        rows, _ = progress(eider)
        print(f"    killed the {'server' if kills_server else 'command'} at {rows} of {total} rows", flush=True)
        assert first < rows < total, "the kill has not interrupted the import"
    eider.run("import", *arguments)
    differences = {name: (rows, expected[name]) for name, rows in sizes(eider).items() if rows != expected[name]}
    assert not differences, f"the rows of these tables differ with and without kills: {differences}"
