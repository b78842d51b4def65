//! Steps that create and configure rooms, and that change who belongs to them.
//!
//! `life` is the running test sequence. Its `model` predicts whether a request `Must`, `May` or `MustNot` succeed. Each step
//! checks that it makes sense in the model, adds a sentence to the story of the test (`narrate`), sends its request, and updates
//! the model if that succeeded. `require!` ends the step without an error unless its condition holds. `life.judge`, and
//! `life.set`, which sends an IQ, fail if the outcome contradicts the verdict, and return whether the request succeeded.
//!
//! A step has random arguments: `who` acts on `whom` or `room`. `via` says whether a client takes the step, or an administrator,
//! whose requests (`life.administer`) must always succeed. The flag `on` selects `a` in `step.or(a, b)` and in a narrated
//! `[a|b]`. `pick` is a random number, by which `step.choose` selects too. `GROUP_ROOM` is the room of a shared group.
//!
//! Verdicts are ordered `MustNot`, `May`, `Must`. `&` takes the lower and `|` the higher, and `true` and `false` count as `Must`
//! and `MustNot`. So `verdict & May` removes the certainty of success, and `verdict | May` that of failure. `must_if(false)` is
//! `May`. The model also uses verdicts for facts that it cannot always know. A person's *standing* in a room has the affiliation
//! (`rank`), and verdicts on whether they are an occupant (`occupancy`), may speak (`voice`), and have a reserved nickname
//! (`has_nickname`).
//!
//! The model answers these questions. `reaches` and `reaches_room`: no block, contact policy or host isolation is in the way.
//! `is_listed`: the person is on the ban list of the room's host. `filtered`: the `room_join` hook refuses the person. `bars`:
//! the room is missing, has banned the person, or is only for members. `admits`: the room is reachable, and neither it, the ban
//! list nor its owners' policies keep the person out. `may_enter`: in addition, the password and the hook let them in. `may_add`:
//! one user may invite another or make them a member. `is_inside`: the person is an occupant or a subscriber.
//! `has_policy_conflict`: a contact policy separates the person from an occupant or from all owners.

use super::*;

pub const MUC: &str = "http://jabber.org/protocol/muc";

/// The room's highest-ranking online user, or the step's random person if the step tries something that should be refused.
pub fn manager(model: &Model, step: Step) -> Person {
    let online = EVERYBODY.filter(|one| !step.tries_forbidden && model.is_online(*one));
    let highest = online.max_by_key(|one| model.rooms[step.room].rank(*one));
    highest.unwrap_or(step.who)
}

/// Makes the [`manager`] the actor, and returns that person.
pub fn choose_manager(life: &mut Life<'_>, step: Step) -> Person {
    life.step.who = manager(&life.model, step);
    life.step.who
}

/// The verdict on a request that requires at least this rank.
pub fn requires_rank(life: &Life<'_>, least: Rank) -> Verdict {
    let Step { who, room, .. } = life.step;
    life.model.admits(who, room) & (life.model.rooms[room].rank(who) >= least)
}

/// Whether the room would give `$who` her assigned name if she asked for a nickname other than her user name.
pub fn has_assigned_name(life: &Life<'_>, step: Step) -> bool {
    life.model.rooms[step.room].shows_addresses
        && HOST[step.who] == ROOM_HOST[step.room]
        && life.model.profile(step.who, Field::Name).is_some()
}

/// In one step out of three, the display name that an administrator has assigned to another member, if there is one. Using it as
/// a nickname must be refused. This also sets the story's `$whom` to that member.
fn stolen_name(life: &mut Life<'_>, step: Step) -> Option<String> {
    let people = life.model.rooms[step.room].people;
    // A muted user's join is not refused for its nickname, but gets the old one.
    let is_held = people[step.who].is_muted != MustNot || has_assigned_name(life, step);
    let steals = step.pick.is_multiple_of(3) && !is_held;
    life.steal_name(|one| people[one].rank >= Rank::Member && steals)
}

/// Adds an attempt to join or subscribe to the story. Returns the nickname, the password, and
/// whether the nickname is allowed.
fn narrate_entry(life: &mut Life<'_>, step: Step, verb: &str) -> (String, String, bool) {
    let stolen = stolen_name(life, step);
    let password = life.model.rooms[step.room].password.clone();
    let with = password.as_ref().map_or("", |_| " with[|out] the password");
    let under = stolen
        .as_ref()
        .map_or("", |_| " under $whom's assigned name");
    life.narrate(&format!("$who {verb} $room{with}{under}"));
    let is_own = stolen.is_none();
    let password = password.filter(|_| step.on);
    let nick = stolen.unwrap_or(life.names.user(step.who));
    (nick, password.unwrap_or("wrong".to_owned()), is_own)
}

