//! Selects the rooms of a conversation list or a session. If there are too many, it keeps those with the newest messages.

use std::cmp::Reverse;
use std::collections::HashMap;

use eider_storage::{Error, MembershipFilter, RoomMembership, Storage, Window};

use super::cache::Cache;
use super::{Listed, ROOMS_MAX, WINDOWS_MAX, window_of};

/// The time of each room's latest activity, by its id. `None` if its archive is empty or unavailable.
type Times = HashMap<i64, Option<i64>>;

#[derive(Clone, Copy)]
struct Selection {
    filter: MembershipFilter,
    limit: u32,
}

/// The `limit` most recently active rooms that an account is subscribed to. `limit` must not be 0.
///
/// # Errors
/// If the database fails.
pub async fn recent_subscriptions(
    storage: &dyn Storage,
    account: &str,
    limit: u32,
) -> Result<Listed<RoomMembership>, Error> {
    let selection = Selection {
        filter: MembershipFilter::Subscribed,
        limit,
    };
    select(storage, account, &Cache::default(), selection).await
}

pub(super) async fn read(
    storage: &dyn Storage,
    account: &str,
    cache: &Cache,
) -> Result<Listed<RoomMembership>, Error> {
    let selection = Selection {
        filter: MembershipFilter::All,
        limit: ROOMS_MAX,
    };
    select(storage, account, cache, selection).await
}

async fn select(
    storage: &dyn Storage,
    account: &str,
    cache: &Cache,
    selection: Selection,
) -> Result<Listed<RoomMembership>, Error> {
    let limit = selection.limit as usize;
    let mut rooms: Vec<RoomMembership> = Vec::new();
    let mut times = Times::new();
    let mut is_truncated = false;

    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = storage
            .room_memberships(account, selection.filter, &after, selection.limit)
            .await?;
        next = page.get(limit - 1).map(|last| last.jid.clone());
        rooms.extend(page);

        if rooms.len() > limit {
            add_times(storage, &rooms, cache, &mut times).await?;
            rooms.sort_by_key(|one| Reverse(times.get(&one.room.id.0).copied().flatten()));
            for dropped in rooms.drain(limit..) {
                times.remove(&dropped.room.id.0);
            }
            is_truncated = true;
        }
    }
    Ok(Listed {
        items: rooms,
        is_incomplete: false,
        is_truncated,
    })
}

/// Adds the missing times: from the cache if a room has not changed, and otherwise from its newest row.
async fn add_times(
    storage: &dyn Storage,
    rooms: &[RoomMembership],
    cache: &Cache,
    times: &mut Times,
) -> Result<(), Error> {
    let mut windows: Vec<Window> = Vec::new();
    for one in rooms {
        let id = one.room.id;
        times
            .entry(id.0)
            .or_insert_with(|| match cache.rooms.get(&id.0) {
                Some((covered, summary)) if covered.last == one.last.0 => {
                    summary.latest.map(|(at, _)| at)
                }
                _ => {
                    windows.push(window_of(id, one.last));
                    None
                }
            });
    }

    for batch in windows.chunks(WINDOWS_MAX) {
        let pages = storage.conversation_rows(batch).await?;
        for (window, page) in batch.iter().zip(pages) {
            times.insert(window.owner.0, page.rows.last().map(|row| row.at.0));
        }
    }
    Ok(())
}
