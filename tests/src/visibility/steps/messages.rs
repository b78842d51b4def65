//! Steps that send and retract messages.
//!
//! Each public function here is one kind of step. It makes a request, adds a sentence to the *story* that is printed after a
//! failure (`narrate`), and records the effect in the model. `require!` ends the step without an error unless its condition
//! holds.
//!
//! A step has random arguments: `who` acts on `whom` or `room`, and `via` says whether a client does so, or an administrator
//! through the API or a command. The flag `on` is true two times out of three, and selects a variant. A function gets the step as
//! it was drawn, and may change the copy in `life.step`, which the methods of `life` use. Most people have accounts on the two
//! hosts of the server under test (`is_local`), and one is on a remote server.
//!
//! The model predicts whether a request `Must`, `May` or `MustNot` succeed, and `judge` fails the test if the outcome contradicts
//! that *verdict*. Verdicts are ordered `MustNot < May < Must`. `&` takes the lower and `|` the higher one, with `true` as `Must`
//! and `false` as `MustNot`.
//!
//! Each message's value is identified by the number of the step that sent it. `model.now` is the number of the current step. A
//! message is *lost* for a person once it must no longer appear in that person's archive or offline messages.

use super::rooms::{choose_manager, requires_rank};
use super::*;

/// Directs the step at an address, and returns whether `who` can attempt to write to it. An administrator sends nothing across
/// servers, because the test could not confirm the arrival with a ping on the same path.
fn set_target(life: &mut Life<'_>, to: Address) -> bool {
    let model = &life.model;
    let step = &mut life.step;
    let who = step.who;
    let is_client = step.via == Via::Client;
    let is_possible = match to {
        Address::Person(to) => {
            step.whom = to;
            step.topic = Topic::Chat;
            to != who && (is_client || is_local(who) && is_local(to))
        }
        Address::Room(id) => {
            step.room = id;
            // A client that is certainly not in the room writes only if the step is meant to try something forbidden. An
            // administrator writes only in the name of an account on the room's host.
            let tries = step.tries_forbidden || model.rooms[id].is_inside(who) != MustNot;
            model.rooms[id].exists
                && (is_client && tries || !is_client && HOST[who] == ROOM_HOST[id])
        }
    };
    is_possible && model.is_enabled(who) && (model.is_online(who) || !is_client)
}

/// Sends a message, and returns whether it was accepted.
async fn transmit(life: &mut Life<'_>, to: Address, body: &str, xml: &str) -> Result<bool> {
    let who = life.step.who;
    let jid = life.names.address(to);
    let is_client = life.step.via == Via::Client;
    // The outcome of sending a chat message is not judged. The model predicts who receives it instead.
    let (tag, verdict) = match to {
        Address::Person(_) => ("message type='chat'", May),
        Address::Room(id) if xml.starts_with("<retract ") => {
            ("message type='groupchat'", life.model.may_retract(who, id))
        }
        // The room refuses the correction of a message that it hides from somebody, or that is from before a change of `whois`.
        Address::Room(id) if xml.starts_with("<replace ") => {
            let room = &life.model.rooms[id];
            let is_repeatable = May | !(room.hides_history || room.has_protected_past);
            let verdict = is_repeatable & life.model.may_write(who, id);
            ("message type='groupchat'", verdict)
        }
        Address::Room(id) => ("message type='groupchat'", life.model.may_write(who, id)),
    };
    let is_accepted = if is_client {
        let origin = origin_id(life, life.model.now);
        let payload =
            format!("<body>{body}</body><origin-id xmlns='urn:xmpp:sid:0' id='{origin}'/>{xml}");
        life.send(tag, &jid, &payload).await?
    } else {
        let from = life.names.jid(who);
        let id = life.message_id(life.model.now);
        let mut fields = json!({ "to": jid, "from": from, "id": id, "body": body });
        fields["xml"] = (!xml.is_empty()).then_some(xml).into();
        let command = format!("send {jid} {body} --from {from} --id {id}");
        life.try_administer("message-send", fields, &command)
            .await?
    };
    // For an administrator, `MustNot` is raised to `May`, so that only a wrong refusal fails the test.
    life.judge(verdict | (May & !is_client), is_accepted)
}