/// Joins the room, and judges the outcome by `v`. Success requires the room's presence for the new occupant.
pub async fn send_join(
    life: &mut Life<'_>,
    nick: &str,
    password: &str,
    v: Verdict,
) -> Result<bool> {
    let to = format!("{}/{nick}", life.names.room(life.step.room));
    let x = format!("<x xmlns='{MUC}'><password>{password}</password></x>");
    let has_no_error = life.send("presence", &to, &x).await?;
    let mut stanzas = life.sessions[life.step.who][0].queue.iter();
    let is_in = stanzas.any(|node| node.attr("from") == Some(&to) && node.attr("type").is_none());
    life.judge(v, has_no_error && is_in)
}

/// The request that submits these settings. Their names get the prefixes that they have in the form.
fn configuration(fields: &[(&str, &str)]) -> String {
    let form = form(&format!("{MUC}#roomconfig"), fields);
    let form = form.replace("var='", "var='muc#roomconfig_");
    let form = form.replace("muc#roomconfig_FORM_TYPE", "FORM_TYPE");
    let form = form.replace("muc#roomconfig_hide", "x-muc#roomconfig_hide");
    let form = form.replace("muc#roomconfig_maxhistory", "muc#maxhistory");
    format!("<query xmlns='{MUC}#owner'>{form}</query>")
}

pub async fn create(life: &mut Life<'_>, step: Step) -> Result<()> {
    let Step { who, room: id, .. } = step;
    let model = &life.model;
    let jid = life.names.room(id);
    let owner = life.names.jid(who);
    let is_client = step.via == Via::Client;
    require!(id != GROUP_ROOM && !model.rooms[id].exists && HOST[who] == ROOM_HOST[id]);
    // A destroyed room's name stays reserved, so only an administrator creates it again.
    require!(model.is_online(who) && !(is_client && model.rooms[id].was_destroyed));
    let is_allowed = model.reaches_room(who, id) && !model.is_listed(who, id);
    let verdict = Must & is_allowed & !model.filtered[who];
    let flag = step.or("0", "1");
    // Without settings, an administrator's room is members-only. No room has a public log unless it is asked for.
    let has_log = step.pick.is_multiple_of(2);
    let mut fields = vec![("persistentroom", "1")];
    fields.extend((step.on || is_client || has_log).then_some(("membersonly", flag)));
    fields.extend(has_log.then_some(("enablelogging", "1")));
    let shows_addresses = step.pick % 5 >= 2;
    fields.extend(shows_addresses.then_some(("whois", "anyone")));
    let words = String::from_iter(
        fields
            .iter()
            .map(|(name, value)| format!(" {name}={value}")),
    );
    life.narrate(&format!("$actor creates $room for $who with{words}"));
    if is_client {
        require!(send_join(life, &life.names.user(who), "", verdict).await?);
        life.set(&jid, &configuration(&fields), Must).await?;
    } else {
        let fields = json!({ "room": jid, "owner": owner, "fields": fields });
        let command = format!("room create {jid}{words} --owner {owner}");
        life.administer("room-create", fields, &command).await?;
    }
    let room = &mut life.model.rooms[id];
    room.exists = true;
    room.is_members_only = !step.on;
    room.has_no_public_log = !has_log;
    room.shows_addresses = shows_addresses;
    let owner = &mut room.people[who];
    owner.rank = Rank::Owner;
    // A client has created the room by joining it. An administrator's command puts nobody in the room.
    owner.occupancy = Must & is_client;
    owner.voice = Must;
    Ok(())
}

pub async fn destroy(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(step.room != GROUP_ROOM && life.model.rooms[step.room].exists);
    life.narrate("$admin destroys $room");
    life.model.destroy(step.room);
    let jid = life.names.room(step.room);
    let fields = json!({ "room": jid });
    let command = format!("room destroy {jid}");
    life.administer("room-destroy", fields, &command).await
}

