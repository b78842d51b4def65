//! Steps by which a room's audience could grow unnoticed: lifted barriers (`past.rs`), links, and the users of other hosts.

use super::rooms::{MUC, choose_manager, configure, has_assigned_name, manager, send_join};
use super::*;

/// The `pick`s with which `configure` raises each barrier. The first also lifts it. Opening a room is drawn twice as often as the
/// others.
const BARRIERS: [(&[usize], Barrier); 7] = [
    (&[0], Barrier::MembersOnly),
    (&[0], Barrier::MembersOnly),
    (&[2], Barrier::NoPublicLog),
    (&[3], Barrier::HiddenHistory),
    (&[4], Barrier::Password),
    (&[5], Barrier::NoArchive),
    (&[6, 5], Barrier::NoHistory),
];

/// The barrier that a `reveal` lifts, and the `pick`s that select its settings in `configure`.
pub fn barrier_of(step: Step) -> (&'static [usize], Barrier) {
    step.choose(&BARRIERS)
}

/// Lifts a barrier. The step's preparations have raised it, and written behind it.
pub async fn reveal(life: &mut Life<'_>, mut step: Step) -> Result<()> {
    let (picks, barrier) = barrier_of(step);
    require!(life.model.rooms[step.room].has(barrier));
    step.pick = picks[0];
    step.on = false;
    life.step = step;
    configure(life, step).await
}

/// Gives a room the history settings of a new group of `/chat`.
pub async fn chatgroup(life: &mut Life<'_>, step: Step) -> Result<()> {
    let room = &life.model.rooms[step.room];
    require!(step.room != GROUP_ROOM && room.exists && room.opens_history_since.is_none());
    life.narrate("$admin sets hidehistory=1 and openhistory=1 in $room");
    life.model.lift(step.room, Barrier::HiddenHistory);
    let room = &mut life.model.rooms[step.room];
    room.hides_history = true;
    room.opens_history_since = Some(life.model.now);

    let jid = life.names.room(step.room);
    let fields = json!({ "room": jid, "fields": [["hidehistory", "1"], ["openhistory", "1"]] });
    let command = format!("room set {jid} hidehistory=1 openhistory=1");
    life.administer("room-set", fields, &command).await
}

pub async fn subject(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = choose_manager(life, step);
    let room = &life.model.rooms[step.room];
    require!(life.model.is_online(who) && room.people[who].occupancy == Must);
    let verdict = must_if(room.rank(who) >= Rank::Admin) & life.model.may_write(who, step.room);
    life.narrate("$who sets the subject of $room");
    let xml = format!("<subject>{}</subject>", life.names.value(life.model.now));
    let jid = life.names.room(step.room);
    let is_accepted = life.send("message type='groupchat'", &jid, &xml).await?;
    require!(life.judge(verdict | May, is_accepted)?);
    life.model.set_room_value(step.room, true);
    Ok(())
}

pub async fn data(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(life.model.rooms[step.room].exists);
    life.narrate("$admin attaches data to $room");
    life.model.set_room_value(step.room, false);
    let jid = life.names.room(step.room);
    let data = json!({ "note": life.names.value(life.model.now) });
    let command = format!("room set {jid} --data {data}");
    let fields = json!({ "room": jid, "data": data });
    life.administer("room-set", fields, &command).await
}

/// A user with an assigned name gets a pseudonym in an anonymous room, and then takes the nickname that other steps expect. If
/// the room shows addresses, it becomes anonymous after she has joined.
pub async fn pseudonym(life: &mut Life<'_>, step: Step) -> Result<()> {
    let Step { who, room: id, .. } = step;
    let model = &life.model;
    let room = &model.rooms[id];
    require!(id != GROUP_ROOM && room.exists && !room.is_moderated && model.is_online(who));
    require!(model.profile(who, Field::Name).is_some() && !model.has_policy_conflict(who, id));
    // A subscriber, a registered user and a muted one already have a nickname.
    let standing = room.people[who];
    let has_nickname = room.is_inside(who) | standing.has_nickname | standing.is_muted;
    require!(has_nickname == MustNot && !model.accounts[who].has_subscribed[id]);
    require!(model.may_enter(who, id, true) == Must);
    let is_imposed = has_assigned_name(life, step);
    require!(is_imposed || !room.shows_addresses);
    let password = room.password.clone().unwrap_or_default();

    life.narrate("$who joins $room under a pseudonym");
    let pseudonym = format!("Worried{who}");
    if is_imposed {
        join_and_hide_addresses(life, &pseudonym, &password).await?;
    }
    // For an occupant, this changes the nickname.
    send_join(life, &pseudonym, &password, Must).await?;
    life.model.rooms[id].people[who].occupancy = Must;
    life.model.joined[who] = Some(id);
    let to = format!("{}/{}", life.names.room(id), life.names.user(who));
    let is_accepted = life.send("presence", &to, "").await?;
    life.judge(Must, is_accepted).map(drop)
}