/// How the story names the sender of a message.
fn author(step: Step) -> &'static str {
    ["$admin, as $who,", "$who"][usize::from(step.via == Via::Client)]
}

/// Sends a new value, as a correction of the message `target` if that is given. A command sends no XML, and so no corrections or
/// mentions, because the test splits command lines at spaces.
async fn write(
    life: &mut Life<'_>,
    step: Step,
    to: Address,
    target: Option<ValueId>,
) -> Result<()> {
    let is_room = matches!(to, Address::Room(_));
    require!(set_target(life, to) && (step.via != Via::Command || target.is_none()));
    let mut action = format!("writes to {}", if is_room { "$room" } else { "$whom" });
    // The common word lets one search find all messages. The comma keeps the body in one argument of a command.
    let mut body = format!("{COMMON_WORD},{}", life.names.value(life.model.now));
    let mut xml = String::new();
    let mentions_everybody = is_room && step.on && step.via != Via::Command;
    if let Some(target) = target {
        action = format!("corrects the message of step {target}");
        let id = life.message_id(target);
        xml = format!("<replace xmlns='urn:xmpp:message-correct:0' id='{id}'/>");
    }
    for person in EVERYBODY.filter(|_| mentions_everybody) {
        let jid = life.names.jid(person);
        body += &format!(" {}", life.names.user(person));
        xml +=
            &format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{jid}'/>");
    }
    action += ["", " and mentions everybody"][usize::from(mentions_everybody)];
    let is_client = step.via == Via::Client;
    let has_file = is_client && target.is_none() && step.pick.is_multiple_of(3);
    if has_file {
        let name = life.names.value(life.model.now);
        xml += &format!("<x xmlns='jabber:x:oob'><url>https://files.example/{name}</url></x>");
        action += ", with a file";
    }
    life.narrate(&format!("{} {action}", author(step)));
    let is_accepted = transmit(life, to, &body, &xml).await?;
    let marked_as = match is_client && is_room && step.pick.is_multiple_of(2) {
        true => mark_as_read(life).await?,
        false => None,
    };
    // `is_in_room` means that the room's archive has the message. `hook` and `receipts` say whether the webhook and each person
    // get it, and are filled in by `model.send`.
    let message = Message {
        is_in_room: is_accepted && is_room,
        author: step.who,
        is_by_admin: !is_client,
        to,
        original: target,
        mentions_everybody,
        has_file,
        marked_as,
        has_failed: is_client && !is_room && !is_accepted,
        is_retracted: false,
        past: Past::default(),
        hook: MustNot,
        receipts: Default::default(),
    };
    life.model.send(message);
    Ok(())
}

/// Sends a read marker for the message that an occupant has just written, and returns that message's stanza-id. The marker
/// changes no unread count, because the message has already marked the room as read.
async fn mark_as_read(life: &mut Life<'_>) -> Result<Option<String>> {
    let room = life.names.room(life.step.room);
    let id = life.message_id(life.model.now);
    let desk = &mut life.sessions[life.step.who][0];
    let echo = desk.queue.iter().find(|one| one.attr("id") == Some(&id));
    let stanza_id = echo.and_then(|echo| echo.child("stanza-id", "urn:xmpp:sid:0"));
    let Some(id) = stanza_id.and_then(|one| one.attr("id")).map(str::to_owned) else {
        return Ok(None);
    };

    let marker = format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='{id}'/>");
    let stanza = format!("<message type='groupchat' to='{room}'>{marker}</message>");
    desk.send(stanza.as_bytes()).await?;
    request(desk, "get", &room, "<ping xmlns='urn:xmpp:ping'/>").await?;
    life.story += ", and marks it as read";
    Ok(Some(id))
}