/// Changes one setting. `on` always selects the value that restricts the room.
pub async fn configure(life: &mut Life<'_>, step: Step) -> Result<()> {
    let id = step.room;
    let jid = life.names.room(step.room);
    let who = choose_manager(life, step);
    let flag = step.or("1", "0");
    let secret = format!("secret{}", life.model.now);
    let password = step.or(
        ("roomsecret", secret.as_str()),
        ("passwordprotectedroom", "0"),
    );
    let (field, barrier) = step.choose(&[
        (("membersonly", flag), Some(Barrier::MembersOnly)),
        (("moderatedroom", flag), None),
        (
            ("enablelogging", step.or("0", "1")),
            Some(Barrier::NoPublicLog),
        ),
        (("hidehistory", flag), Some(Barrier::HiddenHistory)),
        (password, Some(Barrier::Password)),
        (
            ("enablearchiving", step.or("0", "1")),
            Some(Barrier::NoArchive),
        ),
        (
            ("maxhistoryfetch", step.or("0", "200")),
            Some(Barrier::NoHistory),
        ),
    ]);
    let (name, value) = field;
    require!(life.model.rooms[id].exists && (id != GROUP_ROOM || name != "membersonly"));
    require!(step.via != Via::Client || life.model.is_online(who));
    life.narrate(&format!("$actor sets {name}={value} in $room"));
    if step.via == Via::Client {
        let verdict = requires_rank(life, Rank::Owner);
        require!(life.set(&jid, &configuration(&[field]), verdict).await?);
    } else {
        let fields = json!({ "room": jid, "fields": [field] });
        let command = format!("room set {jid} {name}={value}");
        life.administer("room-set", fields, &command).await?;
    }
    if let Some(barrier) = barrier
        && !step.on
        && life.model.rooms[id].has(barrier)
    {
        life.model.lift(id, barrier);
    }
    record_setting(&mut life.model, step, name, &secret);
    Ok(())
}

fn record_setting(model: &mut Model, step: Step, name: &str, secret: &str) {
    let room = &mut model.rooms[step.room];
    match name {
        "membersonly" => room.is_members_only = step.on,
        "moderatedroom" => {
            room.is_moderated = step.on;
            for standing in &mut room.people {
                standing.has_assigned_role = false;
            }
        }
        "enablelogging" => room.has_no_public_log = step.on,
        "enablearchiving" => room.has_no_archive = step.on,
        "maxhistoryfetch" => {
            room.sends_no_history = step.on;
            room.history_set_at = model.now;
        }
        "hidehistory" => room.hides_history = step.on,
        _ => room.password = step.on.then(|| secret.to_owned()),
    }
    // A new password ends the subscriptions of everybody but the owners.
    for standing in room.people.iter_mut().filter(|_| name == "roomsecret") {
        standing
            .subscribed
            .take_if(|_| standing.rank != Rank::Owner);
    }
}

/// Changes the affiliation of a person or a domain. An administrator can subscribe a new member too.
pub async fn affiliate(life: &mut Life<'_>, step: Step) -> Result<()> {
    use Rank::{Admin, Member, Outcast, Owner};
    let whom = step.whom;
    let id = step.room;
    let who = choose_manager(life, step);
    let model = &life.model;
    let jid = life.names.room(id);
    let is_client = step.via == Via::Client;
    let rank = step.choose(&[Member, Member, Member, Outcast, Rank::None, Admin, Owner]);
    let room = &model.rooms[id];
    let host = HOST[whom];
    let is_domain = step.pick.is_multiple_of(5) && rank <= Member;
    let (old, target, name) = match is_domain {
        true => (
            room.domains[host as usize].rank,
            host.domain().into(),
            host.domain(),
        ),
        false => (room.people[whom].rank, life.names.jid(whom), "$whom"),
    };
    require!(id != GROUP_ROOM && room.exists && model.exists(whom) && old != rank && old != Owner);
    require!(!is_client || model.is_online(who));
    // Only owners may grant or take away the rank of an admin or an owner.
    let least = if old.max(rank) >= Admin { Owner } else { Admin };
    // Making somebody else a member has its own rule. For any other change, success is certain only if the hook refuses nobody,
    // and `who` and `whom` are different people who can reach each other.
    let is_clear_cut = !model.filtered.contains(&true) && model.reaches(who, whom) && who != whom;
    let verdict = match !is_domain && who != whom && old < Member && rank >= Member {
        true => requires_rank(life, least) & model.may_add(who, whom, id),
        false => requires_rank(life, least) & must_if(is_clear_cut),
    };
    // Subscribing the person too is tried only by an administrator, and only for a member on the room's own host.
    let subscribes =
        !(is_client || step.on || is_domain) && rank >= Member && host == ROOM_HOST[id];
    let option = if subscribes { " --subscribe" } else { "" };
    let word = format!("{rank:?}").to_lowercase();
    life.narrate(&format!("$actor makes {name} \"{word}\"{option} in $room"));
    if is_client {
        let xml = format!("<item jid='{target}' affiliation='{word}'/>");
        let xml = format!("<query xmlns='{MUC}#admin'>{xml}</query>");
        require!(life.set(&jid, &xml, verdict).await?);
    } else {
        let mut fields = json!({ "room": jid, "affiliations": [[target, word]] });
        fields["subscribe"] = subscribes.then_some(true).into();
        let command = format!("room set {jid} --{word} {target}{option}");
        life.administer("room-set", fields, &command).await?;
    }
    // Somebody who gives up her own affiliation has not been removed, and it is left open whether a link admits her again.
    life.model.rooms[id]
        .link
        .take_if(|_| is_client && who == whom);
    let standing = match is_domain {
        true => &mut life.model.rooms[id].domains[host as usize],
        false => &mut life.model.rooms[id].people[whom],
    };
    standing.set_rank(rank);
    standing.subscribed = standing.subscribed.or(subscribes.then_some(life.model.now));
    Ok(())
}