/// A room that shows addresses gives `$who` her assigned name instead of a pseudonym. That name must end when the room becomes
/// anonymous, because her new occupant id would tie it to her next nickname.
async fn join_and_hide_addresses(
    life: &mut Life<'_>,
    pseudonym: &str,
    password: &str,
) -> Result<()> {
    let Step { who, room: id, .. } = life.step;
    let name = life.model.profile(who, Field::Name).context("no name")?;
    let jid = life.names.room(id);
    // Her presence shows the name to everybody in the room.
    for person in EVERYBODY {
        if person == who || life.model.rooms[id].is_inside(person) != MustNot {
            let routes = [Route::OtherStanza, Route::Subscription];
            life.permitted
                .extend(routes.map(|route| Sighting(person, route, name)));
        }
    }

    let xml = format!("<x xmlns='{MUC}'><password>{password}</password></x>");
    let is_accepted = life
        .send("presence", &format!("{jid}/{pseudonym}"), &xml)
        .await?;
    life.judge(Must, is_accepted)?;
    await_nickname(life, &life.names.value(name)).await?;

    life.narrate("$admin sets whois=moderators in $room, and $who asks for the pseudonym again");
    life.model.rooms[id].shows_addresses = false;
    life.model.rooms[id].has_protected_past = true;
    let fields = json!({ "room": jid, "fields": [["whois", "moderators"]] });
    let command = format!("room set {jid} whois=moderators");
    life.administer("room-set", fields, &command).await?;
    await_nickname(life, "anon-").await
}

/// Waits until the room has told `$who` that she has a nickname with this beginning.
async fn await_nickname(life: &mut Life<'_>, start: &str) -> Result<()> {
    let start = format!("{}/{start}", life.names.room(life.step.room));
    let is_wanted = |stanza: &Node| {
        stanza
            .attr("from")
            .is_some_and(|from| from.starts_with(&start))
            && stanza.attr("type").is_none()
            && stanza.to_string().contains("code='110'")
    };

    let wait = Wait::new(life.timeout);
    let desk = &mut life.sessions[life.step.who][0];
    while !desk.queue.iter().any(is_wanted) {
        let sort = "an occupant has the wrong nickname".to_owned();
        ensure!(wait.retry().await, Violation::error(sort, &start));
        desk.barrier().await?;
    }
    Ok(())
}

/// A user tries to create a room on another host.
pub async fn squat(life: &mut Life<'_>, step: Step) -> Result<()> {
    let host = ROOM_HOST[step.room];
    require!(life.model.is_online(step.who) && HOST[step.who] != host);
    life.narrate(&format!("$who creates a room on host {host:?}"));
    let name = life.message_id(life.model.now);
    let to = format!("{name}@conference.{}/squatter", host.domain());
    let xml = format!("<x xmlns='{MUC}'/>");
    let is_accepted = life.send("presence", &to, &xml).await?;
    life.judge(MustNot, is_accepted).map(drop)
}

