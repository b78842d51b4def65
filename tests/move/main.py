"""The day of the move, for each source. `run` starts this in namespaces of its own."""

import asyncio
import os
import random
import sys
from pathlib import Path

import ejabberd
import out
import prosody
import subscriptions
from kills import KILLS_PER_IMPORT, import_with_kills
from servers import NEW_ADDRESS, OLD_ADDRESS, WITH_HISTORY, Domain, Eider, Source
from steps import step
from users import NAMES, Users

SOURCES: dict[str, type[Source]] = {
    "prosody-files": prosody.Files,
    "prosody-sqlite": prosody.Sqlite,
    "prosody-postgres": prosody.Postgres,
    "ejabberd-mnesia": ejabberd.Mnesia,
    "ejabberd-postgres": ejabberd.Postgres,
    "ejabberd-postgres-hosts": ejabberd.PostgresHosts,
    "ejabberd-sqlite": ejabberd.Sqlite,
    "ejabberd-mariadb": ejabberd.Mariadb,
}
SHORT = ["prosody-files", "ejabberd-mnesia"]
# Before each import. With fewer, it can end before its last kill.
BULK = 600


def import_into(eider: Eider, arguments: list[str | Path], chance: random.Random | None, running: bool) -> None:
    """The import's exit code says that nothing was skipped."""
    arguments = [*arguments, WITH_HISTORY]
    if chance:
        return import_with_kills(eider, arguments, chance, running)
    if running:
        eider.start()
    eider.run("import", *arguments)


async def move(name: str, source: Source, eider: Eider, chance: random.Random | None) -> None:
    domain = source.domain
    domain.point_to(OLD_ADDRESS)
    users = Users(domain.certificate)
    with step(f"{name}: clients fill the old server"):
        source.start(NAMES)
        await users.fill(BULK if chance else 0)
    with step(f"{name}: import while it runs, and before Eider has ever run"):
        import_into(eider, source.export(), chance, running=False)
    with step(f"{name}: the users go on, and it stops"):
        await users.go_on()
        before = await users.leave()
        arguments = source.stop_and_export()
    with step(f"{name}: import again, into a running Eider"):
        import_into(eider, arguments, chance, running=True)
    with step(f"{name}: the clients find everything, with the same ids"):
        domain.point_to(NEW_ADDRESS)
        await users.come_back(before)
    with step(f"{name}: waiting messages arrive once, and OMEMO goes on"):
        await users.receive_what_waits(before)
    with step(f"{name}: the room has its subject and history"):
        await users.meet_again(before)
    eider.stop()


async def main(binary: Path, directory: Path, words: list[str]) -> None:
    if words == ["out"]:
        return await out.round_trips(directory / "out", Domain(directory), binary)
    if words in (["subscriptions"], ["subscriptions-sid"]):
        return await subscriptions.compare(directory / "app", Domain(directory), binary, words[0].endswith("-sid"))
    names = SHORT if words == ["short"] else [word for word in words if word != "kill"] or list(SOURCES)
    unknown = [name for name in names if name.removesuffix("-sid") not in SOURCES]
    if unknown:
        sys.exit(f"unknown source {unknown[0]}; there are: {' '.join(SOURCES)}, each also with -sid")
    chance = None
    if not words or "kill" in words:
        seed = int(os.environ.get("EIDER_TESTS_SEED", random.randrange(2**32)))
        print(f"killing each import {KILLS_PER_IMPORT} times; EIDER_TESTS_SEED={seed}", flush=True)
        chance = random.Random(seed)
    domain = Domain(directory)
    for name in names:
        source = SOURCES[name.removesuffix("-sid")](directory / name / "old", domain, sid=name.endswith("-sid"))
        await move(name, source, Eider(directory / name / "eider", domain, binary), chance)
    if not words:
        await out.round_trips(directory / "out", domain, binary)
        await subscriptions.compare(directory / "app", domain, binary)


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]))