/// In a members-only room, an invitation makes a member.
pub async fn invite(life: &mut Life<'_>, step: Step) -> Result<()> {
    let whom = step.whom;
    let id = step.room;
    let who = choose_manager(life, step);
    let model = &life.model;
    let room = &life.model.rooms[id];
    require!(room.exists && model.is_online(who) && who != whom && room.rank(whom) == Rank::None);
    // An invitation that cannot be delivered causes an error whether or not it has made a member.
    require!(model.is_enabled(whom) && model.reaches(who, whom) && model.reaches_room(whom, id));
    // The inviter must be inside the room, and at least an admin if it is only for members.
    let verdict =
        model.admits(who, id) & (requires_rank(life, Rank::Admin) | !room.is_members_only);
    let verdict = verdict & room.is_inside(who) & model.may_add(who, whom, id);
    let verdict = verdict & must_if(!model.has_policy_conflict(who, id));
    let verdict = verdict & !room.people[who].is_muted;
    life.narrate("$who invites $whom to $room");
    let invitee = life.names.jid(whom);
    let x = format!("<x xmlns='{MUC}#user'><invite to='{invitee}'/></x>");
    let is_accepted = life.send("message", &life.names.room(id), &x).await?;
    require!(life.judge(verdict, is_accepted)? && life.model.rooms[id].is_members_only);
    life.model.rooms[id].people[whom].set_rank(Rank::Member);
    Ok(())
}

pub async fn join(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let id = step.room;
    let room = &life.model.rooms[step.room];
    require!(room.exists && life.model.is_online(who) && room.people[who].occupancy != Must);
    require!(step.tries_forbidden || !room.bars(who));
    let (nick, password, is_own) = narrate_entry(life, step, "joins");
    let verdict = life.model.may_enter(who, id, step.on) & life.model.finds_place(who, id) & is_own;
    let is_accepted = send_join(life, &nick, &password, verdict).await?;
    life.model.make_way_for(who, id, is_accepted);
    require!(is_accepted);
    life.model.rooms[id].people[who].occupancy = Must;
    // The checks after this step expect the room's history only for somebody who has just joined.
    life.model.joined[who] = Some(id);
    Ok(())
}

pub async fn leave(life: &mut Life<'_>, step: Step) -> Result<()> {
    let Step { who, room, .. } = step;
    require!(life.model.is_online(who) && life.model.rooms[room].people[who].occupancy != MustNot);
    life.narrate("$who leaves $room");
    life.model.leave(who, room);
    let to = format!("{}/{}", life.names.room(room), life.names.user(who));
    life.send("presence type='unavailable'", &to, "").await?;
    Ok(())
}