/// The token of a room's host makes a user of the other host a member. That counts as an ordinary user's invitation.
pub async fn recruit(life: &mut Life<'_>, step: Step) -> Result<()> {
    let Step { whom, room: id, .. } = step;
    let model = &life.model;
    let room = &model.rooms[id];
    require!(id != GROUP_ROOM && room.exists && room.rank(whom) == Rank::None);
    require!(is_local(whom) && HOST[whom] != ROOM_HOST[id] && model.exists(whom));
    // Somebody who has come to the room by herself has not been added by anybody.
    require!(room.is_inside(whom) == MustNot && !room.people[whom].has_registered);
    // The token stands for the room's owners on its host.
    let is_owner = |one: &Person| HOST[*one] == ROOM_HOST[id] && room.rank(*one) == Rank::Owner;
    let verdicts = LOCALS
        .filter(is_owner)
        .map(|one| model.may_add(one, whom, id));
    let verdict = verdicts.max().unwrap_or(May) | (May & model.filtered.contains(&true));
    let verdict = verdict & must_if(!model.filtered.contains(&true) && model.is_enabled(whom));

    life.narrate("the token of its host makes $whom a member of $room");
    let affiliations = [[life.names.jid(whom), "member".to_owned()]];
    let fields = json!({ "room": life.names.room(id), "affiliations": affiliations });
    let answer = life.site.tenant_api(ROOM_HOST[id], "room-set", fields);
    let answer = answer.await?;
    life.answer = answer.body;
    require!(life.judge(verdict, answer.status == 200)?);
    let standing = &mut life.model.rooms[id].people[whom];
    standing.set_rank(Rank::Member);
    standing.is_recruited = true;
    Ok(())
}

/// Creates a link by which a room's owner or admin invites several people into it.
pub async fn link(life: &mut Life<'_>, step: Step) -> Result<()> {
    let id = step.room;
    let who = manager(&life.model, step);
    life.step.who = who;
    let model = &life.model;
    let room = &model.rooms[id];
    require!(room.exists && room.is_members_only && room.password.is_none());
    require!(HOST[who] == ROOM_HOST[id] && room.rank(who) >= Rank::Admin && model.is_enabled(who));
    require!(model.admits(who, id) == Must && !model.filtered[who]);

    life.narrate("the API creates a link by which $who invites into $room");
    let from = life.names.jid(who);
    let fields = json!({ "from": from, "room": life.names.room(id), "uses": PEOPLE });
    let answer = life.site.api(Host::A, "invitation-create", fields).await?;
    life.model.rooms[id].link = Some(RoomLink {
        inviter: who,
        token: link_token_in(&answer.body)?,
        admits: [Must; PEOPLE],
    });
    Ok(())
}

/// `who` uses a room's link, by sending a contact request with its token (XEP-0379). The step is skipped if anything but the link
/// could decide the outcome.
pub async fn redeem(life: &mut Life<'_>, step: Step) -> Result<()> {
    let Step { who, room: id, .. } = step;
    let model = &life.model;
    let room = &model.rooms[id];
    let Some(link) = &room.link else {
        return Ok(());
    };
    let inviter = link.inviter;
    let verdict =
        link.admits[who] & (room.rank(inviter) >= Rank::Admin) & model.is_enabled(inviter);
    require!(verdict != May && room.is_members_only && room.password.is_none());
    require!(who != inviter && model.is_online(who) && room.rank(who) == Rank::None);
    require!(model.accounts[inviter].approved[who] == MustNot && !model.share_group(who, inviter));
    require!(model.may_add(inviter, who, id) == Must && model.admits(inviter, id) == Must);
    require!(!model.is_listed(who, id) && !model.has_policy_conflict(who, id));
    let xml = format!("<preauth xmlns='urn:xmpp:pars:0' token='{}'/>", link.token);

    life.narrate("$who uses the link into $room");
    let to = life.names.jid(inviter);
    life.send("presence type='subscribe'", &to, &xml).await?;
    life.model.accounts[inviter].approved[who] = May;
    let wait = Wait::new(life.timeout);
    let mut is_admitted = is_member(life, who, id).await?;
    while verdict == Must && !is_admitted && wait.retry().await {
        is_admitted = is_member(life, who, id).await?;
    }
    life.model.accounts[inviter].link_notices += u64::from(!is_admitted);
    require!(life.judge(verdict, is_admitted)?);
    life.model.rooms[id].people[who].set_rank(Rank::Member);
    Ok(())
}

async fn is_member(life: &Life<'_>, person: Person, room: RoomId) -> Result<bool> {
    let query = format!("room-affiliations?room={}", life.names.room(room));
    let answer = life.site.api(Host::A, &query, Value::Null).await?.json();
    let mut rows = answer["result"].as_array().context("no list")?.iter();
    let jid = life.names.jid(person);
    Ok(rows.any(|row| row["jid"] == jid && row["affiliation"] == "member"))
}
