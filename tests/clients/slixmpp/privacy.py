"""Privacy lists (XEP-0016) and the invisible command (XEP-0186)."""
from client import Client, waiter
from shared import check


async def lists(romeo: Client, juliet: Client) -> None:
    privacy, own, other = romeo["xep_0016"], romeo.boundjid, juliet.boundjid
    rule = {"type": "jid", "value": other.bare, "action": "deny", "order": "1", "message": True}
    await privacy.edit_list("quiet", [rule])
    await privacy.activate("quiet")
    names = (await privacy.get_privacy_lists())["privacy"]
    check("privacy list is active", names["active"]["name"] == "quiet", names)
    item = (await privacy.get_list("quiet"))["privacy"]["list"]["items"][0]
    check("privacy list is read back", item["value"] == other.bare and item["message"], item)
    refused = waiter(juliet, "message_error")
    juliet.send_message(own.full, "denied", mtype="chat")
    check("privacy list refuses a message", (await refused)["error"]["condition"] == "service-unavailable")
    await privacy.deactivate()
    await privacy.remove_list("quiet")
    juliet.send_message(own.full, "allowed", mtype="chat")
    await romeo.body("allowed")


async def invisibility(romeo: Client, juliet: Client) -> None:
    own = romeo.boundjid
    gone = waiter(juliet, "presence_unavailable", lambda p: p["from"] == own)
    await romeo["xep_0186"].set_invisible()
    await gone
    back = waiter(juliet, "presence_available", lambda p: p["from"] == own)
    romeo.send_presence(pstatus="hidden")
    await romeo["xep_0186"].set_visible()
    romeo.send_presence(pstatus="back")
    status = (await back)["status"]
    check("invisible until visible again", status == "back", status)

parts = (("privacy lists", lists), ("invisibility", invisibility))
