"""nbxmpp in a room: enter, invite, decline, voice, talk, subject, removal, archive, resumption."""
from nbxmpp.const import StatusCode
from nbxmpp.errors import StanzaError
from nbxmpp.namespaces import Namespace
from nbxmpp.protocol import JID, Message, Presence
from shared import *

ADDRESS = JID.from_string(ROOM)


def own_presence(client, accept):
    return client.take("own presence", client.presences, lambda p: p.is_muc_self_presence and accept(p))[1]


def enter(client, nick):
    presence = Presence(to=f"{ROOM}/{nick}")
    presence.addChild("x", namespace=Namespace.MUC)
    client.send_stanza(presence)
    own = own_presence(client, lambda p: p.type.is_available)
    client.take("subject", client.messages, lambda p: p.is_muc_subject)
    return own


def say(client, text):
    client.send_stanza(Message(to=ROOM, body=text, typ="groupchat"))


def refused(client):
    """The condition of the error that the room answers."""
    _, answer = client.take("error", client.messages, lambda p: p.type.is_error and p.jid.bare == ROOM)
    return answer.error.condition


def made(romeo, _juliet):
    check("a room is made", enter(romeo, "romeo").is_new_room)
    form = romeo.ask("MUC", "request_config", ADDRESS).form
    form["muc#roomconfig_roomname"].value = "Balcony"
    form["muc#roomconfig_moderatedroom"].value = True
    romeo.ask("MUC", "set_config", ADDRESS, form)
    info = romeo.ask("MUC", "request_info", ADDRESS).info
    check("what the room says of itself", info.is_muc and info.muc_is_moderated and info.muc_identity_name == "Balcony")


def invitation(romeo, juliet):
    rooms = romeo.get_module("MUC")
    rooms.invite(ROOM, JULIET, None, "speak again")
    invited = juliet.take("invitation", juliet.messages, lambda p: p.muc_invite)[1].muc_invite
    check("an invitation arrives", (invited.muc.bare, invited.reason) == (ROOM, "speak again"), invited)
    juliet.get_module("MUC").decline(ROOM, ROMEO, "too rash")
    declined = romeo.take("answer", romeo.messages, lambda p: p.muc_decline)[1].muc_decline
    check("juliet declines", (declined.from_.bare, declined.reason) == (JULIET, "too rash"), declined)


def voice(romeo, juliet):
    check("without voice", enter(juliet, "juliet").muc_user.role.value == "visitor")
    say(juliet, "unheard")
    check("who has no voice is refused", refused(juliet) == "forbidden")
    juliet.get_module("MUC").request_voice(ROOM)
    asked = romeo.take("request", romeo.messages, lambda p: p.voice_request)[1].voice_request
    romeo.get_module("MUC").approve_voice_request(ROOM, asked)
    own = own_presence(juliet, lambda p: p.muc_user.role.value == "participant")
    check("a request for voice", asked.nick == "juliet" and own.muc_user.role.value == "participant", asked)


def talk(romeo, juliet):
    say(juliet, "ay me")
    for client in (romeo, juliet):
        check("all hear juliet", client.body("ay me")[1].muc_nickname == "juliet")
    juliet.chat(f"{ROOM}/romeo", "wherefore")
    check("a private message", romeo.body("wherefore")[1].is_muc_pm)
    romeo.get_module("MUC").set_subject(ROOM, "names")
    check("the subject", juliet.take("subject", juliet.messages, lambda p: p.is_muc_subject)[1].subject == "names")


def moderation(romeo, juliet):
    """Debian 12's nbxmpp knows only urn:xmpp:message-moderate:0."""
    check("the room offers moderation", romeo.ask("MUC", "request_info", ADDRESS).info.has_message_moderation)
    say(juliet, "a curse")
    curse = romeo.body("a curse")[1].stanza_ids[0].id
    romeo.ask("Moderation", "send_retract_request", ADDRESS, curse, "rude")
    told = juliet.take("moderation", juliet.messages, lambda p: p.moderation)[1].moderation
    check("a message is moderated", told[:3] == (curse, f"{ROOM}/romeo", "rude"), told)
    juliet.ask("MAM", "make_query", ADDRESS, queryid="moderated")
    archived = [p for _, p in juliet.messages if p.mam and p.mam.query_id == "moderated"]
    moderated = [p.moderation.stanza_id for p in archived if p.moderation]
    check("the archive has only the moderation", moderated == [curse] and "a curse" not in [p.body for p in archived])
    juliet.messages.clear()


def removal(romeo, juliet):
    """What is said meanwhile juliet reads in the archive."""
    say(romeo, "the last she hears")
    last = juliet.body("the last she hears")[1].stanza_ids[0].id
    romeo.ask("MUC", "set_role", ADDRESS, "juliet", "none", "hush")
    own = own_presence(juliet, lambda p: p.type.is_unavailable)
    check("a kick", StatusCode.REMOVED_KICKED in own.muc_status_codes and own.muc_user.reason == "hush", own)
    enter(juliet, "juliet")
    romeo.ask("MUC", "set_affiliation", ADDRESS, {JULIET: {"affiliation": "outcast", "reason": "hush"}})
    own = own_presence(juliet, lambda p: p.type.is_unavailable)
    check("a ban", StatusCode.REMOVED_BANNED in own.muc_status_codes, own)
    outcasts = romeo.ask("MUC", "get_affiliation", ADDRESS, "outcast").users
    check("the list of bans", {str(jid): who["reason"] for jid, who in outcasts.items()} == {JULIET: "hush"}, outcasts)
    try:
        juliet.ask("MAM", "make_query", ADDRESS, queryid="banned")
        check("who is banned reads nothing", False)
    except StanzaError as error:
        check("who is banned reads nothing", error.condition == "forbidden", error)
    for text in ("one", "two"):
        say(romeo, text)
        romeo.body(text)
    romeo.ask("MUC", "set_affiliation", ADDRESS, {JULIET: {"affiliation": "member"}})
    fin = juliet.ask("MAM", "make_query", ADDRESS, queryid="room", after=last)
    missed = [p.body for _, p in juliet.messages if p.mam and p.mam.query_id == "room"]
    check("the archive has what she missed", fin.complete and missed == ["one", "two"], missed)
    enter(juliet, "juliet")


def resumption(romeo, juliet):
    juliet.interrupted(lambda: say(romeo, "while you were in a tunnel"))
    juliet.body("while you were in a tunnel")
    say(juliet, "still here")
    romeo.body("still here")
    check("who resumes is inside, and has missed nothing", "resume-successful" in juliet.signals, juliet.signals)


def end(romeo, juliet):
    romeo.ask("MUC", "destroy", ADDRESS, "the lark")
    juliet.take("end of the room", juliet.presences, lambda p: p.is_muc_destroyed)
    check("a room is destroyed", True)


parts = [("a room", made), ("invitation", invitation), ("voice", voice), ("talk in a room", talk),
         ("moderation", moderation), ("removal", removal), ("resumption in a room", resumption),
         ("end of a room", end)]
