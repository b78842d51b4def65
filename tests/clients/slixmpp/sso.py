"""Logins to an account from an OpenID Connect provider. tests/clients/sso runs this with a device password."""
import asyncio

from client import Client
from shared import ROMEO, check, finish


async def main() -> None:
    for mechanism in ("SCRAM-SHA-1", "SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"):
        client = Client(ROMEO, mechanism)
        await client.login()
        check(f"login with {mechanism}", not client.refused, client.refused)
        await client.disconnect()
    finish()


asyncio.run(main())
