"""The user search (XEP-0055), after the user has agreed to it with an ad-hoc command."""
from client import Client
from shared import check


async def search(romeo: Client, juliet: Client) -> None:
    host, wanted = romeo.boundjid.domain, juliet.boundjid

    async def found() -> list[str]:
        request = romeo["xep_0055"].make_search_iq(ito=host)
        request["search"]["form"].add_field("nick", value=wanted.user)
        return [str(row["jid"]) for row in (await request.send())["search"]["form"].get_items()]

    check("search finds nobody by default", await found() == [])
    command = (await juliet["xep_0050"].send_command(host, "user-search"))["command"]
    form = command["form"]
    form.reply()
    form.set_values({"listed": True})
    await juliet["xep_0050"].send_command(host, "user-search", action="complete", payload=form, sessionid=command["sessionid"])
    rows = await found()
    check("search finds a user who agreed", rows == [wanted.bare], rows)

parts = (("search", search),)
