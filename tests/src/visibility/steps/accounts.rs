//! Steps that concern sessions, contacts, accounts, hosts and the server.
//!
//! A `Life` is one random sequence of steps against a real server. Its `model` records what has happened, and predicts who may
//! see or do what. Each function here is one kind of step: it changes the server, and makes the same change in the model.
//! `require!` ends the step without an error if it makes no sense in the current state. `life.narrate` adds a sentence to the log
//! that a failure prints.
//!
//! A `Step` has random arguments: `who` acts on `whom` or `room`, and `pick` selects a variant, for example in `step.choose`. The
//! flag `on` says whether to do or to undo something. If it is true, `step.or(a, b)` and a narrated `[a|b]` select `a`. People
//! and rooms are indexes, and `life.names` has their addresses. `HOST` gives each person's host: the local hosts A and B, or a
//! remote one.
//!
//! Predictions and uncertain facts are *verdicts*, ordered `MustNot < May < Must`. `&` takes the lower and `|` the higher one,
//! with `true` as `Must` and `false` as `MustNot`.
//!
//! `life.send` and `life.set` send a stanza and an IQ as the person `life.step.who`. `life.site.call` runs an API operation.
//! `life.administer` runs either the API operation or the equivalent command, whichever the step has drawn.

use super::*;

pub async fn login(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(life.model.accounts[step.who].status == Status::Offline);
    life.narrate("$who logs in");
    life.log_in(&[step.who]).await
}

pub async fn logout(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(life.model.is_online(step.who));
    life.narrate("$who logs out");
    life.log_out(step.who).await
}

/// `whom` subscribes to the presence of `who`, who approves, or `who` cancels that subscription. The step is skipped unless the
/// model is certain that the subscription is in the opposite state. Members of the shared group are skipped too, because the
/// group already makes them contacts.
pub async fn contact(life: &mut Life<'_>, step: Step) -> Result<()> {
    let Step { who, whom, .. } = step;
    let model = &life.model;
    let names = life.names;
    require!(who != whom && model.is_online(who) && model.is_online(whom));
    require!(model.reaches(who, whom) && !model.share_group(who, whom));
    require!(model.accounts[who].approved[whom] == step.or(MustNot, Must));
    life.narrate("$who [approves|cancels] $whom's presence subscription");
    life.model.accounts[who].approved[whom] = Must & step.on;
    let answer = [(who, "unsubscribed", whom)];
    let handshake = [(whom, "subscribe", who), (who, "subscribed", whom)];
    // Each entry is a presence stanza: its sender, its type and its recipient. Setting `life.step.who` selects the sender.
    for &(from, kind, to) in step.or(&handshake[..], &answer) {
        life.step.who = from;
        let tag = format!("presence type='{kind}'");
        life.send(&tag, &names.jid(to), "").await?;
    }
    Ok(())
}

pub async fn block(life: &mut Life<'_>, step: Step) -> Result<()> {
    set_blocked(life, step, Address::Person(step.whom), "$whom").await
}

pub async fn blockroom(life: &mut Life<'_>, step: Step) -> Result<()> {
    set_blocked(life, step, Address::Room(step.room), "$room").await
}

async fn set_blocked(life: &mut Life<'_>, step: Step, target: Address, name: &str) -> Result<()> {
    let who = step.who;
    require!(life.model.is_online(who) && !life.model.without_blocking[HOST[who] as usize]);
    require!(who != step.whom && life.model.blocks(who, target) != step.on);
    let verb = step.or("block", "unblock");
    let jid = life.names.address(target);
    life.narrate(&format!("$who {verb}s {name}"));
    let blocked = &mut life.model.accounts[who].blocked;
    // The symmetric difference adds the target if it is missing, and removes it otherwise.
    *blocked = &*blocked ^ &BTreeSet::from([target]);
    let xml = format!("<{verb} xmlns='urn:xmpp:blocking'><item jid='{jid}'/></{verb}>");
    life.set(&life.names.jid(who), &xml, Must).await.map(drop)
}

/// Restricts `who` to talking within their host or the server, or lifts that restriction.
pub async fn policy(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let jid = life.names.jid(step.who);
    let policy = step.on.then_some(step.choose(&["host", "server"]));
    require!(is_local(who) && life.model.exists(who) && life.model.accounts[who].policy != policy);
    life.model.accounts[who].policy = policy;
    let word = policy.unwrap_or("everyone");
    life.narrate(&format!("$admin sets $who's contact policy to \"{word}\""));
    let fields = json!({ "account": jid, "talks_to": word });
    let command = format!("user set {jid} --talks-to {word}");
    life.administer("user-set", fields, &command).await
}