/// Sends a chat message. If anybody has blocked a person, two out of three chats are between two such people, in either
/// direction, because random pairs would rarely test the block list.
pub async fn chat(life: &mut Life<'_>, mut step: Step) -> Result<()> {
    for (one, account) in life.model.accounts.iter().enumerate() {
        if let Some(&Address::Person(other)) = account.blocked.first()
            && step.on
        {
            (step.who, step.whom) = step.choose(&[(one, other), (other, one)]);
        }
    }
    life.step = step;
    write(life, step, Address::Person(step.whom), None).await
}

pub async fn say(life: &mut Life<'_>, step: Step) -> Result<()> {
    write(life, step, Address::Room(step.room), None).await
}

/// The newest matching message that is neither a correction nor retracted or deleted. After a failure, the life is shortened by
/// leaving out steps. The newest message then more often stays the same one than a message chosen by index would.
fn newest(life: &Life<'_>, fits: impl Fn(ValueId, &Message) -> bool) -> Option<(ValueId, Address)> {
    let is_chat =
        |message: &Message| matches!(message.to, Address::Person(_)) && !message.is_retracted;
    let is_candidate =
        |message: &Message| message.original.is_none() && (message.is_in_room || is_chat(message));
    let mut all = life.model.messages.iter().rev();
    let (value, message) =
        all.find(|(value, message)| is_candidate(message) && fits(**value, message))?;
    Some((*value, message.to))
}

/// Like `newest`, among the messages of the author's current account. Those before its creation are from a removed account.
fn newest_own(life: &Life<'_>, author: Person) -> Option<(ValueId, Address)> {
    let created = life.model.accounts[author].created;
    newest(life, |value, one| one.author == author && value > created)
}

pub async fn edit(life: &mut Life<'_>, step: Step) -> Result<()> {
    match newest_own(life, step.who) {
        Some((target, to)) => write(life, step, to, Some(target)).await,
        None => Ok(()),
    }
}

/// Chooses the original or one of its corrections, except those that a room has refused.
fn choose_version(model: &Model, step: Step, original: ValueId) -> ValueId {
    let mut versions = vec![original];
    for (&value, message) in &model.messages {
        let is_chat = matches!(message.to, Address::Person(_));
        if message.original == Some(original) && (is_chat || message.is_in_room) {
            versions.push(value);
        }
    }
    step.choose(&versions)
}

/// The origin-id of a client's message. It differs from the `id`, so that a retraction names only one of them.
fn origin_id(life: &Life<'_>, value: ValueId) -> String {
    format!("origin-{}", life.message_id(value))
}

/// The id of a message in its room's archive.
async fn stanza_id(life: &Life<'_>, room: RoomId, value: ValueId) -> Result<String> {
    let host = ROOM_HOST[room];
    let jid = life.names.room(room);
    let text = life.names.value(value);
    let rows = life
        .site
        .read_archive(host, "archive-messages", jid)
        .await?;
    let row = rows.iter().find(|row| row.contains(&text));
    let row: Value = serde_json::from_str(row.context("the message is not archived")?)?;
    Ok(row["stanza_id"].as_str().context("no id")?.to_owned())
}

/// Removes a room's message and its corrections from the model's archive of the room, and from the local people's copies.
fn lose_with_corrections(model: &mut Model, target: ValueId) {
    model.lose_in_rooms(|value, message| value == target || message.original == Some(target));
}

