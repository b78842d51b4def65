//! The events `room_member`. Each function compares a change that is about to be stored with the stored room, and returns the
//! events to commit with it. The hooks are read from the database, so this needs no running server.
//!
//! A *row* is a user's stored affiliation and subscription in a room. The user is a *member* here (`takes_part`) if the row is
//! that of an owner, admin, member or subscriber. There is an event only when that changes.

use std::collections::{BTreeMap, HashSet};

use eider_base::clock;
use eider_config::{Config, HookEventKind};
use eider_storage::{Error, HookEvent, MembershipFilter, RoomAffiliation, RoomFound, Storage};
use eider_xmpp::jid::BareJid;
use serde_json::json;

use super::events::{event, event_per_hook, hosts_of};
use super::payloads::RoomMemberData;
use super::{Definition, added};

/// The rooms of an account that are read at once.
const PAGE_ROOMS: u32 = 500;

/// The hooks that want these events, for any host.
async fn hooks(storage: &dyn Storage, config: &Config) -> Result<Vec<Definition>, Error> {
    let mut all = Definition::all(config, &added::read_or_none(storage).await?);
    all.retain(|one| one.hook.events.contains(&HookEventKind::RoomMember));
    Ok(all)
}

/// The events for a user whose row becomes `new`. Only hooks of the room's host get them.
fn events_for(
    hooks: &[Definition],
    config: &Config,
    room: &BareJid,
    new: &RoomAffiliation,
) -> Vec<HookEvent> {
    // A domain is no user, and neither is the room itself, which owns the room of a shared group.
    if !new.jid.contains('@') || new.jid == room.as_str() {
        return Vec::new();
    }
    let address = room.to_jid();
    let hosts = hosts_of(config, [&address, &address]);
    event_per_hook(hooks.iter().filter(|one| one.hook.covers(&hosts)), || {
        let data = RoomMemberData {
            room: room.to_string(),
            account: new.jid.clone(),
            change: if new.takes_part() { "joined" } else { "left" }.to_owned(),
            affiliation: new.affiliation.clone(),
        };
        event(
            HookEventKind::RoomMember.as_str(),
            room.as_str(),
            json!(data),
        )
    })
}

fn row(jid: &str, affiliation: &str) -> RoomAffiliation {
    RoomAffiliation {
        jid: jid.to_owned(),
        affiliation: affiliation.to_owned(),
        ..RoomAffiliation::default()
    }
}

/// The events for `rows`, given which of their JIDs are `members` so far.
fn compare(
    hooks: &[Definition],
    config: &Config,
    room: &BareJid,
    members: &HashSet<String>,
    rows: &[RoomAffiliation],
) -> Vec<HookEvent> {
    // As in the database, the last row for each JID wins.
    let last: BTreeMap<_, _> = rows.iter().map(|new| (&new.jid, new)).collect();
    let changed = last
        .into_values()
        .filter(|new| new.takes_part() != members.contains(&new.jid));
    changed
        .flat_map(|new| events_for(hooks, config, room, new))
        .collect()
}

fn members_among(rows: Vec<RoomAffiliation>) -> HashSet<String> {
    let members = rows.into_iter().filter(RoomAffiliation::takes_part);
    members.map(|row| row.jid).collect()
}

/// The events for a new room, with its first owner and further affiliations.
///
/// # Errors
/// If the database fails.
pub async fn created(
    storage: &dyn Storage,
    config: &Config,
    room: &BareJid,
    owner: &str,
    rows: &[RoomAffiliation],
) -> Result<Vec<HookEvent>, Error> {
    let mut all = vec![row(owner, "owner")];
    all.extend_from_slice(rows);
    changed(storage, config, room, &all).await
}

/// The events for new rows of a room's affiliations.
///
/// # Errors
/// If the database fails.
pub async fn changed(
    storage: &dyn Storage,
    config: &Config,
    room: &BareJid,
    rows: &[RoomAffiliation],
) -> Result<Vec<HookEvent>, Error> {
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    let hooks = hooks(storage, config).await?;
    if hooks.is_empty() {
        return Ok(Vec::new());
    }

    let name = room.localpart().unwrap_or_default();
    let mut stored = Vec::new();
    if let Some(record) = storage.room_record(room.domain(), name).await? {
        let jids = Vec::from_iter(rows.iter().map(|row| row.jid.clone()));
        stored = storage.room_rows_of(record.id, &jids).await?;
    }
    Ok(compare(&hooks, config, room, &members_among(stored), rows))
}

/// The events for the destruction of a room.
///
/// # Errors
/// If the database fails.
pub async fn destroyed(
    storage: &dyn Storage,
    config: &Config,
    room: &BareJid,
) -> Result<Vec<HookEvent>, Error> {
    let hooks = hooks(storage, config).await?;
    if hooks.is_empty() {
        return Ok(Vec::new());
    }

    let name = room.localpart().unwrap_or_default();
    let found = storage.room_find(room.domain(), name, clock::timestamp());
    let Some(RoomFound::Room(_, stored, _)) = found.await? else {
        return Ok(Vec::new());
    };
    let members = members_among(stored);
    let rows = Vec::from_iter(members.iter().map(|jid| row(jid, "none")));
    Ok(compare(&hooks, config, room, &members, &rows))
}

/// The events for the removal of an account, which deletes its rows in all rooms.
pub(crate) async fn account_removed(
    storage: &dyn Storage,
    config: &Config,
    account: &str,
) -> Result<Vec<HookEvent>, Error> {
    let hooks = hooks(storage, config).await?;
    let mut events = Vec::new();
    // `next` is the room address after which the next page starts. `false` lists all rooms, not only the subscribed ones.
    let mut next = (!hooks.is_empty()).then(String::new);
    while let Some(after) = next {
        let page = storage
            .room_memberships(account, MembershipFilter::All, &after, PAGE_ROOMS)
            .await?;
        for room in page.iter().filter_map(|one| BareJid::parse(&one.jid).ok()) {
            events.extend(events_for(&hooks, config, &room, &row(account, "none")));
        }
        next = page.last().map(|last| last.jid.clone());
    }
    Ok(events)
}