/// Adds `who` to the one shared group, which is on host A, or removes them. The group has a members-only room named "class",
/// whose membership follows that of the group. Both are created when the first person is added.
pub async fn group(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let jid = life.names.jid(step.who);
    let group = life.names.group();
    require!(HOST[who] == Host::A && life.model.exists(who));
    require!(life.model.accounts[who].is_in_group != step.on);
    life.narrate("$admin [adds $who to|removes $who from] the group that has the room class");
    life.model.accounts[who].is_in_group = step.on;
    let room = &mut life.model.rooms[GROUP_ROOM];
    if !room.exists {
        let fields = json!({ "group": group, "room": life.names.room(GROUP_ROOM) });
        life.site.call(Host::A, "group-add", fields).await?;
        room.exists = true;
        room.is_members_only = true;
        room.shows_addresses = true;
    }
    room.people[who].set_rank(step.or(Rank::Member, Rank::None));
    let verb = step.or("add", "remove");
    let fields = json!({ "group": group, verb: [jid] });
    let command = format!("group set {group} --{verb} {jid}");
    life.administer("group-set", fields, &command).await
}

pub async fn disable(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let jid = life.names.jid(step.who);
    require!(is_local(who) && life.model.exists(who) && life.model.is_enabled(who) == step.on);
    life.narrate("$admin [disables|enables] $who");
    let fields = json!({ "account": jid, "enabled": !step.on });
    let command = format!("user {} {jid}", step.or("disable", "enable"));
    life.administer("user-enable", fields, &command).await?;
    let status = step.or(Status::Disabled, Status::Offline);
    life.model.log_out(who, status);
    life.await_closed_sessions(who).await
}

/// Removes the account. With `on`, it is erased instead, together with its messages in rooms, which nobody may then read there.
pub async fn remove(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let jid = life.names.jid(step.who);
    require!(is_local(who) && life.model.exists(who));
    life.narrate("$admin [erases $who with all room messages|removes $who]");
    let mut fields = json!({ "account": jid });
    let verb = step.or("erase", "remove");
    if step.on {
        fields["room_messages"] = "all".into();
        life.model.lose_in_rooms(|_, one| one.author == who);
    }
    let command = format!("user {verb} {jid} {}", step.or("--room-messages", ""));
    life.administer(&format!("user-{verb}"), fields, &command)
        .await?;
    life.await_closed_sessions(who).await?;
    for id in 0..ROOMS {
        note_successor(life, who, id).await?;
    }
    life.model.remove(who);
    Ok(())
}

/// If a room's last owner is removed, one of its enabled admins must become its owner. The model leaves open which.
async fn note_successor(life: &mut Life<'_>, who: Person, id: RoomId) -> Result<()> {
    let ranks = life.model.rooms[id].people.map(|standing| standing.rank);
    let is_enabled = |one: usize| {
        !matches!(
            life.model.accounts[one].status,
            Status::Disabled | Status::Removed
        )
    };
    let admins =
        Vec::from_iter(EVERYBODY.filter(|one| ranks[*one] == Rank::Admin && is_enabled(*one)));
    let has_other_owner = EVERYBODY
        .filter(|one| *one != who)
        .any(|one| ranks[one] == Rank::Owner);
    if ranks[who] != Rank::Owner || has_other_owner || admins.is_empty() {
        return Ok(());
    }

    let query = format!("room-show?room={}", life.names.room(id));
    let answer = life.site.api(Host::A, &query, Value::Null).await?;
    let room = answer.json()["result"].take();
    let is_owner = |one: &Person| room["owners"] == json!([life.names.jid(*one)]);
    let successor = admins.into_iter().find(is_owner);
    let successor = successor.with_context(|| format!("the room has no successor: {room}"))?;
    life.model.rooms[id].people[successor].set_rank(Rank::Owner);
    Ok(())
}

/// Creates a new account with the name of a removed one. `created` is the number of this step, by which the model tells the new
/// owner's data from the old one's.
pub async fn reuse(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(!life.model.exists(step.who));
    life.narrate("somebody else gets the name $who, and logs in");
    life.model.accounts[step.who].created = life.model.now;
    life.model.accounts[step.who].password_since = life.model.now;
    life.add_account(step.who).await?;
    life.log_in(&[step.who]).await?;
    // The new holder is appointed too, and still must not revive what the old one has made.
    if life.model.is_admin[step.who] {
        rights::set_admins(life, HOST[step.who]).await?;
    }
    Ok(())
}