pub async fn retract(life: &mut Life<'_>, step: Step) -> Result<()> {
    let Some((target, to)) = newest_own(life, step.who) else {
        return Ok(());
    };
    require!(step.via != Via::Command && set_target(life, to));
    let version = choose_version(&life.model, step, target);
    require!(life.model.is_archived(version));
    let has_origin_id = !life.model.messages[&version].is_by_admin;
    // The division makes this choice independent of that of the version.
    let (kind, id) = match (step.pick / 12 % 3, to) {
        (0, Address::Room(room)) => ("stanza-id", stanza_id(life, room, version).await?),
        (1, _) if has_origin_id => ("origin-id", origin_id(life, version)),
        _ => ("id", life.message_id(version)),
    };
    life.narrate(&format!(
        "{} retracts step {version} by its {kind}",
        author(step)
    ));

    let xml = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
    // For a chat, the model decides by itself whose copies the retraction reaches. In a room, it counts only if it was accepted.
    match (to, transmit(life, to, "retracted", &xml).await?) {
        (Address::Person(to), _) => life.model.retract_chat(version, to),
        (Address::Room(_), true) => lose_with_corrections(&mut life.model, target),
        (Address::Room(_), false) => {}
    }
    Ok(())
}

/// A moderator or the API retracts the room's newest message. A command retracts all room messages of that message's author.
pub async fn moderate(life: &mut Life<'_>, step: Step) -> Result<()> {
    let Some((target, _)) = newest(life, |_, one| one.to == Address::Room(step.room)) else {
        return Ok(());
    };
    // This is the room's highest-ranking online user, unless the step is meant to try something forbidden.
    let who = choose_manager(life, step);
    let jid = life.names.room(step.room);
    require!(step.via != Via::Client || life.model.is_online(who));
    let author = life.model.messages[&target].author;
    let version = choose_version(&life.model, step, target);
    require!(life.model.is_archived(version));
    let id = stanza_id(life, step.room, version).await?;
    if step.via == Via::Command {
        life.narrate(&format!("$admin retracts all posts of {}", NAME[author]));
        life.model.lose_in_rooms(|_, one| one.author == author);
    } else {
        life.narrate(&format!("$actor moderates the message of step {version}"));
    }
    if step.via == Via::Client {
        let verdict = requires_rank(life, Rank::Admin) & life.model.rooms[step.room].is_inside(who);
        let xml = "<retract xmlns='urn:xmpp:message-retract:1'/>";
        let xml =
            format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{xml}</moderate>");
        require!(life.set(&jid, &xml, verdict).await?);
    } else {
        let command = format!("room retract {}", life.names.jid(author));
        let fields = json!({ "room": jid, "id": id });
        life.administer("room-moderate", fields, &command).await?;
    }
    lose_with_corrections(&mut life.model, target);
    Ok(())
}

pub async fn clear(life: &mut Life<'_>, step: Step) -> Result<()> {
    let room = Address::Room(step.room);
    let jid = life.names.room(step.room);
    require!(newest(life, |_, message| message.to == room).is_some());
    life.narrate("$admin clears the history of $room");
    life.model.lose_in_rooms(|_, message| message.to == room);
    let fields = json!({ "room": jid });
    let command = format!("room clear-history {jid}");
    life.administer("room-clear-history", fields, &command)
        .await
}

/// Clears an account's history. The messages that it has sent must be gone. Undelivered messages stay, and the server records
/// deliveries with a delay, so the model reads from the archive which of the received ones are left.
pub async fn forget(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let jid = life.names.jid(step.who);
    let site = life.site;
    require!(is_local(who) && life.model.exists(who));
    life.narrate("$admin clears the history of $who");
    let command = format!("user clear-history {jid}");
    let fields = json!({ "account": jid });
    life.administer("user-clear-history", fields, &command)
        .await?;
    let rows = site
        .read_archive(HOST[who], "archive-messages", jid)
        .await?;
    let kept = life.names.values_in(&rows.concat());
    // A message with a `due_by` must still be delivered to this person. The model keeps it, so deleting it fails the test.
    for (value, message) in &mut life.model.messages {
        let is_chat = matches!(message.to, Address::Person(_));
        let is_gone = message.author == who || !kept.contains(value);
        if is_chat && message.receipts[who].due_by.is_none() && is_gone {
            message.receipts[who].lose();
        }
    }
    Ok(())
}