/// Subscribes to a room (MUC/Sub), or ends the subscription.
pub async fn subscribe(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let id = step.room;
    let model = &life.model;
    let room = &model.rooms[id];
    let ns = "xmlns='urn:xmpp:mucsub:0'";
    let is_new = room.people[who].subscribed.is_none();
    require!(room.exists && model.is_online(who) && is_local(who));
    // Somebody without a subscription subscribes, and `on` selects the right password. A subscriber unsubscribes if `on` is
    // false.
    require!((step.tries_forbidden || !room.bars(who)) && (is_new || !step.on));
    // Occupants and admins may be spared the password, so `may_enter` is told that it is known, and it is judged here instead.
    let is_spared = May & (room.is_inside(who) | (room.rank(who) >= Rank::Admin));
    let verdict = model.may_enter(who, id, true) & (is_spared | step.on | room.password.is_none());
    let verdict = verdict & must_if(!model.has_policy_conflict(who, id));
    let (verdict, xml) = if is_new {
        let (nick, password, is_own) = narrate_entry(life, step, "subscribes to");
        let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
        let xml =
            format!("<subscribe {ns} nick='{nick}' password='{password}'>{event}</subscribe>");
        (verdict & is_own, xml)
    } else {
        life.narrate("$who unsubscribes from $room");
        (
            life.model.admits(who, id) | May,
            format!("<unsubscribe {ns}/>"),
        )
    };
    require!(life.set(&life.names.room(id), &xml, verdict).await?);
    let standing = &mut life.model.rooms[id].people[who];
    standing.subscribed = is_new.then_some(life.model.now);
    // The end of a subscription can free the reserved nickname. The model treats it as uncertain after either request.
    standing.has_nickname = standing.has_nickname & May;
    Ok(())
}

/// Registers with a room (XEP-0045 §7.10). If the person may enter, that reserves the nickname. Otherwise it is only a request
/// for membership, which must not reserve anything, so such a person asks for somebody else's nickname here.
pub async fn register(life: &mut Life<'_>, step: Step) -> Result<()> {
    let stolen = stolen_name(life, step);
    let who = step.who;
    let id = step.room;
    let model = &life.model;
    let room = &model.rooms[id];
    let rank = model.rooms[id].rank(who);
    require!(room.exists && model.is_online(who));
    let enters = model.admits(who, id) & (room.is_inside(who) | room.password.is_none());
    let reaches_service =
        model.reaches_room(who, id) && !model.is_listed(who, id) && rank != Rank::Outcast;
    // For somebody who may not enter, the room may accept or refuse the request, unless a ban or another rule stops it.
    let verdict = (enters | May) & reaches_service & !model.filtered[who];
    let (nick, whose, verdict) = match (enters, stolen) {
        (Must, Some(name)) => (name, "$whom's assigned name", MustNot),
        (MustNot, _) if rank == Rank::None && !has_assigned_name(life, step) => {
            (life.names.user(life.step.whom), "$whom's nickname", verdict)
        }
        _ => (life.names.user(who), "their own nickname", verdict),
    };
    life.narrate(&format!("$who registers in $room with {whose}"));
    let fields = [("muc#register_roomnick", nick.as_str())];
    let form = form(&format!("{MUC}#register"), &fields);
    let xml = format!("<query xmlns='jabber:iq:register'>{form}</query>");
    require!(life.set(&life.names.room(id), &xml, verdict).await?);
    let standing = &mut life.model.rooms[id].people[who];
    standing.has_registered = true;
    // Somebody who may enter now has a reserved nickname. Anybody else may have one if they had one before or have an
    // affiliation.
    standing.has_nickname = enters | (May & (standing.has_nickname | (rank != Rank::None)));
    Ok(())
}

/// Applies a change to the ban list, and waits until the rooms of host A know the list.
pub async fn update_ban_list(life: &Life<'_>, change: Option<String>) -> Result<()> {
    let uses_list = |room: &RoomId| ROOM_HOST[*room] == Host::A && life.model.rooms[*room].exists;
    let rooms = Vec::from_iter((0..ROOMS).filter(uses_list).map(|id| life.names.room(id)));
    life.site.update_ban_list(change, &rooms).await
}

/// Puts a person on the ban list of host A, or takes them off. Room 0 is on that host. The step is skipped if it changes nothing.
pub async fn banlist(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(life.model.rooms[0].exists);
    require!(std::mem::replace(&mut life.model.listed[step.who], step.on) != step.on);
    life.narrate("$who is [put on|taken off] the ban list of host A");
    let change = ban_list_entry(&life.names.jid(step.who), step.on);
    update_ban_list(life, Some(change)).await
}

/// Makes the `room_join` hook refuse a person, or stop refusing them. The test's hook reads `records.filtered`.
pub async fn filter(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(std::mem::replace(&mut life.model.filtered[step.who], step.on) != step.on);
    life.narrate("the room_join filter [refuses|no longer refuses] requests that name $who");
    let filtered = EVERYBODY.filter(|one| life.model.filtered[*one]);
    life.site.records.lock().filtered = filtered.map(|one| life.names.jid(one)).collect();
    Ok(())
}
