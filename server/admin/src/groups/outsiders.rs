//! Finds the people who have a place in a group's room without being in the group.
//!
//! A group takes back only what it has given, and no ownership unless it was imported (`ranks.rs`). Whether the others should
//! stay is the operator's decision.

use std::collections::BTreeSet;

use eider_muc::RoomConfig;
use eider_storage::{RoomAffiliation, SharedGroup, Storage};

use super::rooms::decode;
use super::{GROUPS_MAX, list};
use crate::protocol::Failure;

/// The most people that are named for one room.
const NAMES_MAX: usize = 100;
const ROWS_PER_QUERY: u32 = 2_500;

/// The outsiders of one group's room.
pub(crate) async fn of_group(
    storage: &dyn Storage,
    host: &str,
    group: &SharedGroup,
) -> Result<Vec<String>, Failure> {
    // Reading the host's other groups is rarely necessary.
    let found = in_room(storage, host, group, std::slice::from_ref(group)).await?;
    if found.is_empty() {
        return Ok(found);
    }
    let all = list(storage, host, "", GROUPS_MAX).await?;
    in_room(storage, host, group, &all).await
}

/// Each room of a host's groups that has outsiders, with those.
pub(crate) async fn of_host(
    storage: &dyn Storage,
    host: &str,
) -> Result<Vec<(String, Vec<String>)>, Failure> {
    let all = list(storage, host, "", GROUPS_MAX).await?;
    let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
    for group in &all {
        if let Some((room, id)) = &group.room
            && seen.insert(id.0)
        {
            let people = in_room(storage, host, group, &all).await?;
            if !people.is_empty() {
                found.push((room.clone(), people));
            }
        }
    }
    Ok(found)
}

/// The people in the room of `group` who are in none of the groups among `all` that have this room.
async fn in_room(
    storage: &dyn Storage,
    host: &str,
    group: &SharedGroup,
    all: &[SharedGroup],
) -> Result<Vec<String>, Failure> {
    let Some((room, id)) = &group.room else {
        return Ok(Vec::new());
    };
    let Some(record) = storage.room_get(*id).await? else {
        return Ok(Vec::new());
    };
    let config: RoomConfig = serde_json::from_slice(&record.settings.config).unwrap_or_default();
    if config.includes_everybody {
        return Ok(Vec::new());
    }

    let sharing = all.iter().filter(|other| other.room == group.room);
    let members = sharing.flat_map(|other| &other.members);
    let members = BTreeSet::from_iter(members.map(|name| format!("{name}@{host}")));
    let (mut found, mut after) = (Vec::new(), String::new());
    loop {
        let mut rows = storage.room_rows_page(*id, &after, ROWS_PER_QUERY).await?;
        let is_last = rows.len() < ROWS_PER_QUERY as usize;
        after = rows.last().map(|row| row.jid.clone()).unwrap_or_default();
        rows.retain(|row| row.jid != *room && !members.contains(&row.jid));
        found.extend(staying(storage, room, rows).await?);
        if is_last || found.len() >= NAMES_MAX {
            found.truncate(NAMES_MAX);
            return Ok(found);
        }
    }
}

/// Those among a room's `rows` who keep their place when they are in none of its groups.
pub(crate) async fn staying(
    storage: &dyn Storage,
    room: &str,
    rows: Vec<RoomAffiliation>,
) -> Result<Vec<String>, Failure> {
    let mut found = Vec::new();
    for row in rows.into_iter().filter(RoomAffiliation::is_member) {
        let mut grants = Vec::new();
        if let Some((name, host)) = row.jid.split_once('@')
            && let Some(id) = storage.account_id(host, name).await?
            && let Some(progress) = storage.group_progress(id).await?
        {
            grants = decode(&progress);
        }
        grants.retain(|grant| grant.room == room && grant.takes_back(&row.affiliation));
        if grants.is_empty() {
            found.push(row.jid);
        }
        if found.len() == NAMES_MAX {
            break;
        }
    }
    Ok(found)
}