/// A life has one bot at most, because changing the hook's account discards its waiting events.
pub async fn bot(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(is_local(step.who) && life.model.is_online(step.who) && life.model.bot.is_none());
    // `whom` writes to the bot next.
    require!(step.whom != step.who && life.model.is_online(step.whom));
    life.narrate("$who becomes a bot");
    life.model.bot = Some(step.who);
    life.site.set_bot(&life.names.jid(step.who)).await
}

pub async fn isolate(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(std::mem::replace(&mut life.model.is_isolated, step.on) != step.on);
    life.narrate("host B is [isolated|no longer isolated]");
    let fields = json!({ "host": Host::B.domain(), "options": { "isolated": step.on } });
    life.site.call(Host::B, "host-set", fields).await
}

/// Turns the feature `blocking` off for a host on which somebody uses it, or on again.
pub async fn blocking(life: &mut Life<'_>, step: Step) -> Result<()> {
    let host = HOST[step.who];
    let model = &mut life.model;
    require!(is_local(step.who) && (!step.on || !model.accounts[step.who].blocked.is_empty()));
    require!(std::mem::replace(&mut model.without_blocking[host as usize], step.on) != step.on);
    life.narrate(&format!("host {host:?} turns blocking [off|on]"));
    let off = Vec::from_iter(step.on.then_some("blocking"));
    let fields = json!({ "host": host.domain(), "options": { "features_off": off } });
    life.site.call(host, "host-set", fields).await
}

/// Restarts the server or, in a cluster, one of its members. All local people log out before, and log in again afterwards.
pub async fn restart(life: &mut Life<'_>, step: Step) -> Result<()> {
    life.narrate("the server restarts, and its clients log in again");
    let online = log_everybody_out(life).await?;
    life.site.restart(step.pick)?;
    note_restart(life).await?;
    life.log_in(&online).await
}

/// Takes a right away after a backup, and then restores that backup. The right must not return.
pub async fn restore(life: &mut Life<'_>, mut step: Step) -> Result<()> {
    let who = step.who;
    let has_grants = life.model.grants.iter().any(|one| one.maker == who);
    require!(life.site.members.len() == 1 && has_grants && life.model.is_enabled(who));
    life.narrate("the local people log out, and a backup is made");
    let mut online = log_everybody_out(life).await?;
    let file = life.site.back_up(&life.message_id(life.model.now)).await?;

    step.on = true;
    life.step = step;
    let loss = step.choose(&["password", "revoke", "disable"]);
    match loss {
        "password" => rights::password(life, step).await?,
        "revoke" => rights::revoke(life, step).await?,
        _ => disable(life, step).await?,
    }
    life.narrate("the backup is restored, and the clients log in again");
    life.site.restore(&file).await?;
    note_restart(life).await?;

    // The new password is not in the backup. Setting it again would end whatever the restore has revived, so that is tried first.
    if loss == "password" {
        life.check_grants().await?;
        rights::password(life, step).await?;
    }
    online.retain(|one| life.model.is_enabled(*one));
    life.log_in(&online).await
}

/// Logs out the local people, and returns those who were online.
async fn log_everybody_out(life: &mut Life<'_>) -> Result<Vec<Person>> {
    let online = Vec::from_iter(LOCALS.filter(|one| life.model.is_online(*one)));
    for person in &online {
        life.log_out(*person).await?;
    }
    Ok(online)
}

async fn note_restart(life: &mut Life<'_>) -> Result<()> {
    LOCALS.for_each(|person| life.model.end_grants(person, May, Thing::is_session));
    // Only remote occupants are left. They may or may not still be in their rooms after the restart.
    for one in life.model.rooms.iter_mut().flat_map(|all| &mut all.people) {
        one.occupancy = one.occupancy & May;
    }
    // This changes nothing. It only waits until the rooms of host A apply the ban list again.
    rooms::update_ban_list(life, None).await
}

/// A backend requests an upload slot for `who`, with the token of `whom`'s host.
pub async fn upload(life: &mut Life<'_>, step: Step) -> Result<()> {
    let Step { who, whom, .. } = step;
    require!(is_local(whom));
    life.narrate("the token of $whom's host requests an upload slot for $who");

    let fields = json!({ "account": life.names.jid(who), "name": "file", "bytes": 1 });
    let answer = life
        .site
        .tenant_api(HOST[whom], "upload-create", fields)
        .await?;
    let verdict = Must & (HOST[who] == HOST[whom]) & life.model.is_enabled(who);
    life.judge(verdict, answer.status == 200).map(drop)
}
